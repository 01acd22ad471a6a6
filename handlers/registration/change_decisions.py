"""Handle an administrator's decision on a request to change an account (rule 125).

A request's ``what`` is its type: ``role`` (with a new registration ``form``), ``dea_number`` (an additional one),
``address`` (a new email address) or ``numbers`` (a ``correction``). ``value`` is the requested value. Users make the
first two types. The other two have an administrator in ``started_by``, and need the approval of a second one.

``numbers_confirmed`` means that the administrator vouches for an NPI or DEA number that someone else's closed account
once had.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from handlers.accounts.change_requests import describe_request, end_request
from handlers.accounts.delegates import notify_delegate
from handlers.accounts.main_numbers import check_no_later_sanction
from handlers.accounts.numbers import add_dea_number, flag_patients_for_recount
from handlers.accounts.profile import (
    build_confirmation_link,
    change_account_address,
    check_address_set_by_administrator,
)
from handlers.accounts.suspensions import record_account_change
from handlers.context import HandlerContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.program.roles import Role
from handlers.registration.amending import (
    IDENTITY_FIELD_LABELS,
    NUMBER_FIELDS,
    describe_differences,
    load_approved_registration,
    recheck_credentials,
)
from handlers.registration.change_requests import as_registration, list_request_requirements, load_open_request
from handlers.registration.corrections import apply_correction, check_correction, would_undo_correction
from handlers.registration.earlier_requests import end_earlier_requests
from handlers.registration.form import refuse_other_persons_numbers
from handlers.registration.newer_data import (
    NewerData,
    can_replace_main_dea,
    find_newer_data,
    is_same_number,
    list_replaced_credentials,
)
from handlers.registration.supervisors import update_applicants
from handlers.registry import handles
from handlers.rights.administrators import is_administrator
from handlers.rights.second_administrator import are_independent
from handlers.rights.users import has_full_access
from messages.account import AccountChangeDecided, AccountProfileChanged
from messages.credential import SANCTIONS
from messages.registration import Applicant
from messages.values.role_titles import role_title
from store.accounts import (
    accounts,
    change_requests,
    credentials,
    delegates,
    main_numbers,
    numbers,
    reset_links,
    suspensions,
)
from store.accounts.accounts import Account
from store.accounts.change_requests import ChangeRequest
from store.accounts.credentials import Kind
from store.registration import registrations

_DecisionContext = HandlerContext[AccountChangeDecided]


@handles(AccountChangeDecided)
async def decide_change(context: _DecisionContext) -> Done:
    """Approve or reject a request, note it in the account's history, and email the user."""
    message = context.message
    account, request = await load_open_request(context)
    if message.decision == "reject":
        await _reject(context, account, request, message.reason)
        return DONE
    await _check_ready(context, account, request)
    replaced_kinds = await list_replaced_credentials(context, request)
    for kind in replaced_kinds:
        await check_no_later_sanction(context, account.account_id, kind)
    lapsed_numbers = await _load_lapsed_numbers(context, account.account_id)
    await end_request(context, account, request, "approved")
    details = await _apply_change(context, account, request)
    await _confirm_main_numbers(context, request, replaced_kinds)
    history_lines = filter(None, (describe_request(request), *details, message.reason))
    text = "\n".join(history_lines)
    await record_account_change(
        context,
        account.account_id,
        change_type="change_approved",
        ground="administrator",
        actor=message.administrator,
        reason=text,
    )
    for other in await change_requests.list_open(context.tx, account.account_id):
        if reason := _explain_if_outdated(context, other, approved=request):
            await _reject(context, account, other, reason)
    if request.started_by is None:  # a new role or DEA number can start or end a suspension
        replaced_lapses = [
            kind
            for kind, number in lapsed_numbers.items()
            if number != await credentials.get_number(context.tx, account.account_id, kind)
        ]
        await recheck_credentials(context, account.account_id, changed=replaced_lapses, by=message.administrator)
    await _notify_user(context, account, request, message.reason, is_approved=True)
    return DONE


async def _load_lapsed_numbers(context: _DecisionContext, account_id: str) -> dict[Kind, str | None]:
    """Return the main numbers whose suspension ends if the user's request for another number is approved.

    These have lapsed without a sanction. A CSP number is never among them, because a list may call a revoked one lapsed.
    """
    return {
        held.kind: await credentials.get_number(context.tx, account_id, held.kind)
        for held in await credentials.list_for_account(context.tx, account_id)
        if held.kind != "csp" and held.status not in SANCTIONS and held.lapses_on <= context.today
    }


