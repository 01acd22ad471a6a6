"""Import approved accounts and the links of delegates (rules 2, 3, 7, 130)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from datetime import date
from typing import Final

from handlers.accounts.numbers import add_dea_number
from handlers.accounts.states import CREDENTIALS
from handlers.accounts.suspensions import CAUSES, apply_credentials, record
from handlers.context import AnyContext, Context, HandlerContext
from handlers.outcomes import Outcome, Refuse
from handlers.program.roles import Role, Roles
from handlers.registration.form import accepted_form, impossible_values
from handlers.registry import handles
from handlers.switching.tally import RowRefused, Warnings, row_by_row
from messages.errors import FieldFault
from messages.import_ import ImportAccounts, ImportDelegates, ImportedAccount, ImportedLink
from messages.message import normalise_address
from messages.registration import Applicant
from messages.sheets.left_out import left_out_of, left_out_warning
from messages.values.person_names import is_placeholder, placeholder_names
from messages.values.typed import plain_number
from store.accounts import accounts, credentials, numbers, prescriber_numbers, suspensions
from store.accounts.credentials import HeldCredential
from store.registration import agencies, registrations
from store.registration.registrations import Registration
from store.switching import imports
from store.switching.imports import IMPORT

_OPEN = ("active", "suspended")
_ESSENTIAL: Final = (
    ("csp_number",), ("license_number",), ("dea_number", "npi", "institution_dea_number"), ("agency_name",),
)  # fmt: skip
"""An open account needs one field of each group that its role asks for. Its access and its duties depend on them."""
_NO_SUFFIX: Final = ("NA", "NONE", "NULL")
"""Any letters can be a suffix, but these would turn the prescriber's DEA number into one that no pharmacy reports."""
_NO_NAME: Final = "is a word for no name"
_UNMATCHED: Final = "matches no license, so a revocation would not suspend this account"
_UNCHECKED: Final = "was not checked, because there are no licenses here. Import them, and then this file again"


def faults_of_account(row: ImportedAccount, roles: Roles, today: date) -> list[FieldFault]:
    """Return the faults that show without the store. A closed account needs no complete form."""
    role = roles.find_alike(row.role)
    if role is None:
        return [FieldFault("role", "not_valid", "is no role here. `pmp roles` lists them, and --columns maps yours")]
    usable, left_out = _usable(row, today)
    why_lacking = {fault.field: fault.text for fault in (*left_out_of(row), *left_out)}
    texts = {
        name: why_lacking.get(name, "is required for this role")
        for group in _ESSENTIAL
        if row.state in _OPEN and not any(getattr(usable, name) for name in group)
        for name in group
        if name in role.fields
    }
    texts |= dict.fromkeys(placeholder_names(first_name=row.first_name, last_name=row.last_name), _NO_NAME)
    if row.approved_on > today:
        texts["approved_on"] = "is in the future"
    if row.suspended_until is not None and row.state == "suspended" and row.suspended_until <= today:
        texts["suspended_until"] = "is over. Clear it, or make the account active"
    if (row.suspended_until or row.suspended_for) and row.state == "active":
        texts["state"] = "is active, but suspended_until or suspended_for is filled in"
    return [FieldFault(name, "not_valid", text) for name, text in texts.items()]


def warnings_of_account(row: ImportedAccount, roles: Roles, today: date) -> list[FieldFault]:
    """Return the warnings that show without the store: impossible values, and what an applicant would have to fill in."""
    usable, left_out = _usable(row, today)
    role, named = roles.find_alike(row.role), {fault.field for fault in (*left_out_of(row), *left_out)}
    missing = role.missing(usable) if role and row.state in _OPEN else ()
    return [
        *map(left_out_warning, left_out),
        *(
            FieldFault(name, "missing", "is lacking, although this role asks for it")
            for name in missing
            if name not in named
        ),
    ]


