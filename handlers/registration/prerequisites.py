"""Store agency lists, trainings and authorizations, which some roles need for approval or full access (rules 8–10).

A law enforcement agency sends in a list of its staff who may register, and they need in-person training for full
access. A new administrator needs the authorization of the program manager. Saving a registration recomputes its state
from these facts.
"""

from dataclasses import replace

from handlers.context import HandlerContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.registration import notices
from handlers.registration.transitions import get_requested_role, load_for_step, save_registration
from handlers.registry import handles
from messages.approval import ApprovalAdminAuthorised, ApprovalAgencyListReceived, ApprovalTrainingCompleted
from store.accounts import accounts
from store.registration import agencies, registrations

_TRAINING_AGE_MAX_YEARS = 20
"""An older date is a typing error, and a recorded training cannot be corrected."""


@handles(ApprovalAgencyListReceived)
async def store_agency_list(context: HandlerContext[ApprovalAgencyListReceived]) -> Done:
    """Replace the agency's list, and recompute the state of the pending registrations of the people on it (rule 8)."""
    message = context.message
    if message.sent_on > context.today:
        raise Refuse("in_the_future", "The date on which the list was sent cannot be in the future.", field="sent_on")
    current = await agencies.get_current_list(context.tx, message.agency)
    if current and message.is_new:
        raise Refuse("agency_exists", "This agency already has a roster.", field="agency")
    if current and message.sent_on.isoformat() < current.sent_on:
        raise Refuse("superseded", "The agency has already sent a more recent list.", field="sent_on")
    await agencies.replace_list(context.tx, message, now=context.now, seq=context.seq)
    agency_key = await agencies.find_stored_key(context.tx, message.agency)
    async for page in registrations.pending_on_list(context.tx, agency_key):
        for registration_id in page:
            registration = await registrations.get(context.tx, registration_id)
            if registration is not None:
                await save_registration(context, registration)
    context.publish(
        "approval.agency_list_received",
        {"agency": message.agency, "sent_on": message.sent_on.isoformat(), "persons": len(message.persons)},
    )
    return Done({"persons": len(message.persons)})


@handles(ApprovalTrainingCompleted)
async def complete_training(context: HandlerContext[ApprovalTrainingCompleted]) -> Done:
    """Store the training. If an account waited for it, email its user that access is full now (rule 8)."""
    message = context.message
    registration_id = context.message.registration_id
    # This refuses or defers the message unless the registration exists and its state allows this step.
    registration = await load_for_step(context, step="training_completed")
    if message.trained_on > context.today:
        raise Refuse("in_the_future", "The training completion date cannot be in the future.", field="trained_on")
    if message.trained_on.year < context.today.year - _TRAINING_AGE_MAX_YEARS:
        text = f"Enter a training date within the past {_TRAINING_AGE_MAX_YEARS} years. Check the year."
        raise Refuse("not_valid", text, field="trained_on")
    is_new = await agencies.record_training(
        context.tx, registration_id, trained_on=message.trained_on, by=message.administrator, now=context.now
    )
    if not is_new:
        raise Refuse("already_trained", "This training has already been recorded.", field="registration_id")
    if registration.state != "approved":  # Saving recomputes its state, now with the training.
        await save_registration(context, registration)
    elif get_requested_role(context, registration).training:  # the role has limited access until the training
        # An account has the same ID as its registration.
        account = await accounts.get(context.tx, registration_id)
        if account is not None and account.state == "active":
            notices.send_full_access(context, account)
    context.publish("approval.training_completed", {"registration_id": registration_id})
    return DONE


@handles(ApprovalAdminAuthorised)
async def authorise_admin(context: HandlerContext[ApprovalAdminAuthorised]) -> Done:
    """Store that the program manager allows an applicant to become an administrator (rule 10)."""
    address = context.message.programme_manager
    registration = await load_for_step(context, step="admin_authorised")
    needs_authorization = get_requested_role(context, registration).authorised
    if not needs_authorization:
        raise Refuse("not_needed", "This role does not require authorization (rule 10).", field="registration_id")
    await save_registration(context, replace(registration, authorised_at=context.now, authorised_by=address))
    context.publish("approval.admin_authorised", {"registration_id": registration.registration_id})
    return DONE