async def _confirm_main_numbers(context: _DecisionContext, request: ChangeRequest, replaced_kinds: list[Kind]) -> None:
    """Keep an older status from bringing back a number that this approval has replaced or removed."""
    kinds = set(replaced_kinds)
    if request.correction is not None and request.correction.removed_dea_numbers:
        kinds.add("dea")
    for kind in sorted(kinds):
        await main_numbers.confirm(context.tx, request.account_id, kind, as_of=context.received_at)


async def _reject(context: _DecisionContext, account: Account, request: ChangeRequest, reason: str | None) -> None:
    await end_request(context, account, request, "rejected")
    text = f"{describe_request(request)}\n{reason}"
    await record_account_change(
        context,
        account.account_id,
        change_type="change_rejected",
        ground="administrator",
        actor=context.message.administrator,
        reason=text,
    )
    await _notify_user(context, account, request, reason, is_approved=False)


def _explain_if_outdated(context: _DecisionContext, request: ChangeRequest, *, approved: ChangeRequest) -> str | None:
    """Return why the approval of another request has made this one impossible, in words for the user. None if it has not."""
    if approved.correction and request.form and would_undo_correction(request.form, approved.correction):
        return (
            "We have corrected the identification numbers on your account, and they no longer match this request. "
            "Please check the numbers and submit a new request."
        )
    if approved.what == "role" and request.what == "dea_number":
        new_role = context.programme.roles.named(approved.value)
        if not new_role.has_dea_number:
            return "Your new role does not use a DEA number."
    return None


async def _check_ready(context: _DecisionContext, account: Account, request: ChangeRequest) -> None:
    """Refuse the approval if a requirement is unmet, a number is someone else's, or a second administrator is needed."""
    message = context.message
    if unmet := await list_request_requirements(context, account, request):
        text = (
            "This request is still missing the following: " + "; ".join(requirement.text for requirement in unmet) + "."
        )
        raise Refuse("not_ready", text, field=unmet[0].field, faults=tuple(requirement.fault for requirement in unmet))
    if request.started_by is None:
        # In the form of a registration, the request's NPI and DEA numbers can be compared with other people's.
        registration = await as_registration(context, account, request)
        await refuse_other_persons_numbers(context, registration, are_confirmed=bool(message.numbers_confirmed))
        return
    if not await are_independent(context, request.started_by, message.administrator):
        text = (
            "This change must be approved by a second administrator. The approver cannot be the administrator who "
            "started the change, and the two administrators' accounts cannot have been both authorized and approved by "
            "one person (rule 125)."
        )
        raise Refuse("same_administrator", text, field="administrator")
    if not await is_administrator(context, request.started_by):
        text = "The person who started this change is no longer an administrator. Please start the change again (rule 125)."
        raise Refuse("not_ready", text, field="change_id")
    if request.what == "numbers":
        # The account may have changed since the request was made, so it is validated again.
        await check_correction(context, account, request, is_confirmed=bool(message.numbers_confirmed))
    else:
        await check_address_set_by_administrator(context, account, request.value, message.administrator)


async def _apply_change(context: _DecisionContext, account: Account, request: ChangeRequest) -> list[str]:
    """Make the change. Return lines for the account's history that say what was replaced."""
    if request.what == "address":
        # An address changes only by using up a confirmation link, so the request's link is stored and then used at once.
        await reset_links.insert_address_change(context.tx, build_confirmation_link(request), context.now)
        await change_account_address(context, account, build_confirmation_link(request))
        return [f"Previous email address: {account.email}"]
    if context.message.numbers_confirmed:
        await numbers.confirm(context.tx, account.account_id, by=context.message.administrator)
    if request.correction is not None:
        await apply_correction(context, account, request.correction)
        return []
    # Only a request for an additional DEA number has neither a correction nor a form.
    if request.form is None:
        await _add_dea_number_from_request(context, request, request.value)
        return []
    return await _change_role(context, account, request, request.form)


async def _add_dea_number_from_request(context: _DecisionContext, request: ChangeRequest, number: str) -> None:
    """Add a DEA number. It replaces the main one only if that has lapsed and is older than the request (rule 21)."""
    await add_dea_number(context.tx, request.account_id, number, field="dea_number")
    if await can_replace_main_dea(context, request):
        await credentials.set_number(context.tx, request.account_id, "dea", number)
        await flag_patients_for_recount(context.tx, request.account_id)


