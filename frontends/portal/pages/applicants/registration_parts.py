"""Define the registration form's questions, and upload and download its documents.

The pages of applicants and of administrators share this module.
"""

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import date
from typing import Final, override

import structlog
from starlette.exceptions import HTTPException
from starlette.responses import Response

from frontends.portal import document_transfer, documents, wording
from frontends.portal.fields import Choice, Date, Field, File, Group, Text
from frontends.portal.form_data import FormData
from frontends.portal.forms import Form
from frontends.portal.request_context import RequestContext
from frontends.portal.sending import Refused
from frontends.portal.specialties import SPECIALTY
from frontends.portal.text_input import parse_addresses
from messages.errors import PmpError
from messages.list import ListedDocument, ListedRegistration
from messages.lists.programme import ListedProgramme, OfferedRole
from messages.registration import Applicant, RegistrationDocumentReceived

log = structlog.get_logger("pmp.portal")

_IN_USE: Final = {
    "number_in_use": (
        "This number is already associated with an account. Please check it for typos. If you already have an account, "
        "sign in to that account instead. Otherwise, contact the program office."
    )
}
_FIELDS_BY_HEADING: Final[dict[str, tuple[Field, ...]]] = {
    "About you": (
        Text("first_name", "First name", autocomplete="given-name"),
        Text("middle_name", "Middle name", autocomplete="additional-name"),
        Text("last_name", "Last name", autocomplete="family-name"),
        Date("date_of_birth", "Date of birth", is_own_birthday=True),
        Text("phone", "Phone number", type="tel", autocomplete="tel", is_short=True),
    ),
    "Your credentials": (
        Text("license_number", "License number", is_short=True),
        Text("license_type", "License type"),
        Text("dea_number", "DEA number", hint="Two letters followed by seven digits.", is_short=True, errors=_IN_USE),
        Text(
            "institution_dea_number",
            "Institution’s DEA number",
            hint="Two letters followed by seven digits.",
            is_short=True,
        ),
        Text(
            "institution_dea_suffix",
            "DEA suffix",
            is_short=True,
            errors=_IN_USE,
            hint="If you prescribe under a hospital’s DEA number, enter the suffix that the hospital assigned to you.",
        ),
        Text(
            "npi", "NPI", hint="Your individual 10-digit National Provider Identifier.", is_short=True, errors=_IN_USE
        ),
        Text(
            "csp_number",
            "State controlled substance registration (CSP) number",
            hint="Your state-issued number, also known as a CSP, CSR or CDS number. This is not your DEA number.",
            is_short=True,
        ),
        SPECIALTY,
    ),
    "Your employer": (
        Text("employer_name", "Employer name", autocomplete="organization"),
        Text("employer_address", "Employer address"),
        Text("ncpdp", "Pharmacy’s NCPDP number", is_short=True),
        Text("agency_name", "Agency", hint="Enter the full name, such as Hartford Police Department."),
        Text("badge_number", "Badge number", is_short=True),
    ),
}
LABELS: Final = {field.name: field.label for fields in _FIELDS_BY_HEADING.values() for field in fields}
DOCUMENTS: Final = {"identity_form": "Notarized identity form", "photo_id": "Photo ID", "other": "Other document"}
DEFICIENCIES: Final = {
    "signature": "A signature or the notary’s seal is missing",
    "completeness": "The document is incomplete",
    "legibility": "The document is not legible",
    "expired": "The document has expired",
    "other": "The document cannot be accepted for another reason",
}
DECIDED: Final = frozenset({"approved", "rejected", "withdrawn", "expired"})
"""The final states of a registration."""


@dataclass(frozen=True, kw_only=True)
class Addresses(Text):
    """One or more email addresses."""

    @override
    def read(self, posted: FormData) -> list[str] | None:
        """Return the addresses. Commas, semicolons or spaces may separate them, and each may have a name."""
        return parse_addresses(posted.get(self.name)) or None


