"""Handle an applicant's steps: register, verify the email address, send documents and answer questions (rules 1–4, 7, 13).

With ``hides_accounts``, replies must not reveal who has an account (rule 127). All checks against other accounts then
wait until the address is verified, and until then the registration is "unproven".
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from datetime import timedelta
from functools import partial
from typing import Final

from handlers.accounts.delegates import load_supervisors
from handlers.accounts.entry_links import hash_token
from handlers.accounts.numbers import NUMBER_LABELS
from handlers.accounts.passwords import hash_first_password
from handlers.context import AnyContext, HandlerContext, PrepareContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.program.roles import Role
from handlers.registration import notices
from handlers.registration.form import check_consent, find_fields_with_used_numbers, validate_form
from handlers.registration.states import WAITS_ON_PROGRAMME, RegistrationProgress, compute_pending_state
from handlers.registration.transitions import (
    close_registration,
    get_requested_role,
    load_for_step,
    name_registration_wait,
    record_announced_expiry,
    save_registration,
)
from handlers.registration.waits import record_announcement
from handlers.registry import ReplyPolicy, handles
from handlers.rights.users import check_address_free, check_supervisor
from handlers.secrets.links import new_link
from messages.errors import FieldFault
from messages.registration import (
    Applicant,
    RegistrationDocumentReceived,
    RegistrationEmailVerified,
    RegistrationFormChecked,
    RegistrationInformationSupplied,
    RegistrationSubmitted,
    RegistrationVerificationRequested,
    RegistrationWithdrawn,
)
from messages.values.sentences import join_with_and
from store.accounts import delegates
from store.accounts.accounts import Account
from store.accounts.delegates import SupervisorLink
from store.messaging import bounces
from store.registration import documents, registrations
from store.registration.registrations import Registration

_REQUESTS_MAX: Final = 3
"""How often an applicant can ask one supervisor. A refusal can be a mistake, but a third one is not."""


def hash_password(message: RegistrationSubmitted, context: PrepareContext) -> str:
    """Return the hash of the password. Refuse a weak one (rules 30, 38)."""
    return hash_first_password(message.password, context)


@handles(RegistrationSubmitted, prepare=hash_password)
async def register(context: HandlerContext[RegistrationSubmitted, str]) -> Done:
    """Store the registration, and ask the applicant to confirm the address (rules 1–3, 13)."""
    message = context.message
    registration_id = context.message.registration_id
    if await registrations.get(context.tx, registration_id) is not None:
        raise Refuse("registration_exists", "A registration with this ID already exists.", field="registration_id")
    if not message.hides_accounts:
        await check_address_free(context.tx, message.email, field="email")
    role, form = await _validate_role_and_form(context, message)
    await check_consent(context, message.consent)  # the applicant's acceptance of the terms of use
    if message.hides_accounts and await registrations.address_in_use(context.tx, message.email):
        # The reply looks like a success. Only the owner of the address learns that it is in use.
        notices.send_address_in_use(context, message.email)
        return DONE
    supervisors = [] if message.hides_accounts else await load_supervisors(context, message.supervisors)
    # Only the hash of the verification link's secret is stored. The vault encrypts the secret for the email.
    link = new_link(context.programme.vault, page="/verify", link_id=registration_id)
    await registrations.insert(
        context.tx,
        message.model_copy(update={"applicant": form}),
        role=role.name,
        state=compute_pending_state(RegistrationProgress(), role),  # no requirement is met yet
        password_hash=context.prepared,  # the result of ``hash_password``
        verification_hash=link.secret_hash,
        verification_ends_at=context.now + timedelta(hours=context.policy.verification_hours),
        now=context.now,
        seq=context.seq,
    )
    for supervisor in supervisors:
        # This link is the relationship between a delegate and a supervisor. It stays pending until the supervisor decides.
        await delegates.request_link(context.tx, registration_id, supervisor.account_id, now=context.now)
    notices.send_registration_received(context, role, link)
    await record_announcement(context, name_registration_wait(registration_id), context.now)
    context.publish("registration.received", {"registration_id": registration_id, "role": role.name})
    return Done(brings=(f"registration_id:{registration_id}",))


@handles(RegistrationFormChecked, reply=ReplyPolicy.read_only())
async def check_form(context: HandlerContext[RegistrationFormChecked]) -> Done:
    """Validate a form without storing it. A refusal has the errors of all its parts (rules 2, 3, 7)."""
    message = context.message
    refusals = list[Refuse]()
    if message.hides_accounts:
        await _validate_role_and_form(context, message)
        return DONE
    for check in (
        partial(check_address_free, context.tx, message.email, field="email"),
        partial(_validate_role_and_form, context, message),
        partial(load_supervisors, context, message.supervisors),
    ):
        try:
            await check()
        except Refuse as refusal:
            refusals.append(refusal)
    if len(refusals) > 1:
        raise _combine_refusals(refusals)
    if refusals:
        raise refusals[0]
    return DONE


def _combine_refusals(refusals: list[Refuse]) -> Refuse:
    """Return the first refusal, extended with the field errors of all of them."""
    errors: list[FieldFault] = []
    for refusal in refusals:
        errors += refusal.faults or [FieldFault(field=refusal.field or "", code=refusal.code, text=refusal.text)]
    return replace(refusals[0], faults=tuple(errors))


async def _validate_role_and_form(
    context: AnyContext, message: RegistrationSubmitted | RegistrationFormChecked
) -> tuple[Role, Applicant]:
    role = require_role(context, message.role)
    form = await validate_form(context, message.applicant, role, hides_accounts=bool(message.hides_accounts))
    check_named_supervisors(message.supervisors, role)
    return role, form


def require_role(context: AnyContext, name: str) -> Role:
    """Return the role that somebody asks for, or refuse the message."""
    role = context.programme.roles.find(name)
    if role is None:
        names = ", ".join(sorted(offered_role.name for offered_role in context.programme.roles))
        raise Refuse(
            "role_unknown", f"This role does not exist (rule 3). The available roles are: {names}.", field="role"
        )
    return role


def check_named_supervisors(supervisors: Collection[str], role: Role) -> None:
    """Refuse a form that names no supervisor although the role needs one, or the other way around (rule 7)."""
    if role.supervisor and not supervisors:
        raise Refuse("supervisor_missing", "This role requires at least one supervisor (rule 7).", field="supervisors")
    _refuse_unneeded_supervisors(supervisors, role)


def _refuse_unneeded_supervisors(supervisors: Collection[str], role: Role) -> None:
    if supervisors and not role.supervisor:
        raise Refuse("no_supervisors", "This role cannot have a supervisor (rule 7).", field="supervisors")


@handles(RegistrationEmailVerified, prepare=hash_token)
async def verify_address(context: HandlerContext[RegistrationEmailVerified, str]) -> Done:
    """Store that the address is verified, and ask the supervisors for approval (rules 7, 13)."""
    # Without ``must_exist``, a message about an unknown registration waits for it instead of being refused.
    if context.message.must_exist and await registrations.get(context.tx, context.message.registration_id) is None:
        raise Refuse(
            "link_unknown", "No verification link was sent for this registration ID (rule 13).", field="registration_id"
        )
    registration = await load_for_step(context, step="email_verified")
    token_hash = context.prepared
    if token_hash != registration.verification_hash:
        raise Refuse(
            "link_unknown",
            "This is not the most recent verification link. Please use the link in the latest email (rule 13).",
            field="token",
        )
    if registration.verification_ends_at is None or context.now >= registration.verification_ends_at:
        raise Refuse("link_expired", "This link has expired. Please request a new link (rule 13).", field="token")
    emailed_at = registration.verification_ends_at - timedelta(hours=context.policy.verification_hours)
    await bounces.restore_if_reached(context.tx, registration.email, emailed_at=emailed_at, now=context.now)
    verified = replace(registration, verified_at=context.now)
    if verified.hides_accounts:
        saved = await _compare_with_accounts(context, verified)
    else:
        saved = await save_registration(context, verified)
    await _ask_supervisors(context, saved)
    context.publish("registration.email_verified", {"registration_id": saved.registration_id})
    return DONE


async def _compare_with_accounts(context: AnyContext, registration: Registration) -> Registration:
    """Run the checks that waited for the verified address, store the registration, and email what to correct (rule 127)."""
    tx = context.tx
    registration_id = registration.registration_id
    unknown_supervisors = []
    for address in await registrations.named_supervisors(tx, registration_id):
        try:
            supervisor = await check_supervisor(context, address, field="supervisors")
        except Refuse:
            unknown_supervisors.append(address)
        else:
            await delegates.request_link(tx, registration_id, supervisor.account_id, now=context.now)
    question = ""
    if conflicting_fields := await find_fields_with_used_numbers(context, registration.applicant):
        labels = join_with_and([NUMBER_LABELS[name] for name in conflicting_fields])
        question = (
            f"Another account already has the {labels} that you entered. "
            "If you made a typo, please correct your information. "
            "If that account is yours, withdraw this registration and sign in to that account. "
            "Otherwise, please explain in your response."
        )
        await registrations.add_question(tx, registration_id, question, by="system", now=context.now)
    saved = await save_registration(context, registration)
    if question:
        notices.send_question(context, saved, question)
    if unknown_supervisors:
        notices.send_supervisors_unknown(context, saved, unknown_supervisors)
    if question or unknown_supervisors:
        is_stranded = bool(unknown_supervisors) and not await delegates.list_supervisors(tx, registration_id)
        await record_announced_expiry(context, saved, is_stranded=is_stranded)
    return saved


@handles(RegistrationVerificationRequested)
async def send_new_link(context: HandlerContext[RegistrationVerificationRequested]) -> Done:
    """Send a new link to verify the address. The earlier one no longer works (rule 13)."""
    registration = await load_for_step(context, step="verification_requested")
    lifetime = timedelta(hours=context.policy.verification_hours)
    pause = timedelta(minutes=context.policy.verification_pause_minutes)
    if registration.verification_ends_at is not None:
        last_sent_at = registration.verification_ends_at - lifetime
        if context.now < last_sent_at + pause:
            raise Refuse(
                "too_soon", "A link was just sent. Please wait before requesting another one.", field="registration_id"
            )
    link = new_link(context.programme.vault, page="/verify", link_id=registration.registration_id)
    changed = replace(registration, verification_hash=link.secret_hash, verification_ends_at=context.now + lifetime)
    notices.send_verification_link(context, await save_registration(context, changed), link)
    return DONE


@handles(RegistrationDocumentReceived)
async def store_document(context: HandlerContext[RegistrationDocumentReceived]) -> Done:
    """Store the reference of a document. The last document of each type counts (rules 4, 62)."""
    message = context.message
    registration = await load_for_step(context, step="document_received")
    if not await documents.insert(context.tx, message, seq=context.seq):
        raise Refuse("document_exists", "This registration already has a document with this ID.", field="document_id")
    if registration.state != "approved":
        await save_registration(context, registration)
    context.publish(
        "registration.document_received",
        {
            "registration_id": message.registration_id,
            "document_id": message.document_id,
            "document": message.document,
        },
    )
    return DONE


@handles(RegistrationInformationSupplied)
async def store_information(context: HandlerContext[RegistrationInformationSupplied]) -> Done:
    """Store an answer, a corrected form or more supervisors (rules 6, 7)."""
    message = context.message
    step = _classify_information(message)
    registration = await load_for_step(context, step=step)
    role = get_requested_role(context, registration)
    form = registration.applicant
    if message.applicant is not None:
        form = await validate_form(context, message.applicant, role, hides_accounts=registration.is_unproven)
    _refuse_unneeded_supervisors(message.supervisors, role)
    if message.supervisors and registration.is_unproven:
        raise Refuse("not_ready", "Please verify your email address first (rule 127).", field="supervisors")
    supervisors = await load_supervisors(context, message.supervisors)
    await _check_request_limit(context, registration.registration_id, supervisors)
    was_asked = await registrations.has_open_question(context.tx, registration.registration_id)
    if not was_asked and _identity_values(form) != _identity_values(registration.applicant):
        # The applicant changed their identity unprompted, so the documents must be reviewed again.
        await documents.reopen_identity_documents(context.tx, registration.registration_id)
    if step != "supervisors_named":
        await registrations.answer_questions(context.tx, registration.registration_id, message.answer, now=context.now)
    earlier_links = await delegates.list_supervisors(context.tx, registration.registration_id)
    registration = await _request_links(context, registration, supervisors)
    saved = await save_registration(context, replace(registration, applicant=form))
    await _ask_supervisors(context, saved, earlier_links=earlier_links)
    context.publish("registration.information_supplied", {"registration_id": registration.registration_id})
    return DONE


async def _check_request_limit(context: AnyContext, registration_id: str, supervisors: Collection[Account]) -> None:
    """Refuse to ask a supervisor whom this applicant has asked too often (rule 7)."""
    for supervisor in supervisors:
        if await delegates.count_past_requests(context.tx, registration_id, supervisor.account_id) >= _REQUESTS_MAX:
            text = f"You can ask the same supervisor no more than {_REQUESTS_MAX} times. Please add a different one (rule 7)."
            raise Refuse("too_many_requests", text, field="supervisors")


async def _request_links(
    context: AnyContext, registration: Registration, supervisors: Collection[Account]
) -> Registration:
    """Store a request to each supervisor. A new one restarts the days until the returned registration expires (rule 12)."""
    has_new_link = False
    for supervisor in supervisors:
        ids = registration.registration_id, supervisor.account_id
        has_new_link |= await delegates.request_link(context.tx, *ids, now=context.now)
    if has_new_link and registration.verified_at is not None and registration.state not in WAITS_ON_PROGRAMME:
        return replace(registration, state_since=context.now)
    return registration


def _classify_information(message: RegistrationInformationSupplied) -> str:
    """Return the step of the registration's state machine that the message stands for."""
    if message.answer:
        return "answered"
    if message.applicant:
        return "form_corrected"
    return "supervisors_named"