async def _change_role(
    context: _DecisionContext, account: Account, request: ChangeRequest, requested: Applicant
) -> list[str]:
    """Give the account the role and its form, except for newer data. Return lines for the account's history."""
    role = context.programme.roles.named(request.value)
    registration = await load_approved_registration(context, account)
    approved = registration.applicant
    # ``approved`` is the current form. The newer data is the numbers and profile fields that have changed since the request.
    newer_data = await find_newer_data(context, request, approved)
    requested = _replace_outdated_numbers(requested, approved, newer_data)
    form = _merge_forms(requested, approved)

    if requested.dea_number:
        await _add_dea_number_from_request(context, request, requested.dea_number)
    other_numbers = requested.model_copy(update={"dea_number": None})
    await credentials.set_numbers(context.tx, account.account_id, other_numbers)
    await registrations.amend(context.tx, replace(registration, role=role.name, applicant=form))
    # The numbers decide which prescriptions are this user's, so the reviews that are due must be recalculated.
    await flag_patients_for_recount(context.tx, account.account_id, former_npi=approved.npi)
    await accounts.set_role(context.tx, account.account_id, role.name)
    await _update_profile(context, account, requested, newer_data)
    await _end_incompatible_links(context, account, role)
    await end_earlier_requests(context)
    context.publish("account.role_changed", {"account_id": account.account_id, "role": role.name})

    changed_values = describe_differences(approved.model_dump(), form.model_dump())
    return [f"Previous role: {role_title(account.role)}", *changed_values, *newer_data.describe()]


def _replace_outdated_numbers(requested: Applicant, approved: Applicant, newer_data: NewerData) -> Applicant:
    """Return the requested form with the account's newer numbers. A new DEA number stays, because a user can have several."""
    updates: dict[str, str | None] = {}
    for kind, current_number in newer_data.numbers.items():
        if kind != "dea":
            updates[NUMBER_FIELDS[kind]] = current_number
        elif is_same_number(kind, requested.dea_number or "", approved.dea_number):
            updates["dea_number"] = None
    return requested.model_copy(update=updates)


def _merge_forms(requested: Applicant, approved: Applicant) -> Applicant:
    """Return the new approved form. Earlier numbers stay, because the fills under them are still the user's."""
    retained_values: dict[str, object] = {}
    for field in (*IDENTITY_FIELD_LABELS, "middle_name", "date_of_birth"):
        if getattr(requested, field) is None:
            retained_values[field] = getattr(approved, field)
    for field in ("first_name", "last_name", "dea_number"):
        if getattr(approved, field):
            retained_values[field] = getattr(approved, field)
    institution_form = approved if requested.institution_dea_number is None else requested
    retained_values["institution_dea_suffix"] = institution_form.institution_dea_suffix
    return requested.model_copy(update=retained_values)


async def _update_profile(
    context: _DecisionContext, account: Account, requested: Applicant, newer_data: NewerData
) -> None:
    values: dict[str, Any] = {
        "facility": requested.employer_name or requested.agency_name,
        "phone": requested.phone,
        "specialty": requested.specialty,
    }
    for field in newer_data.profile_fields:
        del values[field]
    profile = AccountProfileChanged.model_construct(account_id=account.account_id, **values)
    await accounts.set_profile(context.tx, account, profile)


async def _end_incompatible_links(context: _DecisionContext, account: Account, role: Role) -> None:
    """End the links to supervisors or delegates that the new role cannot have, and tell the delegates (rule 23)."""
    if not role.is_delegate:  # This ends the links to the user's own supervisors.
        await delegates.end_all(context.tx, account.account_id, now=context.now)
    links = () if role.delegates else await delegates.list_open_links(context.tx, account.account_id)
    supervised = [link for link in links if link.supervisor_id == account.account_id]
    for link in supervised:
        await delegates.end(context.tx, link.delegate_id, account.account_id, now=context.now, reason=None)
        if (delegate := await accounts.get(context.tx, link.delegate_id)) is not None:
            notify_delegate(context, delegate, account, decision="ended", reason=None)
    # Delegates who are still applicants have no account. Their registrations are updated instead.
    await update_applicants(context, supervised, reason=None)


async def _notify_user(
    context: _DecisionContext, account: Account, request: ChangeRequest, reason: str | None, *, is_approved: bool
) -> None:
    """Email the decision to the user. An approved change of address goes to the new address."""
    if request.what == "numbers":  # the user did not request it, and an approved correction has its own email
        return
    address = account.email
    if not is_approved:
        outcome = "rejected"
    elif request.what == "address":
        outcome = "moved"
        address = request.value
    elif request.what == "role":
        role = context.programme.roles.named(request.value)
        # Access is limited until the user has completed any training that the new role requires.
        outcome = "approved" if await has_full_access(context.tx, account.account_id, role) else "limited"
    else:
        outcome = "approved"
    template_vars = {"name": account.name, "change": describe_request(request), "outcome": outcome, "reason": reason}
    if is_approved and await suspensions.list_causes(context.tx, account.account_id):
        template_vars["account_state"] = "suspended"
    context.notify("account.change_decided", address, template_vars, occasion=request.change_id)
