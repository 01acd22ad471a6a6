"""Store the requests for patient reports, and an encrypted copy of each reply (rules 84, 109, 112 and 114).

A request searches for a patient, and may first be answered with a list of candidates to choose from. Fills are
"released" when a reply contains them. An investigator's request waits for an administrator's approval, and the
investigator then collects the report.
"""

import json
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from typing import Final, NamedTuple

from messages.history import Period
from store.contract import Row, Transaction, format_db_timestamp, parse_timestamp
from store.fields import build_from_row, read_count, read_one, run_with_attribute_parameters
from store.paging import PageKey, SortColumn, paged

_BY_NUMBER: Final[PageKey] = {"after": SortColumn("no", starts_after=0)}


class PatientAccess(NamedTuple):
    """One access to a patient's fills."""

    requester_id: str
    acts_for: str
    """The supervisor's account if the requester is a delegate, and otherwise the requester's own."""
    patient_id: str
    is_required: bool = False
    """As in ``Request``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """One request for a prescription history. Text fields that do not apply are empty."""

    request_id: str
    requester_id: str
    on_behalf_of: str = ""
    """The supervisor's account, if a delegate made the request."""
    audience: str
    """The kind of reader, which decides what the report shows."""
    state: str
    """For example, an investigator's request is ``received`` until it is ``approved`` or ``denied``."""
    criteria: str = ""
    """The patient's details that were searched for, as JSON."""
    animal: str = ""
    """The animal that was searched for, as JSON."""
    subject: str = ""
    """The prescriber or pharmacy whose fills were requested. Such a request has no criteria."""
    identity_document: str = ""
    """The type and the SHA-256 hash of the document that a patient showed (rule 104)."""
    from_on: date
    to_on: date
    case_number: str = ""
    reason: str = ""
    """The reason that was given with the request."""
    persons: str = "[]"
    """The candidates that were offered as a choice, as JSON."""
    patient_ids: tuple[str, ...] = ()
    """The patients whose fills were released."""
    asked_at: datetime
    answered_at: datetime | None = None
    collect_until: date | None = None
    """The last day on which an approved report can be collected."""
    no: int = 0
    """The row number. It is 0 until the request is stored."""
    other_names: str = ""
    """Additional names of the patient that were searched for, as JSON."""
    is_required: bool = False
    """Whether the patient was on the prescriber's own list of due reviews or clinical alerts (rule 105)."""
    decision_reason: str = ""
    """The administrator's reason for the approval or denial."""
    take_back_reason: str = ""
    taken_back_at: datetime | None = None
    """When an administrator took the approval back. The state is then ``denied``."""
    decided_at: datetime | None = None
    """When an administrator approved or denied the request."""
    decided_by: str | None = None

    @property
    def question(self) -> tuple[str, ...]:
        """Return the values that must be equal for a message with the same request ID to count as the same request."""
        return (
            self.requester_id,
            self.on_behalf_of,
            self.audience,
            self.case_number,
            self.criteria,
            self.subject,
            self.animal,
            self.other_names,
        )

    @property
    def looks(self) -> Sequence[PatientAccess]:
        """Return one access for each patient whose fills were released."""
        acts_for = self.on_behalf_of or self.requester_id
        return [
            PatientAccess(self.requester_id, acts_for, patient_id, self.is_required) for patient_id in self.patient_ids
        ]

    @property
    def record(self) -> str:
        """Return whose fills were released, for the audit trail. If none were, return the request ID."""
        return self.subject or " ".join(self.patient_ids) or self.request_id


@dataclass(frozen=True, slots=True)
class ReportCopy:
    """A reply as it was sent, compressed and encrypted with the key ``key_id``."""

    request_id: str
    made_at: datetime
    key_id: str
    content: bytes
    sha256: str


async def insert(tx: Transaction, request: Request, *, seq: int) -> Request | None:
    """Store a request and return it with its row number. Return None if its ID was used before."""
    if not await run_with_attribute_parameters(tx, "history.insert", request, patient_ids=request.patient_ids, seq=seq):
        return None
    if request.other_names:
        await tx.run("history.set_other_names", request_id=request.request_id, other_names=request.other_names)
    if request.is_required:
        await tx.run("history.mark_required", request_id=request.request_id)
    return await get(tx, request.request_id)


