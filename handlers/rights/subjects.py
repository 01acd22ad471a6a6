"""Make sure that nobody decides on their own account, registration, misconduct case or patient request (rules 6, 20, 97)."""

from collections.abc import Awaitable, Callable, Mapping
from types import MappingProxyType
from typing import Final

from handlers.context import AnyContext, Context
from handlers.outcomes import Refuse
from handlers.rights.users import ACCOUNT_UNKNOWN
from messages.message import normalize_address
from messages.rights import Subject
from store.accounts import accounts, addresses
from store.help_desk import conduct
from store.history import requests
from store.registration import registrations


async def find_own_account_ids(context: Context, address: str) -> frozenset[str]:
    """Return the IDs of all accounts that have or had this address."""
    return frozenset(account.account_id for account in await addresses.list_accounts(context.tx, address))


async def is_same_person(context: Context, address: str, account_id: str | None, account_email: str | None) -> bool:
    """Return whether a case that names this account or address is about the person with ``address``.

    The address counts by itself, because an administrator may have no account.
    """
    own_account_ids = await find_own_account_ids(context, address)
    if account_id in own_account_ids:
        return True
    if account_email is None:
        return False
    is_same_address = normalize_address(account_email) == normalize_address(address)
    return is_same_address or not own_account_ids.isdisjoint(await find_own_account_ids(context, account_email))


async def check_not_own_registration(context: AnyContext, address: str, field: str) -> None:
    """Refuse a decision on one's own registration (rule 6)."""
    registration = await registrations.get(context.tx, context.message.registration_id)
    if registration is None:
        return
    is_own = normalize_address(registration.email) == normalize_address(address)
    if is_own or registration.registration_id in await find_own_account_ids(context, address):
        raise Refuse(
            "own_registration",
            "You cannot make a decision on your own registration. Please ask another administrator (rule 6).",
            field=field,
        )


async def _check_account(context: AnyContext, address: str, field: str) -> None:
    """Refuse a decision on one's own account, or on an account that the administrator cannot have seen (rule 20).

    The message is deferred only if a registration for that ID is pending. Otherwise a mistyped ID would hit whoever
    registers under it later.
    """
    account_id = context.message.account_id
    if account_id in await find_own_account_ids(context, address):
        raise Refuse(
            "own_account",
            "You cannot make a decision on your own account. Please ask another administrator (rule 20).",
            field=field,
        )
    if await accounts.get(context.tx, account_id) is not None:
        return
    registration = await registrations.get(context.tx, account_id)
    if registration is None or registration.state in ("rejected", "withdrawn", "expired"):
        raise Refuse("account_unknown", "No account or pending registration has this ID.", field="account_id")
    raise ACCOUNT_UNKNOWN  # defers the message until the account exists


async def _check_case(context: AnyContext, address: str, field: str) -> None:
    accused_id, accused_email = await conduct.reported_person(context.tx, context.message.case_id)
    if await is_same_person(context, address, account_id=accused_id, account_email=accused_email):
        raise Refuse(
            "own_case",
            "You cannot work on a complaint about yourself. Please ask another administrator (rules 20, 25).",
            field=field,
        )


async def _check_request(context: AnyContext, address: str, field: str) -> None:
    request = await requests.get(context.tx, context.message.request_id)
    if request is not None and request.requester_id in await find_own_account_ids(context, address):
        raise Refuse(
            "own_request",
            "You cannot make a decision on your own request. Please ask another administrator (rule 97).",
            field=field,
        )


SELF_DECISION_CHECKS: Final[Mapping[Subject, Callable[[AnyContext, str, str], Awaitable[None]]]] = MappingProxyType(
    {"account": _check_account, "case": _check_case, "request": _check_request}
)
"""The checks that must run after the role check, because their refusals reveal what exists."""
