"""Send the emails about a registration to the applicant and to supervisors (rules 7, 13, 14).

A registration's ``verified_name`` is None until the address is verified, so that text written by one person is never
emailed to a stranger.
"""

from collections.abc import Container, Sequence
from datetime import timedelta

from pydantic import JsonValue

from handlers.context import AnyContext, HandlerContext
from handlers.program.dates import format_local_datetime
from handlers.program.roles import Role
from handlers.registration.states import (
    WAITS_ON_PROGRAMME,
    RegistrationProgress,
    compute_registration_expiry,
    list_applicant_tasks,
    list_documents_to_send,
)
from handlers.secrets.links import Link
from messages.registration import RegistrationSubmitted
from messages.values.role_titles import role_title
from store.accounts.accounts import Account
from store.accounts.delegates import SupervisorLink
from store.registration.registrations import Registration

_FIELD_LABELS = {
    "phone": "Phone", "specialty": "Specialty", "employer_name": "Employer", "employer_address": "Employer address",
    "agency_name": "Agency", "badge_number": "Badge number",
    "csp_number": "State controlled substance registration (CSP) number", "dea_number": "DEA number",
    "npi": "NPI", "license_number": "License number", "license_type": "License type", "ncpdp": "NCPDP number",
    "institution_dea_number": "Institutional DEA number", "institution_dea_suffix": "DEA suffix",
}  # fmt: skip
"""The labels of the form's fields in emails (rule 14). The date of birth is left out."""


def send_registration_received(context: HandlerContext[RegistrationSubmitted, str], role: Role, link: Link) -> None:
    """Ask the applicant to verify the address, and say what else the registration needs (rules 13, 14).

    The address may belong to a stranger, so the email contains nothing that the applicant wrote.
    """
    message = context.message
    # These are the requirements that remain if nothing but the address has been verified.
    next_steps: list[JsonValue] = [*list_applicant_tasks(RegistrationProgress(is_verified=True), role)]
    context.notify(
        "registration.received",
        message.email,
        {
            **_link_variables(context, link),
            "role": role.name,
            "reference": message.registration_id,
            "next_steps": next_steps,
            "expires_on": compute_registration_expiry(context.now, context.policy).isoformat(),
        },
        dedup_key=message.registration_id,
    )


def send_address_in_use(context: AnyContext, address: str) -> None:
    """Tell the owner that somebody tried to register with the address. Anybody can cause this, so at most once a day."""
    context.notify("registration.address_in_use", address, {}, dedup_key=context.today.isoformat())


def send_verification_link(context: AnyContext, registration: Registration, link: Link) -> None:
    """Send a new link that verifies the address (rule 13). The email contains no name, because it may reach a stranger."""
    context.notify(
        "registration.email_verification",
        registration.email,
        _link_variables(context, link),
        dedup_key=_revision_key(registration),
    )


def send_documents_request(
    context: AnyContext,
    registration: Registration,
    progress: RegistrationProgress,
    role: Role,
    supervisors: Sequence[SupervisorLink],
    optional_documents: Sequence[str] = (),
) -> None:
    """Ask the applicant for missing documents. Name the date and the supervisors who were asked (rules 4, 7, 12).

    ``optional_documents`` describes those of which we want a better copy, although the approval does not need them.
    """
    template_vars = _deadline_variables(context, registration)
    if registration.state in WAITS_ON_PROGRAMME:
        del template_vars["expires_on"]
    template_vars["documents"] = [*list_documents_to_send(progress, role), *optional_documents]
    template_vars["supervisors"] = [link.name for link in supervisors]
    context.notify(
        "registration.documents_wanted", registration.email, template_vars, dedup_key=_revision_key(registration)
    )


def send_supervisor_requests(
    context: AnyContext,
    registration: Registration,
    links: Sequence[SupervisorLink],
    *,
    asked_before: Container[str] = (),
    has_approval: bool = False,
) -> None:
    """Ask each supervisor for approval. Tell the applicant, unless the email about missing documents does so (rule 7).

    ``asked_before`` has the IDs of the supervisors who had an earlier request, so that this one needs another key.
    ``has_approval`` says whether another supervisor has approved, so that the registration does not wait for these.
    """
    template_vars = _deadline_variables(context, registration)
    if registration.state in WAITS_ON_PROGRAMME:
        del template_vars["expires_on"]
    for link in links:
        dedup_key = registration.registration_id
        if link.supervisor_id in asked_before:
            dedup_key = _revision_key(registration)
        context.notify(
            "registration.supervisor_asked",
            link.email,
            template_vars | {"name": link.name, "delegate_name": registration.name},
            dedup_key=dedup_key,
        )
    if links and registration.state != "documents":  # In that state, the registration waits for documents.
        supervisors: list[JsonValue] = [link.name for link in links]
        if has_approval:
            template_vars["has_approval"] = 1
        context.notify(
            "registration.waits_for_supervisor",
            registration.email,
            template_vars | {"name": registration.name, "supervisors": supervisors},
            dedup_key=_revision_key(registration),
        )


