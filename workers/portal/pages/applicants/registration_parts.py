"""What the pages of applicants and of administrators share: the questions of the form, and sending and fetching documents."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, replace
from datetime import date
from typing import Final

import structlog
from starlette.exceptions import HTTPException
from starlette.responses import Response

from messages.list import ListedDocument, ListedRegistration
from messages.lists.programme import ListedProgramme, OfferedRole
from messages.registration import Applicant, RegistrationDocumentReceived
from workers.portal import documents, wording
from workers.portal.fields import Choice, Date, Field, File, Group, Text
from workers.portal.form_data import Posted
from workers.portal.forms import Form
from workers.portal.request_context import Visit
from workers.portal.specialties import SPECIALTY
from workers.portal.text_input import parse_addresses

log = structlog.get_logger("pmp.portal")

_IN_USE: Final = {
    "number_in_use": "An account has this number already. If it is yours, sign in. Otherwise, contact us."
}
_QUESTIONS: Final[dict[str, tuple[Field, ...]]] = {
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
        Text("dea_number", "DEA number", hint="Two letters and seven digits.", is_short=True, errors=_IN_USE),
        Text("institution_dea_number", "Institution’s DEA number", hint="Two letters and seven digits.", is_short=True),
        Text(
            "institution_dea_suffix", "DEA suffix", is_short=True, errors=_IN_USE,
            hint="If you use a hospital’s DEA number: the code that the hospital gave you.",
        ),
        Text("npi", "NPI", hint="Your own National Provider Identifier, ten digits.", is_short=True, errors=_IN_USE),
        Text("csp_number", "CSP number", hint="Your state registration for controlled substances.", is_short=True),
        SPECIALTY,
    ),
    "Your work": (
        Text("employer_name", "Employer’s name", autocomplete="organization"),
        Text("employer_address", "Employer’s address"),
        Text("ncpdp", "Pharmacy’s NCPDP number", is_short=True),
        Text("agency_name", "Agency", hint="Its full name, such as Hartford Police Department."),
        Text("badge_number", "Badge number", is_short=True),
    ),
}  # fmt: skip
LABELS: Final = {one.name: one.label for group in _QUESTIONS.values() for one in group}
DOCUMENTS: Final = {"identity_form": "Notarized identity form", "photo_id": "Photo ID", "other": "Other document"}
DEFICIENCIES: Final = {
    "signature": "A signature or the notary’s seal is missing",
    "completeness": "It is not complete",
    "legibility": "It cannot be read",
    "expired": "It has expired",
    "other": "It cannot be accepted for another reason",
}
DECIDED: Final = frozenset({"approved", "rejected", "withdrawn", "expired"})


@dataclass(frozen=True, kw_only=True)
class Addresses(Text):
    """One or more e-mail addresses."""

    def read(self, posted: Posted) -> list[str] | None:
        """Return the addresses. Commas, semicolons or spaces may separate them, and each may have a name."""
        return parse_addresses(posted.get(self.name)) or None


_NO_SUPERVISOR: Final = (
    "No active prescriber’s account has this address. Check it. If your supervisor has only just registered, wait until "
    "the program has approved that account."
)
SUPERVISORS: Final = Addresses(
    "supervisors",
    "Supervisor’s e-mail address",
    hint="The prescriber for whom you will search. Separate several addresses with commas.",
    errors={"supervisor_unknown": _NO_SUPERVISOR, "not_a_supervisor": _NO_SUPERVISOR},
)


async def programme_of(visit: Visit) -> ListedProgramme:
    """Return the roles, the password rules and the contact."""
    return await visit.read_one("programme", ListedProgramme)


def role_named(programme: ListedProgramme, name: str) -> OfferedRole:
    """Return a role. If there is none, the user gets "Page not found"."""
    for role in programme.roles:
        if role.name == name:
            return role
    raise HTTPException(404)


def questions(role: OfferedRole, present: Applicant | None = None) -> list[Group]:
    """Return the questions of a role. A correction replaces the whole form, so it also asks for all that is on it."""
    required = {"first_name", "last_name", *role.fields}
    asked = {"middle_name", *required, *(present.model_dump(exclude_none=True) if present else ())}
    if required & {"dea_number", "institution_dea_number"}:
        asked |= {"institution_dea_suffix", "specialty"}
    if role.group == "Healthcare Professional":  # health record systems name their users by NPI
        asked.add("npi")
    groups = [
        Group(
            legend,
            *(
                replace(one, name=f"applicant.{one.name}", is_optional=one.name not in required)
                for one in fields
                if one.name in asked
            ),
        )
        for legend, fields in _QUESTIONS.items()
    ]
    return [group for group in groups if group.fields]


def answers(form: Applicant) -> list[tuple[str, str]]:
    """Return the label and the text of each value on a form."""
    given = [(label, value) for name, label in LABELS.items() if (value := getattr(form, name)) is not None]
    return [(label, wording.day(value) if isinstance(value, date) else value) for label, value in given]


def current_documents(registration: ListedRegistration) -> list[ListedDocument]:
    """Return the documents that no later one has replaced."""
    last = {one.document: one for one in registration.documents if one.document != "other"}
    return [*last.values(), *(one for one in registration.documents if one.document == "other")]


def upload_form(visit: Visit, registration: ListedRegistration, button: str) -> Form | None:
    """Return the form for a document. None if the registration takes no more."""
    is_full = len(registration.documents) >= documents.PER_REGISTRATION_MAX
    if registration.verified_at is None or registration.state in DECIDED or is_full:
        return None
    hint = f"A PDF, JPEG or PNG of at most {wording.size(documents.BYTES_MAX)}."
    wanted = [one.field.removeprefix("documents.") for one in registration.needs if one.code != "document_not_accepted"]
    return Form(
        visit,
        Choice("document", "Which document is it?", options=DOCUMENTS),
        File(
            "file",
            "File",
            hint=hint,
            bytes_max=documents.BYTES_MAX,
            accept=",".join(documents.EXTENSIONS),
            if_too_large="Take a screenshot of the photo and upload that, or scan the paper again at 200 dpi.",
        ),
        name="upload",
        button=button,
        initial={"document": next((name for name in wanted if name in DOCUMENTS), None)},
    )


async def is_uploaded(visit: Visit, form: Form | None, registration: ListedRegistration) -> bool:
    """Keep the posted file, and then tell the workers of it. Return whether both happened."""
    if form is None or not form.is_valid:
        return False
    content = form.values["file"].content
    if (media_type := documents.media_type_of(content)) is None:
        form.fail(f"The file must be a PDF, a JPEG or a PNG. {documents.advice_on(content)}", "file")
        return False
    try:
        sha256 = await asyncio.to_thread(documents.keep, visit.site.settings.documents, content)
    except OSError as error:
        log.error("document_not_kept", error=type(error).__name__)
        visit.status = 503
        form.fail("We could not save the file. It is not your fault. Try again later.", "file")
        return False
    answer = await form.send(
        RegistrationDocumentReceived,
        registration_id=registration.registration_id,
        document_id=visit.new_id(),
        media_type=media_type,
        size_bytes=len(content),
        sha256=sha256,
        location=f"portal:{sha256}",
        received_at=visit.sent_at,
    )
    return answer is not None


async def download(visit: Visit, registration: ListedRegistration) -> Response:
    """Return a document of a registration that the workers have shown to this user."""
    document = next((one for one in registration.documents if one.document_id == visit.path["document"]), None)
    if document is None:
        raise HTTPException(404)
    content = await asyncio.to_thread(documents.find, visit.site.settings.documents, document.sha256)
    if content is None:
        log.warning("document_not_found")
        visit.status = 404
        text = "It was sent through another system, or our copy is missing or damaged. Contact the program office."
        return visit.render("message.html", "We cannot open this document", paragraphs=[text])
    media_type = documents.media_type_of(content) or "application/octet-stream"
    name = f"{document.document.replace('_', '-')}.{documents.EXTENSIONS.get(media_type, 'bin')}"
    return Response(content, media_type=media_type, headers={"Content-Disposition": f'attachment; filename="{name}"'})
