"""The people of the stories. Open their accounts when the story is about something else."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date
from hashlib import sha256
from typing import Any

from handlers.program.roles import standard_roles
from messages.answer import Answer
from messages.approval import ApprovalAdministratorDecided, ApprovalDocumentJudged
from messages.registration import (
    Applicant,
    Consent,
    RegistrationDocumentReceived,
    RegistrationEmailVerified,
    RegistrationSubmitted,
)
from tests.stories.portal import Secret
from tests.stories.system import RunningSystem

ADMINISTRATOR = "administrators@example.org"
DOCUMENTS = ("identity_form", "photo_id")
HOSPITAL = {"institution_dea_number": "AH1112224", "institution_dea_suffix": "R12"}


@dataclass(frozen=True, slots=True)
class Person:
    """A person who registers. ``name`` is also the id of the registration and of the account."""

    name: str
    last_name: str
    role: str
    dea: str = "AB1234563"
    npi: str = "1234567893"
    agency: str = "State Police Example Troop"
    password: str = "Springtime-2026!"
    optional_fields: tuple[str, ...] = ()

    @property
    def email(self) -> str:
        return f"{self.name.lower()}@example.org"

    @property
    def form(self) -> Applicant:
        """Return the form with what the role asks for, and the optional fields (rule 3)."""
        whole: dict[str, Any] = {
            "date_of_birth": date(1980, 1, 31), "phone": "555-0100", "employer_name": "Example Clinic",
            "employer_address": "1 Example Street, Hartford, CT", "agency_name": self.agency, "badge_number": "4711",
            "csp_number": f"CSP.{self.name}", "dea_number": self.dea, "npi": self.npi, "license_number": f"L.{self.name}",
        } | HOSPITAL  # fmt: skip
        asked = standard_roles().named(self.role).fields + self.optional_fields
        return Applicant(
            first_name=self.name, last_name=self.last_name, **{name: whole[name] for name in asked if name in whole}
        )


async def submits(system: RunningSystem, person: Person, *, supervisors: Sequence[str] = ()) -> None:
    """Submit the registration form."""
    await system.portal.does(
        RegistrationSubmitted, registration_id=person.name, email=person.email, password=Secret(person.password),
        role=person.role, applicant=person.form, consent=Consent(terms_version="2026-01", agreed_at=system.clock()),
        supervisors=tuple(supervisors),
    )  # fmt: skip


async def registers(system: RunningSystem, person: Person, *, supervisors: Sequence[str] = ()) -> None:
    """Submit the registration form and open the link in the email."""
    await submits(system, person, supervisors=supervisors)
    registration_id, token = (
        await system.reads_one(person.email, "Confirm your email address to continue your registration")
    ).link
    await system.portal.does(RegistrationEmailVerified, registration_id=registration_id, token=Secret(token))


async def shows(system: RunningSystem, person: Person, document: str, *, version: int = 1) -> None:
    """Upload a document to the portal."""
    name = f"{document}-{version}"
    await system.portal.does(
        RegistrationDocumentReceived, registration_id=person.name, document_id=name, document=document,
        media_type="application/pdf", size_bytes=48_213, sha256=sha256(f"{person.name} {name}".encode()).hexdigest(),
        location=f"registrations/{person.name}/{name}.pdf", received_at=system.clock(),
    )  # fmt: skip


async def is_judged(system: RunningSystem, person: Person, document: str, *lacks: str, version: int = 1) -> None:
    """Check a document as an administrator. It is accepted unless something is missing."""
    await system.portal.does(
        ApprovalDocumentJudged, registration_id=person.name, document_id=f"{document}-{version}",
        administrator=ADMINISTRATOR, verdict="deficient" if lacks else "accepted", deficiencies=tuple(lacks),
    )  # fmt: skip


async def approves(system: RunningSystem, person: Person) -> Answer:
    """Approve the registration as an administrator, and return the answer."""
    return await system.portal.ask(
        ApprovalAdministratorDecided, registration_id=person.name, decision="approve", administrator=ADMINISTRATOR
    )


async def joins(system: RunningSystem, person: Person) -> None:
    """Open an account for the person, and read all emails about it."""
    await registers(system, person)
    if standard_roles().named(person.role).documents:
        for document in DOCUMENTS:
            await shows(system, person, document)
            await is_judged(system, person, document)
    assert (await approves(system, person)).status == "accepted"
    assert "Your registration has been approved" in (await system.reads(person.email))[-1].subject
