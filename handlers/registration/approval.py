"""Handle the decisions of supervisors and administrators on a registration and its documents (rules 4, 6, 7).

Approval opens an account with the same ID.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Literal

from handlers.accounts.delegates import notify_delegate
from handlers.accounts.license_scopes import inherit_license_status
from handlers.accounts.passwords import compute_password_expiry
from handlers.accounts.suspensions import update_credential_suspensions
from handlers.accounts.validity import find_blocking_kinds
from handlers.context import HandlerContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.registration import notices
from handlers.registration.change_requests import notify_missing_requirements
from handlers.registration.form import check_numbers, hash_form
from handlers.registration.supervisors import update_applicant
from handlers.registration.transitions import (
    check_ready,
    close_registration,
    get_requested_role,
    load_for_step,
    record_announced_expiry,
    save_registration,
)
from handlers.registry import handles
from handlers.rights.users import check_supervisor, has_full_access
from messages.approval import ApprovalAdministratorDecided, ApprovalDocumentJudged, ApprovalSupervisorDecided
from store.accounts import accounts, credentials, delegates, numbers
from store.registration import documents, registrations
from store.registration.registrations import Registration


@handles(ApprovalSupervisorDecided)
async def decide_as_supervisor(context: HandlerContext[ApprovalSupervisorDecided]) -> Done:
    """Store a supervisor's decision. One approval is enough. Email the applicant if no supervisor is left (rule 7)."""
    message = context.message
    registration_id = context.message.registration_id
    registration = await load_for_step(context, step="supervisor_decided")
    supervisor = await check_supervisor(context, message.supervisor, field="supervisor")
    ids = registration_id, supervisor.account_id
    decision: Literal["approved", "refused"] = "approved" if message.decision == "approve" else "refused"
    if not await delegates.decide(context.tx, *ids, decision, now=context.received_at, reason=message.reason):
        text = "This supervisor has no pending request from the applicant, or has already responded (rule 7)."
        raise Refuse("nothing_asked", text, field="supervisor")
    if registration.state != "approved":
        await update_applicant(context, registration, message.reason)
    elif (account := await accounts.get(context.tx, registration_id)) is not None:
        notify_delegate(context, account, supervisor, decision=decision, reason=message.reason)
    context.publish(
        "approval.supervisor_decided",
        {"registration_id": registration_id, "supervisor_id": supervisor.account_id, "decision": message.decision},
    )
    return DONE


@handles(ApprovalDocumentJudged)
async def judge_document(context: HandlerContext[ApprovalDocumentJudged]) -> Done:
    """Accept a document, or email the applicant what is wrong with it (rules 4, 14)."""
    message = context.message
    registration = await load_for_step(context, step="document_judged")
    if not await documents.record_decision(context.tx, message, now=context.now):
        raise Refuse("document_unknown", "This registration has no document with this ID.", field="document_id")
    if registration.state != "approved":
        await save_registration(context, registration, has_new_request=message.verdict == "deficient")
    elif message.verdict == "deficient":
        # An approved user sends documents only for a requested change of role.
        await notify_missing_requirements(context, registration.registration_id)
    context.publish(
        "approval.document_judged",
        {"registration_id": message.registration_id, "document_id": message.document_id, "verdict": message.verdict},
    )
    return DONE


@handles(ApprovalAdministratorDecided)
async def decide_as_administrator(context: HandlerContext[ApprovalAdministratorDecided]) -> Done:
    """Approve or reject a registration, or ask the applicant a question (rule 6)."""
    message = context.message
    registration = await load_for_step(context, step=message.decision)
    match message.decision:
        case "approve":
            return await _approve(context, registration)
        case "reject":
            return await _reject(context, registration, message.reason or "")
        case "want_information":
            return await _ask_question(context, registration, message.question or "")


async def _approve(context: HandlerContext[ApprovalAdministratorDecided], registration: Registration) -> Done:
    """Check that all requirements are met, open the account, and email the applicant."""
    account_id = registration.registration_id
    today = context.today
    message = context.message
    # ``form_version`` is the hash of the form that the administrator saw, if the portal sends it.
    if message.form_version not in (None, hash_form(registration.applicant)):
        raise Refuse(
            "form_changed",
            "The applicant has updated the registration since you opened it. Please review it again.",
            field="form_version",
        )
    # ``agency_confirmed`` names the law enforcement agency that lists the applicant, if the form has another name for it.
    # A role has ``agency_list`` if its applicants must be on their law enforcement agency's list (rule 8).
    if message.agency_confirmed and get_requested_role(context, registration).agency_list:
        form = registration.applicant.model_copy(update={"agency_name": message.agency_confirmed})
        registration = replace(registration, applicant=form)
    await check_ready(context, registration)  # refuses the approval if a requirement is unmet
    # This refuses the approval if the form has another person's NPI or DEA number.
    await check_numbers(context, registration, are_confirmed=bool(message.numbers_confirmed))
    if message.agency_confirmed:
        registration = await save_registration(context, registration)
    if message.numbers_confirmed:  # the administrator vouches for numbers that someone else's closed account once had
        await numbers.confirm(context.tx, account_id, by=message.administrator)
    await close_registration(
        context, registration, "approved", by=context.message.administrator, reason=context.message.reason
    )
    # The two dates are those of the password, whose lifetime starts at approval.
    await accounts.open_account(
        context.tx,
        registration,
        set_on=today,
        expires_on=compute_password_expiry(today, context.policy),
        now=context.now,
    )

    links = await delegates.list_supervisors(context.tx, account_id)
    # Some roles have limited access until the user has completed a training.
    is_limited = not await has_full_access(context.tx, account_id, get_requested_role(context, registration))
    supervisor_names = [link.name for link in links if link.state == "approved"]
    await inherit_license_status(context, account_id)
    held_credentials = await credentials.list_for_account(context.tx, account_id)
    role = get_requested_role(context, registration)
    is_suspended = bool(find_blocking_kinds(role, held_credentials, causes=(), today=today, policy=context.policy))
    notices.send_approval(context, registration, supervisor_names, is_limited=is_limited, is_suspended=is_suspended)
    access = "limited" if is_limited else "full"
    context.publish("account.approved", {"account_id": account_id, "role": registration.role, "access": access})
    # A credential may have expired while the registration waited. Then the account is suspended at once (rule 21).
    await update_credential_suspensions(context, held_credentials)
    return Done(brings=(f"account_id:{account_id}",))  # wakes the messages that wait for this account


async def _reject(
    context: HandlerContext[ApprovalAdministratorDecided], registration: Registration, reason: str
) -> Done:
    await close_registration(context, registration, "rejected", by=context.message.administrator, reason=reason)
    notices.send_rejection(context, registration, reason)
    context.publish("registration.rejected", {"registration_id": registration.registration_id})
    return DONE


async def _ask_question(
    context: HandlerContext[ApprovalAdministratorDecided], registration: Registration, question: str
) -> Done:
    await registrations.add_question(
        context.tx, registration.registration_id, question, by=context.message.administrator, now=context.now
    )
    saved = await save_registration(context, registration, has_new_request=True)
    notices.send_question(context, saved, question)
    await record_announced_expiry(context, saved)
    context.publish("registration.information_wanted", {"registration_id": registration.registration_id})
    return DONE
