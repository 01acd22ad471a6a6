"""Find what an open change request needs before its approval, and email the user what is missing (rule 125).

A request for a new role has the requirements of a new registration, and expires like one if it stays incomplete.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import date, datetime
from typing import Final

from pydantic import JsonValue

from handlers.accounts.change_requests import describe_request
from handlers.accounts.delegates import list_awaited_supervisors
from handlers.context import AnyContext, Context
from handlers.outcomes import Refuse
from handlers.registration.amending import copy_with_only_values, load_approved_registration
from handlers.registration.states import (
    WAITS_ON_PROGRAMME,
    Requirement,
    compute_registration_expiry,
    list_unmet_requirements,
)
from handlers.registration.transitions import load_progress
from handlers.registration.waits import build_role_wait_key, load_expiry, store_emailed_deadline
from handlers.rights.second_administrator import are_independent
from handlers.rights.subjects import is_same_person
from handlers.rights.users import lock_account
from store.accounts import change_requests
from store.accounts.accounts import Account
from store.accounts.change_requests import ChangeRequest
from store.registration import waits
from store.registration.registrations import Registration

_LINK_OPEN: Final = Requirement(
    state="email_verification",
    code="email_unverified",
    field="new_email",
    text="Verification of the new email address, using the link that was sent to it",
)
_LINK_EXPIRED: Final = replace(
    _LINK_OPEN,
    code="link_expired",
    text="The verification link sent to the new email address has expired, so the change must be started again",
)


async def load_open_request(context: AnyContext) -> tuple[Account, ChangeRequest]:
    """Return the account of the message with its lock, and its open request."""
    account = await lock_account(context, context.message.account_id)
    request = await change_requests.get(context.tx, context.message.change_id)
    if request is None or request.account_id != account.account_id or request.state != "open":
        raise Refuse(
            "nothing_asked", "This request has already been decided, withdrawn or replaced.", field="change_id"
        )
    return account, request


async def as_registration(context: Context, account: Account, request: ChangeRequest) -> Registration:
    """Return what a request asks for as a registration, so that the checks of registrations can judge it."""
    registration = replace(await load_approved_registration(context, account), email=account.email)
    if request.form is not None:
        role = request.value if request.what == "role" else registration.role
        return replace(registration, role=role, applicant=request.form)
    # The copy keeps only the name, the birth date and the requested number, so that no other value can fail a check.
    return copy_with_only_values(registration, {"dea_number": request.value} if request.what == "dea_number" else {})


async def list_request_requirements(
    context: Context, account: Account, request: ChangeRequest
) -> tuple[Requirement, ...]:
    """Return all that is missing before the approval."""
    if request.what == "address" and request.confirmed_at is None:
        return (_LINK_OPEN if request.has_open_link(context.now) else _LINK_EXPIRED,)
    if request.what != "role":
        return ()
    role = context.programme.roles.named(request.value)
    # A role's ``documents`` says that it requires identity documents. If the current role did too, they are not needed again.
    if context.programme.roles.named(account.role).documents:
        role = role.model_copy(update={"documents": False})
    progress = await load_progress(context.tx, await as_registration(context, account, request))
    # An existing user's address is already verified, and questions belong to the original registration.
    unmet = list_unmet_requirements(replace(progress, is_verified=True, has_open_question=False, listed_by=()), role)
    if not progress.listed_by:  # the agencies that list the user, if the form names none of them
        return unmet
    # An administrator can confirm a different agency only for a new registration, so the user must correct the request.
    text = f"A new request with the agency name as it appears on the agency's list: {' or '.join(progress.listed_by)}"
    return tuple(
        replace(requirement, text=text) if requirement.code == "not_listed" else requirement for requirement in unmet
    )


async def list_requirements_for_user(context: Context, account: Account, request: ChangeRequest) -> list[str]:
    """Return what is missing that administrators cannot do themselves."""
    return _select_texts_for_user(await list_request_requirements(context, account, request))


def _select_texts_for_user(unmet: Iterable[Requirement]) -> list[str]:
    return [requirement.text for requirement in unmet if requirement.state not in WAITS_ON_PROGRAMME]


async def may_approve(context: Context, administrator: str, request: ChangeRequest) -> bool:
    """Return whether this administrator may approve: the request is not about them, and they are independent of its starter.

    Both conditions come from rule 125.
    """
    if await is_same_person(context, administrator, account_id=request.account_id, account_email=None):
        return False
    # Two administrators are independent if no single person can act with both of their addresses.
    return request.started_by is None or await are_independent(context, request.started_by, administrator)


@dataclass(frozen=True, slots=True)
class MissingItems:
    """What a request for a new role needs from its user, a supervisor or an agency."""

    texts: list[str]
    supervisor_names: list[str] | None
    """The supervisors who can still approve, or None if no approval is outstanding."""
    document_count: int

    @property
    def is_stranded(self) -> bool:
        """Return whether an approval is outstanding that nobody can give."""
        return self.supervisor_names == []


async def load_missing_items(context: Context, account: Account, request: ChangeRequest) -> MissingItems:
    """Return what a request for a new role waits for, apart from administrators."""
    unmet = await list_request_requirements(context, account, request)
    needs_approval = any(requirement.state == "supervisor" for requirement in unmet)
    supervisor_names = await list_awaited_supervisors(context, account.account_id) if needs_approval else None
    document_count = sum(requirement.state == "documents" for requirement in unmet)
    return MissingItems(_select_texts_for_user(unmet), supervisor_names, document_count)


async def notify_missing_requirements(context: Context, account_id: str) -> None:
    """Email the user what the request for a new role waits for, if anything. The days until its expiration begin again."""
    account = await lock_account(context, account_id)
    request = await _find_role_request(context, account_id)
    if request is None:
        return
    missing = await load_missing_items(context, account, request)
    if missing.texts:
        send_missing_items(context, account, request, missing, compute_registration_expiry(context.now, context.policy))
        await store_emailed_deadline(context, name_role_wait(request), context.now, is_stranded=missing.is_stranded)


def describe_missing_items(missing: MissingItems) -> dict[str, JsonValue]:
    """Return the template variables that say what a request waits for."""
    template_vars: dict[str, JsonValue] = {
        "missing": "\n".join(missing.texts),
        "document_count": missing.document_count,
    }
    if missing.supervisor_names is not None:
        template_vars["supervisors"] = [*missing.supervisor_names]
    return template_vars


def send_missing_items(
    context: Context,
    account: Account,
    request: ChangeRequest,
    missing: MissingItems,
    expires_on: date,
    *,
    reminder_key: str = "",
) -> None:
    """Email the user what is missing, and until when. A reminder has its own deduplication key."""
    template_vars: dict[str, JsonValue] = {
        "name": account.name,
        "change": describe_request(request),
        "expires_on": expires_on.isoformat(),
        **describe_missing_items(missing),
    }
    context.notify(
        "account.change_incomplete",
        account.email,
        template_vars,
        dedup_key=reminder_key,
        is_per_address=not reminder_key,
    )


async def _find_role_request(context: Context, account_id: str) -> ChangeRequest | None:
    """Return an account's open request for a new role. There is at most one, because a new one replaces it."""
    requests = await change_requests.list_open(context.tx, account_id)
    return next((request for request in requests if request.what == "role"), None)


def name_role_wait(request: ChangeRequest) -> str:
    """Return the key of a role change's wait."""
    return build_role_wait_key(request.change_id)


async def load_role_wait_start(context: Context, request: ChangeRequest) -> datetime:
    """Return the time from which the days until a role change's expiration count."""
    record = await waits.get(context.tx, name_role_wait(request))
    return record.since if record else request.asked_at


async def load_role_change_expiry(context: Context, account_id: str) -> date | None:
    """Return the day on which an account's role change expires if it stays incomplete, or None if it has none."""
    request = await _find_role_request(context, account_id)
    if request is None:
        return None
    return await load_expiry(context, name_role_wait(request), await load_role_wait_start(context, request))