async def set_date_of_death(tx: Transaction, request_id: str, died_on: date) -> None:
    """Store the date of death that a medical examiner gave (rule 99)."""
    await tx.run("history.set_date_of_death", request_id=request_id, died_on=died_on)


async def load_date_of_death(tx: Transaction, request_id: str) -> date | None:
    """Return the date of death in a request. Those from before release 0.16.0 have none."""
    row = await tx.row("history.date_of_death", request_id=request_id)
    return date.fromisoformat(row["died_on"]) if row else None


async def get(tx: Transaction, request_id: str) -> Request | None:
    """Return a request, or None. The request stays locked until this transaction ends."""
    row = await tx.row("history.one", request_id=request_id)
    return None if row is None else request_from_row(row)


async def lock_id(tx: Transaction, request_id: str) -> None:
    """Lock an ID until this transaction ends, even if no request has it yet."""
    await tx.row("history.lock_id", request_id=request_id)


async def peek(tx: Transaction, request_id: str) -> Request | None:
    """Return a request without locking it, or None. This also works in a read-only transaction."""
    row = await tx.row("history.peek", request_id=request_id)
    return None if row is None else request_from_row(row)


def request_from_row(row: Row) -> Request:
    """Return the request in a row."""
    return build_from_row(Request, row, patient_ids=tuple(json.loads(row["patient_ids"])))


async def settle(
    tx: Transaction, request_id: str, state: str, *, persons: str = "", patient_ids: Sequence[str] = (), now: datetime
) -> None:
    """Store the outcome of a request: the candidates that were offered (``persons``, as JSON), or the released patients."""
    await tx.run(
        "history.settle",
        request_id=request_id,
        state=state,
        persons=persons,
        patient_ids=patient_ids,
        answered_at=now,
    )


async def decide(
    tx: Transaction,
    request_id: str,
    state: str,
    period: Period,
    *,
    by: str,
    reason: str,
    collect_until: date,
    now: datetime,
) -> None:
    """Store an administrator's decision on an investigator's request, and the period of the report.

    ``state`` is ``approved`` or ``denied``, and ``by`` is the administrator. ``reason`` overwrites the request's stored
    reason, so the caller passes that one again. ``approvals.set_decision`` stores the administrator's reason.
    """
    await tx.run(
        "history.decide",
        request_id=request_id,
        state=state,
        decided_by=by,
        decided_at=now,
        from_on=period.from_on,
        to_on=period.to_on,
        collect_until=collect_until,
        reason=reason,
    )


async def load_page(tx: Transaction, account_id: str, *, before: int, limit: int) -> Sequence[Request]:
    """Return a page of the requests by a user and by that user's delegates, newest first.

    An empty ``account_id`` selects everybody's. ``before`` is the last row number of the previous page.
    """
    query = "history.of_user" if account_id else "history.of_all"
    rows = await tx.rows(query, account_id=account_id, before=before, limit=limit)
    return [request_from_row(row) for row in rows]


async def page_pending(tx: Transaction, *, page: int = 1000) -> AsyncIterator[Sequence[Request]]:
    """Yield the requests that wait for an administrator, oldest first, page by page."""
    async for rows in paged(tx, "history.waiting", page=page, after=_BY_NUMBER):
        yield [request_from_row(row) for row in rows]


async def page_accesses(
    tx: Transaction, *, since: datetime, page: int = 1000
) -> AsyncIterator[Sequence[PatientAccess]]:
    """Yield the accesses to patients' fills since a time, page by page.

    Only the accounts of users who treat patients are included. The requester of a command's access is its operator.
    """
    # Requests are numbered in the order of their arrival, so the pages start at the first number in the period.
    first_request = await tx.row("history.first_since", since=since)
    if first_request is None:
        return
    after = {"after": SortColumn("no", starts_after=first_request["no"] - 1)}
    async for rows in paged(tx, "history.looks", page=page, after=after):
        yield [access for row in rows for access in _read_accesses(row)]


