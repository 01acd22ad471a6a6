"""Handle a user's request for a new role or an additional DEA number (rule 125).

Such a change request needs an administrator's approval, and goes through the same checks as a new registration.
"""

from collections.abc import Iterable

from handlers.accounts.change_requests import describe_request, store_pending_request
from handlers.accounts.delegates import load_supervisors
from handlers.accounts.suspensions import record_account_change
from handlers.accounts.withdrawn_requests import withdraw_request
from handlers.context import Context, HandlerContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.program.roles import Role
from handlers.registration._role_change import claims_institution_number
from handlers.registration.amending import load_approved_registration, validate_form_values
from handlers.registration.applicant import check_named_supervisors, require_role
from handlers.registration.change_requests import load_open_request, notify_missing_requirements
from handlers.registration.form import validate_form
from handlers.registry import handles
from handlers.rights.users import lock_account
from messages.account import AccountChangeWithdrawn, AccountDeaNumberRequested, AccountRoleRequested
from messages.errors import FieldFault
from messages.registration import Applicant
from messages.values.typed import normalize_identifier
from store.accounts import delegates
from store.accounts.accounts import Account
from store.accounts.change_requests import ChangeRequest
from store.reviews import reviews


@handles(AccountRoleRequested)
async def request_role(context: HandlerContext[AccountRoleRequested]) -> Done:
    """Store the request, ask the supervisors, and tell the user what is missing."""
    message = context.message
    account = await lock_account(context, message.account_id)
    role = require_role(context, message.role)
    current_role = context.programme.roles.named(account.role)
    _check_role_offered(role, current_role)
    registration = await load_approved_registration(context, account)
    _check_same_person(message.applicant, registration.applicant)
    form = await validate_form(context, message.applicant, role, own_id=account.account_id)
    _check_own_dea_number(form, registration.applicant)
    supervisors = await _resolve_supervisors(context, account, role, current_role)
    request = ChangeRequest(
        change_id=message.change_id,
        account_id=account.account_id,
        what="role",
        value=role.name,
        asked_at=context.now,
        form=form,
    )
    await _store_request(context, account, request)
    await _ask_supervisors(context, account, supervisors)
    await notify_missing_requirements(context, account.account_id)
    return DONE


def _check_role_offered(role: Role, current_role: Role) -> None:
    needs_authorization = role.authorised
    if role.is_admin or needs_authorization or current_role.is_admin:
        text = "An administrator account requires a separate registration, and its role cannot be changed (rule 10)."
        raise Refuse("role_not_offered", text, field="role")
    if role == current_role:
        raise Refuse("role_not_offered", "This account already has this role.", field="role")


async def _resolve_supervisors(
    context: HandlerContext[AccountRoleRequested], account: Account, role: Role, current_role: Role
) -> list[Account]:
    """Return the supervisors whom the message names. Refuse missing, unneeded and unsuitable ones."""
    all_addresses = list(context.message.supervisors)
    if role.supervisor and current_role.is_delegate:  # A delegate's current supervisors also count for the new role.
        links = await delegates.list_supervisors(context.tx, account.account_id)
        all_addresses += [link.email for link in links if link.is_open]
    check_named_supervisors(all_addresses, role)
    supervisors = await load_supervisors(context, context.message.supervisors)
    if account in supervisors:
        raise Refuse("not_a_supervisor", "You cannot be your own supervisor (rule 7).", field="supervisors")
    return supervisors


async def _ask_supervisors(context: Context, account: Account, supervisors: Iterable[Account]) -> None:
    for supervisor in supervisors:
        is_new_link = await delegates.request_link(
            context.tx, account.account_id, supervisor.account_id, now=context.now
        )
        if is_new_link:
            template_vars = {"name": supervisor.name, "delegate_name": account.name}
            context.notify("delegate.link_asked", supervisor.email, template_vars)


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


def _check_own_dea_number(form: Applicant, approved: Applicant) -> None:
    if claims_institution_number(form, approved):
        text = (
            "is on file as your institution's. Enter your own DEA number, or add the suffix that the institution assigned to "
            "you. If this number is your own, ask the program office to correct your account"
        )
        error = FieldFault(field="applicant.dea_number", code="not_valid", text=text)
        raise Refuse("form_invalid", "The form contains invalid values (rule 3).", field=error.field, faults=(error,))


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
    is_administrators_correction = request.what == "numbers"
    if is_administrators_correction:  # Otherwise someone who took another person's number could keep it.
        raise Refuse("nothing_asked", "Only an administrator can cancel a correction.", field="change_id")
    await withdraw_request(context, account, request)
    return DONE
