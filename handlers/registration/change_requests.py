"""Handle a user's request for a new role or an additional DEA number (rule 125).

Such a change request needs an administrator's approval, and goes through the same checks as a new registration.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import date, datetime
from typing import Final

from pydantic import JsonValue

from handlers.accounts.change_requests import describe_request, store_pending_request
from handlers.accounts.delegates import list_awaited_supervisors, load_supervisors
from handlers.accounts.suspensions import record_account_change
from handlers.accounts.withdrawn_requests import withdraw_request
from handlers.context import AnyContext, Context, HandlerContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.registration.amending import copy_with_only_values, load_approved_registration, validate_form_values
from handlers.registration.applicant import check_named_supervisors, require_role
from handlers.registration.form import validate_form
from handlers.registration.states import (
    WAITS_ON_PROGRAMME,
    Requirement,
    compute_registration_expiry,
    list_unmet_requirements,
)
from handlers.registration.transitions import load_progress
from handlers.registration.waits import build_role_wait_key, load_expiry, store_emailed_deadline
from handlers.registry import handles
from handlers.rights.second_administrator import are_independent
from handlers.rights.subjects import is_same_person
from handlers.rights.users import lock_account
from messages.account import AccountChangeWithdrawn, AccountDeaNumberRequested, AccountRoleRequested
from messages.errors import FieldFault
from messages.registration import Applicant
from messages.values.typed import normalize_identifier
from store.accounts import change_requests, delegates
from store.accounts.accounts import Account
from store.accounts.change_requests import ChangeRequest
from store.registration import waits
from store.registration.registrations import Registration
from store.reviews import reviews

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


@handles(AccountRoleRequested)
async def request_role(context: HandlerContext[AccountRoleRequested]) -> Done:
    """Store the request, ask the supervisors, and tell the user what is missing."""
    message = context.message
    account = await lock_account(context, message.account_id)
    role = require_role(context, message.role)
    current_role = context.programme.roles.named(account.role)
    # ``authorised`` marks a role that needs the program manager's authorization.
    if role.is_admin or role.authorised or current_role.is_admin:
        text = "An administrator account requires a separate registration, and its role cannot be changed (rule 10)."
        raise Refuse("role_not_offered", text, field="role")
    if role == current_role:
        raise Refuse("role_not_offered", "This account already has this role.", field="role")
    registration = await load_approved_registration(context, account)
    _check_same_person(message.applicant, registration.applicant)
    # The form comes back normalized. With ``own_id``, the account's own numbers do not count as taken.
    form = await validate_form(context, message.applicant, role, own_id=account.account_id)

    supervisor_addresses = list(message.supervisors)
    # ``role.supervisor`` says that the role needs a supervisor. A link to one is open while it is requested or approved.
    if role.supervisor and current_role.is_delegate:  # a delegate's current supervisors also count for the new role
        links = await delegates.list_supervisors(context.tx, account.account_id)
        supervisor_addresses += [link.email for link in links if link.is_open]
    check_named_supervisors(supervisor_addresses, role)  # refuses missing or unneeded supervisors
    supervisors = await load_supervisors(context, message.supervisors)
    if account in supervisors:
        raise Refuse("not_a_supervisor", "You cannot be your own supervisor (rule 7).", field="supervisors")

    request = ChangeRequest(
        change_id=message.change_id,
        account_id=account.account_id,
        what="role",
        value=role.name,
        asked_at=context.now,
        form=form,
    )
    await _store_request(context, account, request)
    for supervisor in supervisors:
        is_new_link = await delegates.request_link(
            context.tx, account.account_id, supervisor.account_id, now=context.now
        )
        if is_new_link:
            template_vars = {"name": supervisor.name, "delegate_name": account.name}
            context.notify("delegate.link_asked", supervisor.email, template_vars)
    await notify_missing_requirements(context, account.account_id)
    return DONE


def _check_same_person(form: Applicant, approved: Applicant) -> None:
    """Refuse another name or birth date, because the identity documents prove those of the approved form (rule 4)."""
    errors = tuple(
        FieldFault(field=f"applicant.{name}", code="not_valid", text="must match the approved registration")
        for name in ("first_name", "last_name", "date_of_birth")
        if getattr(approved, name) and getattr(form, name) not in (None, getattr(approved, name))
    )
    if errors:
        raise Refuse(
            "form_invalid",
            "The name or date of birth does not match the approved registration (rule 4).",
            field=errors[0].field,
            faults=errors,
        )


@handles(AccountDeaNumberRequested)
async def request_dea_number(context: HandlerContext[AccountDeaNumberRequested]) -> Done:
    """Store the request for a valid number that no open account has."""
    message = context.message
    account = await lock_account(context, message.account_id)
    if not context.programme.roles.named(account.role).has_dea_number:
        raise Refuse(
            "number_not_needed",
            "This role does not use a DEA number. Please request a different role first.",
            field="dea_number",
        )
    registration = await load_approved_registration(context, account)
    normalized = await validate_form_values(context, registration, {"dea_number": message.dea_number})
    number = normalized["dea_number"]
    personal_numbers = await reviews.load_prescriber_numbers(context.tx, account.account_id)
    current_numbers = filter(None, [*personal_numbers, registration.applicant.institution_dea_number])
    if normalize_identifier(number) in map(normalize_identifier, current_numbers):
        raise Refuse("number_not_needed", "This DEA number is already on your account.", field="dea_number")
    request = ChangeRequest(
        change_id=message.change_id,
        account_id=account.account_id,
        what="dea_number",
        value=number,
        asked_at=context.now,
    )
    await _store_request(context, account, request)
    return DONE


async def _store_request(context: Context, account: Account, request: ChangeRequest) -> None:
    await store_pending_request(context, account, request)
    await record_account_change(
        context,
        account.account_id,
        change_type="change_asked",
        ground="reported",  # The reason code of a change that the user reported.
        actor="user",
        reason=describe_request(request),
    )


@handles(AccountChangeWithdrawn)
async def withdraw_change(context: HandlerContext[AccountChangeWithdrawn]) -> Done:
    """End a request at the user's wish."""
    account, request = await load_open_request(context)
    if request.what == "numbers":  # otherwise someone who took another person's number could keep it
        raise Refuse("nothing_asked", "Only an administrator can cancel a correction.", field="change_id")
    await withdraw_request(context, account, request)
    return DONE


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
    unmet = await list_request_requirements(context, account, request)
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
    texts = [requirement.text for requirement in unmet if requirement.state not in WAITS_ON_PROGRAMME]
    needs_approval = any(requirement.state == "supervisor" for requirement in unmet)
    supervisor_names = await list_awaited_supervisors(context, account.account_id) if needs_approval else None
    document_count = sum(requirement.state == "documents" for requirement in unmet)
    return MissingItems(texts, supervisor_names, document_count)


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
        occasion=reminder_key,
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