_NO_SUPERVISOR: Final = (
    "No active prescriber account was found for this email address. Please check the address. If your supervisor "
    "registered recently, try again after their account has been approved. A medical resident cannot be a supervisor."
)
SUPERVISORS_FIELD: Final = Addresses(
    "supervisors",
    "Supervisor’s email address",
    hint="Enter the email address of the prescriber you work for. Separate multiple addresses with commas.",
    errors={"supervisor_unknown": _NO_SUPERVISOR, "not_a_supervisor": _NO_SUPERVISOR},
)


async def load_programme(context: RequestContext) -> ListedProgramme:
    """Return the roles, the password rules and the contact."""
    return await context.read_one("programme", ListedProgramme)


def find_role(programme: ListedProgramme, name: str) -> OfferedRole:
    """Return a role. If there is none, the user gets "Page not found"."""
    for role in programme.roles:
        if role.name == name:
            return role
    raise HTTPException(404)


def build_role_fields(role: OfferedRole, current_form: Applicant | None = None) -> list[Group]:
    """Return the form fields for a role.

    ``current_form`` is the form that is being corrected. A correction replaces the whole form, so its filled fields are
    included.
    """
    required = {"first_name", "last_name", *role.fields}
    if "institution_dea_number" in required:  # Only the NPI reliably tells a hospital's residents apart.
        required.add("npi")
    included = {"middle_name", *required}
    if current_form:
        included.update(current_form.model_dump(exclude_none=True))
    if required & {"dea_number", "institution_dea_number"}:  # The role prescribes.
        included |= {"institution_dea_suffix", "specialty"}
    if role.group == "Healthcare Professional":  # EHRs identify their users by NPI.
        included.add("npi")
    groups = []
    for heading, fields in _FIELDS_BY_HEADING.items():
        role_fields = [
            # The prefix puts the value into the message's nested ``applicant`` object.
            replace(
                field,
                name=f"applicant.{field.name}",
                is_optional=field.name not in required,
                errors={"missing": _ask_for_own_value(field), **field.errors},
            )
            for field in fields
            if field.name in included
        ]
        if role_fields:
            groups.append(Group(heading, *role_fields))
    return groups


def _ask_for_own_value(field: Field) -> str:
    """Return the error for an empty field, addressed to the applicant: "Enter your date of birth."."""
    return field.if_missing.replace("Enter the ", "Enter your ", 1).replace("the person has", "you have")


def answers(form: Applicant) -> list[tuple[str, str]]:
    """Return the label and the text of each value on a form."""
    rows = []
    for name, label in LABELS.items():
        value = getattr(form, name)
        if value is not None:
            rows.append((label, wording.format_date(value) if isinstance(value, date) else value))
    return rows


def current_documents(registration: ListedRegistration) -> list[ListedDocument]:
    """Return the documents that no later one has replaced."""
    latest_by_type = {upload.document: upload for upload in registration.documents if upload.document != "other"}
    return [*latest_by_type.values(), *(upload for upload in registration.documents if upload.document == "other")]


def list_shown_documents(registration: ListedRegistration) -> list[ListedDocument]:
    """Return the current documents, and earlier ones that nobody has rejected. One may be the other side of an ID."""
    current = current_documents(registration)
    shown = [upload for upload in registration.documents if upload in current or upload.state != "deficient"]
    return sorted(shown, key=lambda upload: list(DOCUMENTS).index(upload.document))


def list_documents_to_send(registration: ListedRegistration) -> list[str]:
    """Return the types of the required documents that are missing or must be replaced."""
    return [
        requirement.field.removeprefix("documents.")
        for requirement in registration.needs
        if requirement.code in ("document_missing", "document_deficient")
    ]


def needs_notary(registration: ListedRegistration) -> bool:
    """Return whether the applicant must sign an identity form. One that is only illegible can be scanned again."""
    is_only_illegible = any(
        upload.document == "identity_form" and set(upload.lacks) == {"legibility"}
        for upload in current_documents(registration)
    )
    return "identity_form" in list_documents_to_send(registration) and not is_only_illegible