def _identity_values(form: Applicant) -> tuple[object, ...]:
    """Return the values that the identity documents prove (rule 4)."""
    return form.first_name, form.last_name, form.date_of_birth


@handles(RegistrationWithdrawn)
async def withdraw(context: HandlerContext[RegistrationWithdrawn]) -> Done:
    """Withdraw the registration. Its address can register again (rule 2)."""
    registration = await load_for_step(context, step="withdrawn")
    await close_registration(context, registration, "withdrawn", by="applicant", reason=context.message.reason)
    context.publish("registration.withdrawn", {"registration_id": registration.registration_id})
    return DONE


async def _ask_supervisors(
    context: AnyContext, registration: Registration, *, earlier_links: Collection[SupervisorLink] = ()
) -> None:
    """Email the supervisors who must still decide. Wait with it until the address is verified (rule 13)."""
    if registration.verified_at is None:
        return
    links = await delegates.list_supervisors(context.tx, registration.registration_id)
    new_links = [link for link in links if link.state == "asked" and link.is_open and link not in earlier_links]
    asked_before = {link.supervisor_id for link in earlier_links}
    notices.send_supervisor_requests(context, registration, new_links, asked_before=asked_before)
    if new_links and registration.state != "documents":  # Only then has the applicant been emailed too.
        await record_announced_expiry(context, registration)
