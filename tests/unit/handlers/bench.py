"""Run messages and sweeps through the production path on a real store, and render the emails that they queue."""

import json
from dataclasses import dataclass, field, replace
from datetime import UTC, date, datetime
from pathlib import Path
from typing import Any

from handlers.context import ProgramSettings
from handlers.outcomes import Done, Outcome
from handlers.program.policy import Policy
from handlers.secrets.links import decrypt_links
from handlers.sweeps import CleanupSweep, Sweep, sweeps
from messages.approval import (
    ApprovalAdminAuthorised,
    ApprovalAdministratorDecided,
    ApprovalAgencyListReceived,
    ApprovalDocumentJudged,
    ApprovalSupervisorDecided,
    Deficiency,
    ListedPerson,
)
from messages.codec import encode
from messages.envelope import Envelope
from messages.message import Message
from messages.registration import (
    Applicant,
    Consent,
    DocumentName,
    RegistrationDocumentReceived,
    RegistrationEmailVerified,
    RegistrationSubmitted,
)
from notifier.render import Mail, Notice, Renderer
from store.engines.sqlite import SqliteStore
from store.messaging.outbox import OutgoingMessage
from store.operations import audit
from tests.helpers.contexts import quick_vault
from tests.helpers.databases import sqlite_with_tables
from tests.helpers.people import example_renderer, own_numbers
from tests.helpers.production_path import handle_message, run_sweep

NOW = datetime(2026, 6, 15, 15, 0, tzinfo=UTC)
PASSWORD = "Right-Horse"
DOCUMENTS: tuple[DocumentName, ...] = ("identity_form", "photo_id")
FORM = Applicant(
    first_name="Robin", last_name="Example", date_of_birth=date(1980, 1, 31), phone="860-555-0123",
    employer_name="Example Practice", employer_address="1 Example Street, Hartford, CT", agency_name="Example Police",
    badge_number="4711", csp_number="CSP.0012345", dea_number="AB1234563", npi="1234567893", license_number="PCT.0012345",
    institution_dea_number="AB1234563",
)  # fmt: skip
"""A form on which no role finds a field missing."""
OPTIONAL = frozenset(Applicant.model_fields) - {"first_name", "last_name"}


def example_programme(**numbers: Any) -> ProgramSettings:
    """Return a programme with its own key and a fast password hash. A password alone is enough to sign in."""
    return ProgramSettings(
        Policy(**{"second_factor_required": False} | numbers),
        quick_vault(),
        ("a@example.org", "b@example.org"),
        {"gateway": "files@example.org"},
        report_keys={"r1": bytes(32)},
    )