def _usable(row: ImportedAccount, today: date) -> tuple[ImportedAccount, list[FieldFault]]:
    """Return the row without the values that nobody can have, and what is wrong with each."""
    texts = dict(impossible_values(row, today))
    if row.trained_on is not None and row.trained_on > today:
        texts["trained_on"] = "is in the future"
    if plain_number(row.institution_dea_suffix or "") in _NO_SUFFIX:
        texts["institution_dea_suffix"] = "is a word for no suffix"
    if is_placeholder(row.middle_name or ""):
        texts["middle_name"] = _NO_NAME
    faults = [FieldFault(name, "not_valid", text) for name, text in texts.items()]
    return row.model_copy(update=dict.fromkeys(texts)) if texts else row, faults


@handles(ImportAccounts, bulk=True)
async def import_accounts(contexts: Sequence[HandlerContext[ImportAccounts]]) -> list[Outcome]:
    """Store each account with its old id, state and dates. It has no password (rule 130)."""
    await numbers.lock(contexts[0].tx)
    return await row_by_row(
        contexts, _store_account, lambda row: [f"account_id:{row.account_id}"], finish=_account_warnings
    )


async def _account_warnings(context: AnyContext, rows: Mapping[int, ImportedAccount]) -> Warnings:
    """Yield what each account lacks, and what the licenses make of it, also for a repeated row."""
    tx, roles = context.tx, context.programme.roles
    has_licenses = await imports.has_licenses(tx)
    for place, row in rows.items():
        for fault in warnings_of_account(row, roles, context.today):
            yield place, fault
        account = await accounts.get(tx, row.account_id)
        if account is None or account.state not in _OPEN:
            continue
        held = {credential.kind for credential in await credentials.of_account(tx, row.account_id)}
        if "csp" in roles.named(account.role).credentials and "csp" not in held:
            yield place, FieldFault("csp_number", "unmatched", _UNMATCHED if has_licenses else _UNCHECKED)
        if row.state in _OPEN and row.state != account.state:
            causes = await suspensions.causes(tx, row.account_id)
            lapsed = [CREDENTIALS[kind] for kind, cause in CAUSES.items() if cause in causes]
            why = f", because its {lapsed[0]} has ended or is past its date" if lapsed else ""
            yield place, FieldFault("state", "changed", f"is {row.state}, but the account is {account.state} here{why}")


async def _store_account(context: AnyContext, row: ImportedAccount) -> bool:
    tx, account_id = context.tx, row.account_id
    if (known := await registrations.get(tx, account_id)) is not None:
        await _check_same(context, row, known)
        return False
    if faults := faults_of_account(row, context.programme.roles, context.today):
        raise RowRefused(faults[0].field, faults[0].text)
    row, _ = _usable(row, context.today)
    role = context.programme.roles.find_alike(row.role)
    assert role is not None  # an unknown role is a fault
    if row.state in _OPEN and await registrations.address_in_use(tx, row.email):
        raise RowRefused("email", "belongs to another open account or registration")
    form, approved_at = await _form_of(context, row, role), context.policy.day_begins(row.approved_on)
    further = [number for number in row.further_dea_numbers if number != form.institution_dea_number]
    for number in further if row.state in _OPEN else ():  # before the first write, which a refusal does not undo
        if any(holder.is_open for holder in await numbers.holders(tx, number)):
            raise RowRefused("further_dea_numbers", "has a number that belongs to another open account")
    await imports.insert_account(tx, row, form, role=role.name, approved_at=approved_at, seq=context.seq)
    await prescriber_numbers.rematch_account(tx, account_id)
    for number in further:
        await add_dea_number(tx, account_id, number, field="further_dea_numbers")
    if row.trained_on is not None:
        await agencies.train(tx, account_id, trained_on=row.trained_on, by=IMPORT, now=context.now)
    if row.state != "active":
        await record(context, account_id, row.state, "other", IMPORT, "As in the earlier system.")
    if row.state == "suspended":
        # When it began is not known. With today's date, the administrators' digest would report it as news.
        cause = row.suspended_for or "administrator"
        since = context.now if cause == "administrator" else approved_at
        await suspensions.begin(tx, account_id, cause, until_on=row.suspended_until, now=since)
    await apply_silently(context, await credentials.of_account(tx, account_id))
    return True


