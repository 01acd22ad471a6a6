"""Compare an imported row with the account that already has its ID. An import changes no account (rule 130)."""

from collections.abc import AsyncIterator
from datetime import date
from typing import Final

from handlers.accounts.states import CREDENTIAL_NAMES
from handlers.accounts.suspensions import CREDENTIAL_CAUSES
from handlers.context import AnyContext
from messages.errors import FieldFault
from messages.import_ import ImportedAccount
from messages.values.identifiers import DEA_LENGTH
from store.accounts import credentials, suspensions
from store.accounts.accounts import Account
from store.data_import import imports

_ADVICE: Final = "An import does not change existing accounts, so check in the portal which is right"
_CREDENTIAL_COLUMNS: Final[dict[credentials.Kind, str]] = {
    "csp": "csp_number",
    "dea": "dea_number",
    "license": "license_number",
}


async def iter_differences(context: AnyContext, row: ImportedAccount, account: Account) -> AsyncIterator[FieldFault]:
    """Yield a warning for each value that decides the user's access, and in which the row differs from the account."""
    if row.state != account.state:
        yield await _describe_state(context, row, account)
    elif row.state == "suspended" and await _is_suspended_for_less_time(context, row):
        text = f"is suspended, but the account's suspension in this system can end sooner than the row's. {_ADVICE}"
        yield FieldFault(field="state", code="changed", text=text)
    if not account.is_open:
        return
    roles = context.programme.roles
    role = roles.find_ignoring_punctuation(row.role)
    if role is None or role.name != roles.named(account.role).name:
        yield _describe_difference("role")
    for kind, column in _CREDENTIAL_COLUMNS.items():
        listed_number = getattr(row, column)
        held_number = await credentials.get_number(context.tx, account.account_id, kind) or ""
        if listed_number and _build_key(kind, listed_number) != _build_key(kind, held_number):
            yield _describe_difference(column)


def _build_key(kind: credentials.Kind, number: str) -> str:
    key = credentials.match_key(kind, number)
    return key[:DEA_LENGTH] if kind == "dea" else key  # A row may have the suffix in another column.


def _describe_difference(column: str) -> FieldFault:
    return FieldFault(field=column, code="changed", text=f"does not match the existing account. {_ADVICE}")


async def _describe_state(context: AnyContext, row: ImportedAccount, account: Account) -> FieldFault:
    """Return the warning that an account has another state than its row, naming a lapsed credential if that is the cause."""
    causes = await suspensions.list_causes(context.tx, row.account_id) if account.state == "suspended" else ()
    lapsed_names = [CREDENTIAL_NAMES[kind] for kind, cause in CREDENTIAL_CAUSES.items() if cause in causes]
    reason = f", because its {lapsed_names[0]} is inactive or has expired" if lapsed_names else ""
    text = f"is {row.state}, but the account is {account.state} in this system{reason}"
    return FieldFault(field="state", code="changed", text=text)


async def _is_suspended_for_less_time(context: AnyContext, row: ImportedAccount) -> bool:
    """Return whether the account lacks the row's suspension, or has it with an earlier end."""
    until_on = await imports.find_suspension_end(context.tx, row.account_id, row.suspended_for or "administrator")
    return until_on is None or until_on < (row.suspended_until or date.max)
