"""Store complaints about misuse of the program, and every step taken on them (rules 25 and 64).

A complaint comes from a person or is raised by the system. Storing it opens a case.
"""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Literal

from messages.conduct import Finding, What
from store.contract import Conflict, Transaction
from store.fields import build_from_row, collect_parameters, read_one, run_with_attribute_parameters
from store.paging import PageKey, SortColumn, paged

State = Literal["open", "referred", "closed"]
# These are the steps taken on a case: it was referred, a note was added, or its outcome was recorded.
Act = Literal["referred", "noted", "outcome_recorded"]


@dataclass(frozen=True, slots=True)
class Complaint:
    """A complaint before it becomes a case."""

    case_id: str
    what: What
    """The type of misconduct."""
    text: str
    account_id: str | None = None
    """The account that the complaint is about, if known."""
    reporter_name: str | None = None
    reporter_email: str | None = None
    occasion: str | None = None
    """A deduplication key, so that the system does not open a second case for the same event."""
    account_email: str | None = None
    """The address of the person whom the complaint is about, if known."""


@dataclass(frozen=True, slots=True)
class Case:
    """One case."""

    no: int
    """Its row number."""
    case_id: str
    reference: str
    """The case number that people see, such as ``C2026-000042``."""
    what: What
    """The type of misconduct."""
    state: State
    reported_at: datetime
    revision: int = 0
    """The number of steps so far, for optimistic locking."""


@dataclass(frozen=True, slots=True)
class CaseStep:
    """One step of a case. ``agency`` and ``agency_email`` say to whom it was referred."""

    act: Act | Literal["reported"]
    actor: str
    at: datetime
    seq: int
    text: str | None = None
    agency: str | None = None
    agency_email: str | None = None


async def insert(tx: Transaction, report: Complaint, *, year: int, now: datetime, seq: int) -> Case | None:
    """Open a case, with ``year`` in its reference. Return None if this case, or one with the same occasion, exists already."""
    # The statement's other parameters are the complaint's attributes of the same names.
    row = await tx.row("conduct.insert", **collect_parameters("conduct.insert", report, reported_at=now, seq=seq))
    if row is None:
        return None
    case = Case(
        no=row["no"],
        case_id=report.case_id,
        reference=f"C{year}-{row['no']:06d}",
        what=report.what,
        state="open",
        reported_at=now,
    )
    # The reference contains the row number, so it can be stored only now. That is all that "refer_to" does.
    await tx.run("conduct.refer_to", no=case.no, reference=case.reference)
    if report.account_email is not None:
        await tx.run("conduct.name_person", no=case.no, account_email=report.account_email)
    await _insert_step(tx, case, CaseStep("reported", actor=report.reporter_email or "", at=now, seq=seq))
    return case


async def get(tx: Transaction, case_id: str) -> Case | None:
    """Return a case, or None."""
    return await read_one(tx, Case, "conduct.one", case_id=case_id)


async def reported_person(tx: Transaction, case_id: str) -> tuple[str | None, str | None]:
    """Return the account and the address that a case is about. Each is None if it names none, or if there is no such case."""
    row = await tx.row("conduct.account", case_id=case_id)
    return (None, None) if row is None else (row["account_id"], row["account_email"])


async def person_by_reference(tx: Transaction, reference: str) -> tuple[str | None, str | None]:
    """Return the account and the address that the case with this reference is about."""
    row = await tx.row("conduct.account_by_reference", reference=reference)
    return (None, None) if row is None else (row["account_id"], row["account_email"])


async def store_step(tx: Transaction, after: Case, step: CaseStep, *, outcome: Finding | None = None) -> Case:
    """Store a step, together with ``after``, the case as the step leaves it. An outcome closes the case.

    Return the case with its new revision.

    Raises:
        Conflict: Another step was stored since the case was read. Read it again and decide again.
    """
    closed_at = None if outcome is None else step.at
    is_updated = await run_with_attribute_parameters(tx, "conduct.move", after, outcome=outcome, closed_at=closed_at)
    if not is_updated:
        raise Conflict("Another step of this case was stored first.")
    after = replace(after, revision=after.revision + 1)
    await _insert_step(tx, after, step)
    return after


async def open_cases(tx: Transaction, *, page: int = 500) -> AsyncIterator[Sequence[Case]]:
    """Yield the cases without an outcome, oldest first, page by page."""
    after: PageKey = {
        "after_at": SortColumn("reported_at", starts_after=""),
        "after_no": SortColumn("no", starts_after=0),
    }
    async for rows in paged(tx, "conduct.unclosed", page=page, after=after):
        yield [build_from_row(Case, row) for row in rows]


async def closed_between(tx: Transaction, since: datetime, until: datetime) -> list[tuple[str, str]]:
    """Return the reference and the outcome of each case that was closed between two times."""
    rows = await tx.rows("conduct.closed_between", since=since, until=until)
    return [(row["reference"], row["outcome"]) for row in rows]


async def _insert_step(tx: Transaction, case: Case, step: CaseStep) -> None:
    await run_with_attribute_parameters(tx, "conduct.record", step, case, case_no=case.no, acted_at=step.at)