async def _check_same(context: AnyContext, row: ImportedAccount, known: Registration) -> None:
    """Refuse a row that must not pass for a repetition: another person's, or one that has lost the access."""
    account = await accounts.get(context.tx, row.account_id)
    if account is None or normalise_address(row.email) not in map(normalise_address, (account.email, known.email)):
        raise RowRefused("account_id", "exists here with another address. An import changes no account")
    if account.state == "active" and row.state != "active":
        raise RowRefused("state", "differs: the account is active here. An import changes none, so do it in the portal")


async def _form_of(context: AnyContext, row: ImportedAccount, role: Role) -> Applicant:
    form = Applicant.model_construct(**{name: getattr(row, name) for name in Applicant.model_fields})
    try:
        return await accepted_form(context, form, role.model_copy(update={"fields": ()}))
    except Refuse as refusal:
        field = refusal.faults[0].field.removeprefix("applicant.")
        if row.state in _OPEN:
            raise RowRefused(field, "belongs to another open account. No two people share this number") from None
        return form  # A person may have had another account before the present one.


class _Silent(Context):
    """A context from which nothing is sent."""

    def notify(self, *_: object, **__: object) -> None:
        """Send no e-mail."""

    def publish(self, *_: object, **__: object) -> None:
        """Send no event."""


async def apply_silently(context: Context, held: Iterable[HeldCredential]) -> None:
    """Suspend or reinstate as the credentials demand (rule 21), but tell nobody: it happened in the earlier system.

    A suspension has the day of the expiry, so neither a sweep nor a digest takes it for news.
    """
    for one in held:
        since = context.policy.day_begins(one.lapses_on) if one.lapses_on <= context.today else context.now
        await apply_credentials(_Silent(tx=context.tx, programme=context.programme, now=since, seq=context.seq), [one])


@handles(ImportDelegates, bulk=True)
async def import_delegates(contexts: Sequence[HandlerContext[ImportDelegates]]) -> list[Outcome]:
    """Store each link as approved on its old day. The days until the supervisor's next confirmation begin now (rule 23)."""
    return await row_by_row(contexts, _store_link, finish=_link_warnings)


async def _link_warnings(context: AnyContext, rows: Mapping[int, ImportedLink]) -> Warnings:
    for place, row in rows.items():
        for name, account_id in (("delegate_id", row.delegate_id), ("supervisor_id", row.supervisor_id)):
            account = await accounts.get(context.tx, account_id)
            if account is not None and account.state != "active":
                yield place, FieldFault(name, "not_active", f"is {account.state} here, so this link gives no access")


async def _store_link(context: AnyContext, row: ImportedLink) -> bool:
    if not (await role_of(context, row.delegate_id, field="delegate_id")).is_delegate:
        raise RowRefused("delegate_id", "is not the account of a delegate")
    if not (await role_of(context, row.supervisor_id, field="supervisor_id")).delegates:
        raise RowRefused("supervisor_id", "has a role without delegates. The roles file can change that")
    if row.linked_on > context.today:
        raise RowRefused("linked_on", "is in the future")
    linked_at = context.policy.day_begins(row.linked_on)
    return await imports.insert_link(
        context.tx, row.delegate_id, row.supervisor_id, linked_at=linked_at, now=context.now
    )


async def role_of(context: AnyContext, account_id: str, *, field: str) -> Role:
    """Return the role of an account in any state, or refuse the row."""
    account = await accounts.get(context.tx, account_id)
    if account is None:
        raise RowRefused(field, "is no account here. Import the accounts first")
    return context.programme.roles.named(account.role)