def _read_accesses(row: Row) -> list[PatientAccess]:
    requester_id = row["operator_id"] or row["requester_id"]
    acts_for = row["on_behalf_of"] or row["requester_id"]
    patient_ids = json.loads(row["patient_ids"])
    return [PatientAccess(requester_id, acts_for, patient_id, bool(row["is_required"])) for patient_id in patient_ids]


async def uncollected(tx: Transaction, *, today: date, page: int = 1000) -> AsyncIterator[Sequence[int]]:
    """Yield the row numbers of the approved requests that were not collected in time, page by page."""
    async for rows in paged(tx, "history.uncollected", page=page, after=_BY_NUMBER, today=today):
        yield [row["no"] for row in rows]


async def iter_approved(tx: Transaction, *, page: int = 1000) -> AsyncIterator[Sequence[str]]:
    """Yield the IDs of the approved requests whose reports have not been retrieved, page by page."""
    async for rows in paged(tx, "history.approved", page=page, after=_BY_NUMBER):
        yield [row["request_id"] for row in rows]


async def close_pending(tx: Transaction, request_id: str, *, reason: str, now: datetime) -> None:
    """Deny a request without an administrator, unless one has decided it."""
    await tx.run("history.close_pending", request_id=request_id, reason=reason, decided_at=now)


async def expire_one(tx: Transaction, no: int, *, today: date) -> None:
    """Expire the request with this row number, if it is still approved and its last day has passed."""
    await tx.run("history.expire_one", no=no, today=today)


async def page_requests(
    tx: Transaction, from_at: datetime, to_at: datetime, *, page: int = 500
) -> AsyncIterator[Sequence[Request]]:
    """Yield the requests that were made in a period, oldest first, page by page."""
    after: PageKey = {
        "from_at": SortColumn("asked_at", starts_after=format_db_timestamp(from_at)),
        "after": SortColumn("no", starts_after=0),
    }
    async for rows in paged(tx, "history.page_between", page=page, after=after, to_at=to_at):
        yield [request_from_row(row) for row in rows]


async def count_since(tx: Transaction, since: datetime, *, limit: int) -> int:
    """Return how many requests were made since a time. Counting stops at the limit."""
    return await read_count(tx, "history.count_since", since=since, limit=limit)


async def count_recent_searches(tx: Transaction, requester_id: str, *, now: datetime, minutes: int) -> int:
    """Return how often a user has searched in the last minutes. Required reports do not count."""
    since = now - timedelta(minutes=minutes)
    row = await tx.row("history.searches_since", requester_id=requester_id, since=since)
    return 0 if row is None else int(row["number"])


async def load_recent_search_times(tx: Transaction, requester_id: str, *, since: datetime) -> list[datetime]:
    """Return when a user has searched since a time, oldest first. Required reports do not count."""
    rows = await tx.rows("history.search_times", requester_id=requester_id, since=since)
    return [parse_timestamp(row["asked_at"]) for row in rows]


async def store_copy(tx: Transaction, copy: ReportCopy, *, seq: int) -> None:
    """Store the encrypted copy of a reply."""
    await run_with_attribute_parameters(tx, "history.keep_copy", copy, seq=seq)


async def copies(tx: Transaction, request_id: str) -> Sequence[ReportCopy]:
    """Return the copies of the replies to a request, oldest first."""
    return [build_from_row(ReportCopy, row) for row in await tx.rows("history.copies", request_id=request_id)]


async def load_copies_by_seq(tx: Transaction, request_id: str) -> dict[int, ReportCopy]:
    """Return the copies of the replies to a request, oldest first, each under the sequence number of its message."""
    rows = await tx.rows("history.copies", request_id=request_id)
    return {row["seq"]: build_from_row(ReportCopy, row) for row in rows}


async def load_message_copy(tx: Transaction, seq: int) -> ReportCopy | None:
    """Return the copy of the reply to a message, or None."""
    return await read_one(tx, ReportCopy, "history.copy_of_message", seq=seq)