def build_upload_form(context: RequestContext, registration: ListedRegistration, button: str) -> Form | None:
    """Return the form for a document. None if the registration takes no more."""
    # Uploads are possible from the confirmation of the email address (``verified_at``) until the decision.
    is_full = len(registration.documents) >= documents.PER_REGISTRATION_MAX
    if registration.verified_at is None or registration.state in DECIDED or is_full:
        return None
    hint = f"PDF, JPEG or PNG, up to {wording.format_size(documents.BYTES_MAX)}."
    return Form(
        context,
        Choice("document", "Document type", options=DOCUMENTS),
        File(
            "file",
            "File",
            hint=hint,
            bytes_max=documents.BYTES_MAX,
            accept=",".join(documents.EXTENSIONS),
            if_too_large="Upload a screenshot of the photo instead, or rescan the document at 200 dpi.",
        ),
        name="upload",  # The name tells this form apart from others on the same page.
        button=button,
        initial={"document": next(iter(list_documents_to_send(registration)), None)},
    )


async def process_upload(context: RequestContext, form: Form | None, registration: ListedRegistration) -> bool:
    """Send the posted file to the back end, and then add it to the registration. Return whether both succeeded."""
    if form is None or not form.is_valid:
        return False
    content = form.values["file"].content
    if (media_type := documents.detect_media_type(content)) is None:
        form.fail(f"The file must be a PDF, JPEG or PNG. {documents.get_conversion_advice(content)}", "file")
        return False
    try:
        sha256 = await document_transfer.upload(context.site.publisher, content)
    except (PmpError, Refused) as error:
        log.error("document_not_kept", error=error.answer.code if isinstance(error, Refused) else type(error).__name__)
        context.status = 503
        form.fail("We could not save the file because of a system error. Please try again later.", "file")
        return False
    answer = await form.send(
        RegistrationDocumentReceived,
        registration_id=registration.registration_id,
        document_id=context.new_id(),
        media_type=media_type,
        size_bytes=len(content),
        sha256=sha256,
        location=f"portal:{sha256}",
        received_at=context.sent_at,
    )
    return answer is not None


def describe_location(document: ListedDocument) -> str:
    """Tell staff where another system keeps a document. Return an empty string if this portal received it."""
    is_ours = document.location == f"portal:{document.sha256}"
    return "" if is_ours else f"Another system received this document, and keeps it at: {document.location}"


async def find_download_ids(context: RequestContext, uploads: Iterable[ListedDocument]) -> set[str]:
    """Return the IDs of the documents that this portal received, or of which there is a copy."""
    folder = context.site.settings.documents
    return {
        upload.document_id
        for upload in uploads
        if upload.is_stored
        or not describe_location(upload)
        or await asyncio.to_thread(documents.detect_stored_type, folder, upload.sha256) is not None
    }


async def download(context: RequestContext, registration: ListedRegistration) -> Response:
    """Return the document that the URL names. The caller has loaded the registration with this user's permissions."""
    document = next(
        (upload for upload in registration.documents if upload.document_id == context.path["document"]), None
    )
    if document is None:
        raise HTTPException(404)
    content = await document_transfer.download(context, registration.registration_id, document)
    if content is None:
        log.warning("document_not_found")
        context.status = 404
        text = (
            "The document was submitted through another system, or the stored copy is missing or damaged. Please "
            "contact the program office."
        )
        if context.is_staff:
            text = describe_location(document) or (
                "The stored copy is missing or damaged. Please ask your system administrator to restore it from a backup."
            )
        return context.render("message.html", "Document unavailable", paragraphs=[text])
    media_type = documents.detect_media_type(content) or "application/octet-stream"
    name = f"{document.document.replace('_', '-')}.{documents.EXTENSIONS.get(media_type, 'bin')}"
    return Response(content, media_type=media_type, headers={"Content-Disposition": f'attachment; filename="{name}"'})