def send_supervisors_refused(context: AnyContext, registration: Registration, reason: str | None) -> None:
    """Tell the applicant that all supervisors have refused (rule 7)."""
    template_vars = _deadline_variables(context, registration) | {"reason": reason}
    context.notify(
        "registration.supervisors_refused", registration.email, template_vars, dedup_key=_revision_key(registration)
    )


def send_supervisors_unknown(context: AnyContext, registration: Registration, addresses: Sequence[str]) -> None:
    """Tell the applicant which of the named supervisors cannot be asked (rules 7, 127)."""
    template_vars = _deadline_variables(context, registration)
    template_vars["addresses"] = [*addresses]
    context.notify(
        "registration.supervisors_unknown", registration.email, template_vars, dedup_key=_revision_key(registration)
    )


def send_question(context: AnyContext, registration: Registration, question: str) -> None:
    """Send the question of an administrator to the applicant (rule 6)."""
    template_vars = _deadline_variables(context, registration) | {"question": question}
    context.notify(
        "registration.information_wanted", registration.email, template_vars, dedup_key=_revision_key(registration)
    )


def _link_variables(context: AnyContext, link: Link) -> dict[str, JsonValue]:
    """Return the template variables for a verification link. Its secret stays encrypted until the email is rendered."""
    ends_at = context.now + timedelta(hours=context.policy.verification_hours)
    return {"link": link.fact, "expires_at_text": format_local_datetime(ends_at, context.policy)}


def _deadline_variables(context: AnyContext, registration: Registration) -> dict[str, JsonValue]:
    """Return the template variables of an email that needs a response before the registration expires (rule 12)."""
    return {
        "name": registration.verified_name,
        "reference": registration.registration_id,
        "expires_on": compute_registration_expiry(registration.state_since, context.policy).isoformat(),
    }


def _revision_key(registration: Registration) -> str:
    """Return a deduplication key that changes with every stored change of the registration."""
    return f"{registration.registration_id}:{registration.revision}"


def send_approval(
    context: AnyContext,
    registration: Registration,
    supervisors: Sequence[str],
    *,
    is_limited: bool,
    is_suspended: bool = False,
) -> None:
    """Send a copy of the approved form. Say if access is limited until a training (rule 8).

    ``registration.applicant`` is the form, and ``supervisors`` has the names of the supervisors who have approved.
    """
    form = registration.applicant.model_dump(exclude_none=True)
    details: list[JsonValue] = [
        ["Name", registration.name],
        ["Role", role_title(registration.role)],
        ["Email", registration.email],
    ]
    details += [[label, str(form[field])] for field, label in _FIELD_LABELS.items() if field in form]
    details += [["Supervisor", name] for name in supervisors]
    context.notify(
        "registration.approved",
        registration.email,
        {
            "name": registration.name,
            "role": registration.role,
            "reference": registration.registration_id,
            "decided_on": context.today.isoformat(),
            "particulars": details,
            "limited_until": "you have completed the 30-minute in-person training" if is_limited else None,
            **({"is_suspended": 1} if is_suspended else {}),
        },
        dedup_key=registration.registration_id,
    )


def send_full_access(context: AnyContext, account: Account) -> None:
    """Tell the user that access is full now (rule 8)."""
    context.notify(
        "registration.full_access",
        account.email,
        {"name": account.name, "role": account.role},
        dedup_key=account.account_id,
    )


def send_rejection(context: AnyContext, registration: Registration, reason: str) -> None:
    """Tell the applicant why the registration was rejected (rule 6)."""
    context.notify(
        "registration.rejected",
        registration.email,
        {
            "name": registration.verified_name,
            "role": registration.role,
            "reference": registration.registration_id,
            "reason": reason,
        },
        dedup_key=registration.registration_id,
    )