@dataclass
class HandlerBench:
    """A store, a programme and a clock in the test's hands. ``mails`` and ``events`` are what the last step staged."""

    store: SqliteStore
    programme: ProgramSettings
    now: datetime = NOW
    mails: list[OutgoingMessage] = field(default_factory=list)
    events: list[OutgoingMessage] = field(default_factory=list)
    written: list[Mail] = field(default_factory=list)
    """Every email rendered so far."""
    links: dict[str, str] = field(default_factory=dict)
    """The secret of the last link that an email held, by the link's path."""
    seq: int = 0
    _secrets: dict[str, str] = field(default_factory=dict)
    """What was sealed, by its box."""
    _renderer: Renderer = field(default_factory=example_renderer)

    def seal(self, secret: str, message_id: str = "") -> str:
        """Seal a secret. ``send`` seals it again for its own message, unless a message id is given."""
        box = self._sealed(secret, Envelope(message_id, "", "portal", b""))
        if not message_id:
            self._secrets[box] = secret
        return box

    def _sealed(self, secret: str, envelope: Envelope, sealed_at: datetime | None = None) -> str:
        return self.programme.vault.sealing_key.seal(
            secret, sender=envelope.sender, kind=envelope.kind, message_id=envelope.message_id,
            sealed_at=sealed_at or self.now,
        )  # fmt: skip

    @property
    def next_id(self) -> str:
        """Return the id of the next message."""
        return f"m{self.seq + 1}"

    async def send(
        self, message: Message, *, sender: str = "portal", file_name: str = "", sealed_at: datetime | None = None
    ) -> Outcome:
        """Send a message through its handler, and return the outcome."""
        envelope = Envelope(self.next_id, message.kind, sender, b"", file_name=file_name)
        boxes = {name: secret for name, box in message if (secret := self._secrets.get(str(box))) is not None}
        boxes = {name: self._sealed(secret, envelope, sealed_at) for name, secret in boxes.items()}
        message = message.model_copy(update=boxes)
        body, content_type = encode(message)
        envelope = replace(envelope, body=body, content_type=content_type)
        self.seq += 1
        self.mails, self.events = [], []
        outcome, outgoing = await handle_message(self.store, self.programme, envelope, self.now)
        self._note(outgoing)
        return outcome

    async def sweep(self, on: date, name: str = "password_expiry") -> list[OutgoingMessage]:
        """Run a sweep for a date, or now if it runs every few minutes. Return its new emails and events."""
        sweep = sweeps()[name]
        assert not isinstance(sweep, CleanupSweep)
        as_of = self.programme.policy.day_begins(on) if isinstance(sweep, Sweep) else self.now
        new = await run_sweep(self.store, self.programme, sweep, as_of=as_of, now=self.now)
        self._note(new)
        return new

    def _note(self, staged: list[OutgoingMessage]) -> None:
        self.mails = [one for one in staged if one.channel == "mail"]
        self.events = [one for one in staged if one.channel == "event"]
        for one in self.mails:
            assert one.key is not None
            facts = decrypt_links(json.loads(json.dumps(dict(one.facts))), self.programme.vault)
            self.links |= {
                path: secret for path, _, secret in (str(value).partition("#") for value in facts.values()) if secret
            }
            self.written.append(self._renderer.render(Notice(one.name, one.destination, one.key, facts, self.now)))

    @property
    def digest(self) -> dict[str, list[str]]:
        """Return the rows of the last digest, by section."""
        sections = json.loads(json.dumps(self.mails[0].facts))["sections"]
        return {section["title"]: section["rows"] for section in sections}

    async def audit_checkpoint(self) -> list[str]:
        """Return the rows of the section that ends each digest once a message has been audited."""
        return [audit.format_heads(await self.store.read(audit.heads))]

    @property
    def sent(self) -> list[tuple[str, str]]:
        """Return the notice and recipient of each email of the last step."""
        return [(one.name, one.destination) for one in self.mails]

    async def count(self, table: str) -> int:
        """Return the number of rows in a table."""
        connection = await self.store._writer.execute(f"SELECT count(*) FROM {table}")
        rows = await connection.fetchall()
        return int(next(iter(rows))[0])

    async def change(self, statement: str) -> None:
        """Change the store directly, if no message can do it."""
        await self.store._writer.execute(statement)

    def registration(
        self,
        name: str = "REG-1",
        *,
        email: str = "robin@example.org",
        role: str = "Pharmacist",
        supervisors: tuple[str, ...] = (),
        **form: Any,
    ) -> RegistrationSubmitted:
        """Return a registration that is accepted. ``form`` changes its fields."""
        known = self.programme.roles.find(role)
        others = OPTIONAL - set(known.fields) if known is not None else OPTIONAL
        numbers = {} if name == "REG-1" else own_numbers(name)
        return RegistrationSubmitted(
            registration_id=name,
            email=email,
            password=self.seal(PASSWORD),
            role=role,
            applicant=FORM.model_copy(update={**numbers, **dict.fromkeys(others), **form}),
            consent=Consent(terms_version="2026-01", agreed_at=self.now),
            supervisors=supervisors,
        )

    async def register(self, name: str = "REG-1", **given: Any) -> None:
        """Store an open registration. Its address is not verified."""
        assert isinstance(await self.send(self.registration(name, **given)), Done)

    def email_verified(self, name: str = "REG-1", *, secret: str | None = None) -> RegistrationEmailVerified:
        """Return the message of someone who opens the last link, or uses another secret."""
        return RegistrationEmailVerified(registration_id=name, token=self.seal(secret or self.links[f"/verify/{name}"]))

    async def complete(self, name: str = "REG-1") -> None:
        """Verify the address, and accept both identity documents."""
        assert isinstance(await self.send(self.email_verified(name)), Done)
        for document in DOCUMENTS:
            assert isinstance(await self.send(document_received(name, document)), Done)
            assert isinstance(await self.send(document_judged(name, document)), Done)

    async def open_account(
        self, name: str = "REG-1", *, email: str = "robin@example.org", role: str = "Pharmacist", **given: Any
    ) -> None:
        """Open an account. Its password is set today, and the supervisors of a delegate approve."""
        await self.register(name, email=email, role=role, **given)
        await self.complete(name)
        for supervisor in given.get("supervisors", ()):
            approval = ApprovalSupervisorDecided(registration_id=name, supervisor=supervisor, decision="approve")
            assert isinstance(await self.send(approval), Done)
        if self.programme.roles.named(role).agency_list:
            assert isinstance(await self.send(agency_list(email, sent_on=self.today)), Done)
        if self.programme.roles.named(role).authorised:
            manager = ApprovalAdminAuthorised(registration_id=name, programme_manager="a@example.org")
            assert isinstance(await self.send(manager), Done)
        assert isinstance(await self.send(decision(name)), Done)

    @property
    def today(self) -> date:
        """Return the calendar day in the programme's time zone."""
        return self.programme.policy.local_date(self.now)


Bench = HandlerBench
"""Only for the benchmarks, which also import this module from earlier releases, where the class has this name."""


def decision(name: str = "REG-1", *, administrator: str = "a@example.org") -> ApprovalAdministratorDecided:
    """Return a message with which an administrator approves a registration."""
    return ApprovalAdministratorDecided(registration_id=name, decision="approve", administrator=administrator)


def document_received(
    name: str, document: DocumentName, document_id: str | None = None
) -> RegistrationDocumentReceived:
    """Return a message about a new document. By default its id is its type."""
    return RegistrationDocumentReceived(
        registration_id=name, document_id=document_id or document, document=document, media_type="application/pdf",
        size_bytes=48_213, sha256="ab" * 32, location=f"documents/{name}/{document}.pdf", received_at=NOW,
    )  # fmt: skip


def document_judged(
    name: str, document_id: str, *deficiencies: Deficiency, administrator: str = "a@example.org"
) -> ApprovalDocumentJudged:
    """Return a message that accepts a document, or names its deficiencies."""
    return ApprovalDocumentJudged(
        registration_id=name, document_id=document_id, administrator=administrator,
        verdict="deficient" if deficiencies else "accepted", deficiencies=deficiencies,
    )  # fmt: skip


def agency_list(*emails: str, agency: str = "Example Police", sent_on: date) -> ApprovalAgencyListReceived:
    """Return the list of an agency with these people."""
    persons = tuple(ListedPerson(name="Somebody", email=email) for email in emails)
    return ApprovalAgencyListReceived(
        agency=agency, official_name="Chris Chief", official_title="Chief of Police", sent_on=sent_on, persons=persons,
        administrator="a@example.org",
    )  # fmt: skip


async def open_bench(path: Path, **numbers: Any) -> HandlerBench:
    """Return a bench with an empty store."""
    return HandlerBench(await sqlite_with_tables(path), example_programme(**numbers))
