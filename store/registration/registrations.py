"""Store registrations (applications for an account), their states, and the decisions about them."""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from types import MappingProxyType
from typing import Literal

from messages.message import normalize_address
from messages.registration import Applicant, RegistrationSubmitted
from messages.values.sentences import format_full_name
from store.contract import Row, Transaction, parse_timestamp
from store.fields import build_from_row, collect_parameters, run_with_attribute_parameters
from store.paging import PageKey, SortColumn, paged

Closed = Literal["approved", "rejected", "withdrawn", "expired"]
_LONGEST_WAITING_FIRST: PageKey = MappingProxyType(
    {"after_since": SortColumn("state_since", starts_after=""), "after_no": SortColumn("no", starts_after=0)}
)


@dataclass(frozen=True, slots=True)
class Registration:
    """One registration."""

    registration_id: str
    email: str
    role: str
    state: str
    state_since: datetime
    revision: int
    """The number of changes so far, for optimistic locking."""
    applicant: Applicant
    password_hash: str
    verification_hash: str
    """The hash of the secret in the link that verifies the email address."""
    verification_ends_at: datetime | None
    """When that link expires."""
    verified_at: datetime | None = None
    authorised_at: datetime | None = None
    """When the program manager authorized it, for roles that require that."""
    authorised_by: str | None = None
    hides_accounts: bool = False
    """Whether the applicant must not learn of other accounts until the address is verified (rule 127)."""

    @property
    def is_closed(self) -> bool:
        """Whether the registration has ended without an account. That is final."""
        return self.state in ("rejected", "withdrawn", "expired")

    @property
    def is_unproven(self) -> bool:
        """Whether the address is still unverified, so the applicant must learn nothing about other people (rule 127)."""
        return self.hides_accounts and self.verified_at is None

    @property
    def name(self) -> str:
        """Return the applicant's name, as emails address them."""
        return format_full_name(self.applicant.first_name, self.applicant.last_name)

    @property
    def verified_name(self) -> str | None:
        """Return the name if the address is verified, else None.

        Before that, an email may reach a stranger, and should not contain text that someone else wrote.
        """
        return self.name if self.verified_at is not None else None


@dataclass(frozen=True, slots=True)
class WaitingRegistration:
    """A registration that waits for the program (rule 11)."""

    registration_id: str
    role: str
    state: str
    since: datetime


async def address_in_use(tx: Transaction, email: str) -> bool:
    """Return whether an address belongs to an open registration or account (rule 2)."""
    return await tx.row("registrations.address_in_use", email_key=normalize_address(email)) is not None


async def insert(
    tx: Transaction,
    message: RegistrationSubmitted,
    *,
    role: str,
    state: str,
    password_hash: str,
    verification_hash: str,
    verification_ends_at: datetime,
    now: datetime,
    seq: int,
) -> None:
    """Store a new registration with the accepted terms (rule 1).

    ``role`` is the role's name as the policy spells it, and ``state`` is the first step that the registration waits for.
    See ``Registration`` for the verification fields and for ``hides_accounts``.
    """
    form = message.applicant
    consent = message.consent  # The applicant's acceptance of the terms of use.
    await run_with_attribute_parameters(
        tx,
        "registrations.insert",
        message,
        form,
        consent,
        email_key=normalize_address(message.email),
        role=role,
        state=state,
        applicant=form.model_dump_json(exclude_none=True),
        supervisors=" ".join(message.supervisors),  # The email addresses of those for whom a delegate wants to act.
        password_hash=password_hash,
        terms_agreed_at=consent.agreed_at,
        verification_hash=verification_hash,
        verification_ends_at=verification_ends_at,
        submitted_at=now,
        seq=seq,
    )
    if message.hides_accounts:
        await tx.run("registrations.hide_accounts", registration_id=message.registration_id)


async def named_supervisors(tx: Transaction, registration_id: str) -> Sequence[str]:
    """Return the addresses of the supervisors on the submitted form."""
    (row,) = await tx.rows("registrations.named_supervisors", registration_id=registration_id)
    return str(row["supervisors"]).split()


async def get(tx: Transaction, registration_id: str) -> Registration | None:
    """Return a registration, or None."""
    row = await tx.row("registrations.one", registration_id=registration_id)
    if row is None:
        return None
    form = Applicant.model_validate_json(row["applicant"])
    return build_from_row(Registration, row, applicant=form, verification_hash=row["verification_hash"] or "")


async def save(tx: Transaction, changed: Registration) -> bool:
    """Store the changes of a registration. Return False if it changed or was decided since it was read."""
    form = changed.applicant
    form_json = form.model_dump_json(exclude_none=True)
    return await run_with_attribute_parameters(tx, "registrations.save", changed, form, applicant=form_json) == 1


async def amend(tx: Transaction, changed: Registration) -> None:
    """Store the role and form of an approved registration. The account's history keeps the earlier values (rule 125)."""
    form = changed.applicant
    await run_with_attribute_parameters(
        tx, "registrations.amend", changed, form, applicant=form.model_dump_json(exclude_none=True)
    )


async def list_deciders(tx: Transaction, registration_id: str) -> set[str]:
    """Return the addresses of those who authorized and decided a registration."""
    rows = await tx.rows("registrations.deciders", registration_id=registration_id)
    return {address for row in rows for address in (row["decided_by"], row["authorised_by"]) if address}


async def decide(
    tx: Transaction, registration: Registration, state: Closed, *, now: datetime, by: str, reason: str | None
) -> bool:
    """Store the decision. Return False if the registration changed or was decided since it was read."""
    values = collect_parameters(
        "registrations.decide", registration, state=state, decided_at=now, decided_by=by, decision_reason=reason
    )
    return await tx.run("registrations.decide", **values) == 1


async def waiting_on_applicants(tx: Transaction, *, before: datetime, page: int = 500) -> AsyncIterator[Sequence[str]]:
    """Yield the IDs of registrations that wait for the applicant or a supervisor since before the given time (rule 12)."""
    async for rows in paged(
        tx,
        "registrations.waiting_on_applicants",
        page=page,
        after=_LONGEST_WAITING_FIRST,
        before=before,
    ):
        yield [row["registration_id"] for row in rows]


async def waiting_on_programme(tx: Transaction, *, page: int = 500) -> AsyncIterator[Sequence[WaitingRegistration]]:
    """Yield the registrations that wait for an administrator or the program manager, oldest first (rule 11)."""
    async for rows in paged(tx, "registrations.waiting_on_programme", page=page, after=_LONGEST_WAITING_FIRST):
        yield [build_from_row(WaitingRegistration, row, since=parse_timestamp(row["state_since"])) for row in rows]


async def pending_on_list(tx: Transaction, agency_key: str, *, page: int = 500) -> AsyncIterator[Sequence[str]]:
    """Yield the IDs of open registrations of people who are or were on an agency's list (rule 8)."""
    after = {"after_no": SortColumn("no", starts_after=0)}
    async for rows in paged(tx, "registrations.pending_on_list", page=page, after=after, agency_key=agency_key):
        yield [row["registration_id"] for row in rows]


async def store_replaced_identity(tx: Transaction, registration: Registration) -> None:
    """Keep the name and birth date that were verified, because the applicant is replacing them (rule 4)."""
    identity = registration.applicant.model_dump_json(include={"first_name", "last_name", "date_of_birth"})
    await tx.run(
        "registrations.store_replaced_identity",
        registration_id=registration.registration_id,
        replaced_identity=identity,
    )


async def get_replaced_identity(tx: Transaction, registration_id: str) -> Applicant | None:
    """Return a form with only the name and birth date that the applicant last replaced after they were verified."""
    row = await tx.row("registrations.replaced_identity", registration_id=registration_id)
    return None if row is None else Applicant.model_validate_json(row["replaced_identity"])


async def add_question(tx: Transaction, registration_id: str, question: str, *, by: str, now: datetime) -> None:
    """Store an administrator's question. The registration waits for the answer (rule 6)."""
    await tx.run(
        "registrations.ask",
        registration_id=registration_id,
        asked_by=by,
        question=question,
        asked_at=now,
    )


async def has_open_question(tx: Transaction, registration_id: str) -> bool:
    """Return whether a question has no answer yet."""
    return await tx.row("registrations.open_question", registration_id=registration_id) is not None


async def answer_questions(tx: Transaction, registration_id: str, text: str | None, *, now: datetime) -> None:
    """Store the applicant's answer to all open questions."""
    await tx.run("registrations.answer", registration_id=registration_id, answer=text, answered_at=now)


async def questions(tx: Transaction, registration_id: str) -> Sequence[Row]:
    """Return a row with ``question``, ``asked_at``, ``answer`` and ``answered_at`` for each question, oldest first."""
    return await tx.rows("registrations.questions", registration_id=registration_id)
