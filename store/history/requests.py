"""Store who asked for whose prescription history, and each answer as it was (rules 84, 109, 112 and 114)."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from typing import NamedTuple

from messages.history import Period
from store.contract import Row, Transaction, as_text
from store.fields import count_with, read, read_one, run_with
from store.paging import Key, paged


class Look(NamedTuple):
    """A user got a patient's fills, for the supervisor ``acts_for`` or for themselves."""

    requester_id: str
    acts_for: str
    patient_id: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """One request for a history. ``criteria``, ``animal`` and ``persons`` are JSON. Texts that do not apply are empty.

    ``subject`` is the prescriber or pharmacy whose fills were asked for. Then there are no criteria.
    ``identity_document`` has the kind and the SHA-256 of the document that a patient showed (rule 104).
    """

    request_id: str
    requester_id: str
    on_behalf_of: str = ""
    audience: str
    state: str
    criteria: str = ""
    animal: str = ""
    subject: str = ""
    identity_document: str = ""
    from_on: date
    to_on: date
    case_number: str = ""
    reason: str = ""
    persons: str = "[]"
    patient_ids: tuple[str, ...] = ()
    asked_at: datetime
    answered_at: datetime | None = None
    collect_until: date | None = None
    no: int = 0
    other_names: str = ""
    """Further names of the patient that were searched for, as JSON."""

    @property
    def question(self) -> tuple[str, ...]:
        """Return what makes this request another one than others with the same id."""
        return (
            self.requester_id, self.on_behalf_of, self.audience, self.case_number, self.criteria, self.subject, self.animal,
            self.other_names,
        )  # fmt: skip

    @property
    def looks(self) -> Sequence[Look]:
        """Return one look for each patient whose fills were released."""
        return [Look(self.requester_id, self.on_behalf_of or self.requester_id, one) for one in self.patient_ids]

    @property
    def record(self) -> str:
        """Return whose fills were released, for the audit trail. Without a release it is the request."""
        return self.subject or " ".join(self.patient_ids) or self.request_id


@dataclass(frozen=True, slots=True)
class Copy:
    """An answer as it was sent, packed and encrypted with the key ``key_id``."""

    request_id: str
    made_at: datetime
    key_id: str
    content: bytes
    sha256: str


async def insert(tx: Transaction, request: Request, *, seq: int) -> Request | None:
    """Store a request and return it with its number. Return None if its id was used before."""
    if not await run_with(tx, "history.insert", request, patient_ids=json.dumps(request.patient_ids), seq=seq):
        return None
    if request.other_names:
        await tx.run("history.set_other_names", request_id=request.request_id, other_names=request.other_names)
    return await get(tx, request.request_id)


async def get(tx: Transaction, request_id: str) -> Request | None:
    """Return a request, or None. Other transactions cannot use it until this one ends."""
    row = await tx.row("history.one", request_id=request_id)
    return None if row is None else request_from_row(row)


def request_from_row(row: Row) -> Request:
    """Return the request in a row."""
    return read(Request, row, patient_ids=tuple(json.loads(row["patient_ids"])))


async def settle(
    tx: Transaction, request_id: str, state: str, *, persons: str = "", patient_ids: Sequence[str] = (), now: datetime
) -> None:
    """Store the outcome of a request: the list that was shown, or whose fills were released."""
    await tx.run(
        "history.settle", request_id=request_id, state=state, persons=persons, patient_ids=json.dumps(patient_ids),
        answered_at=as_text(now),
    )  # fmt: skip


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
    """Store an administrator's decision on an investigator's request, and the period of the report."""
    more = {"state": state, "decided_by": by, "decided_at": now, "reason": reason, "collect_until": collect_until}
    await run_with(tx, "history.decide", period, request_id=request_id, **more)


async def listed(tx: Transaction, account_id: str, *, before: int, most: int) -> Sequence[Request]:
    """Return the requests by a user and by delegates for this user, newest first. An empty account selects all."""
    query = "history.of_user" if account_id else "history.of_all"
    rows = await tx.rows(query, account_id=account_id, before=before, most=most)
    return [request_from_row(row) for row in rows]


async def waiting(tx: Transaction, *, page: int = 1000) -> AsyncIterator[Sequence[Request]]:
    """Yield the requests that wait for an administrator, oldest first, page by page."""
    async for rows in paged(tx, "history.waiting", page=page, after={"after": ("no", 0)}):
        yield [request_from_row(row) for row in rows]


async def looks(tx: Transaction, *, since: datetime, page: int = 1000) -> AsyncIterator[Sequence[Look]]:
    """Yield who got which patients' fills since a moment, page by page. Only those who treat patients are here."""
    first = await tx.row("history.first_since", since=as_text(since))
    if first is None:
        return
    async for rows in paged(tx, "history.looks", page=page, after={"after": ("no", first["no"] - 1)}):
        yield [
            Look(row["requester_id"], row["on_behalf_of"] or row["requester_id"], patient_id)
            for row in rows
            for patient_id in json.loads(row["patient_ids"])
        ]


async def uncollected(tx: Transaction, *, today: date, page: int = 1000) -> AsyncIterator[Sequence[int]]:
    """Yield the numbers of approved requests whose last day has passed, page by page."""
    async for rows in paged(tx, "history.uncollected", page=page, after={"after": ("no", 0)}, today=today.isoformat()):
        yield [row["no"] for row in rows]


async def expire_one(tx: Transaction, no: int, *, today: date) -> None:
    """End a request if it is still approved and its last day has passed."""
    await tx.run("history.expire_one", no=no, today=today.isoformat())


async def pages_between(
    tx: Transaction, from_at: datetime, to_at: datetime, *, page: int = 500
) -> AsyncIterator[Sequence[Request]]:
    """Yield the requests that were made between two moments, oldest first, page by page."""
    after: Key = {"from_at": ("asked_at", as_text(from_at)), "after": ("no", 0)}
    async for rows in paged(tx, "history.page_between", page=page, after=after, to_at=as_text(to_at)):
        yield [request_from_row(row) for row in rows]


async def count_since(tx: Transaction, since: datetime, *, limit: int) -> int:
    """Return how many requests were made since a moment. Counting stops at the limit."""
    return await count_with(tx, "history.count_since", since=since, most=limit)


async def searches_since(tx: Transaction, requester_id: str, *, now: datetime, minutes: int) -> int:
    """Return how often a user has searched in the last minutes."""
    since = as_text(now - timedelta(minutes=minutes))
    row = await tx.row("history.searches_since", requester_id=requester_id, since=since)
    return 0 if row is None else int(row["number"])


async def keep_copy(tx: Transaction, copy: Copy, *, seq: int) -> None:
    """Store an answer as it was sent."""
    await run_with(tx, "history.keep_copy", copy, seq=seq)


async def copies(tx: Transaction, request_id: str) -> Sequence[Copy]:
    """Return the answers to a request, oldest first."""
    return [read(Copy, row) for row in await tx.rows("history.copies", request_id=request_id)]


async def copy_of_message(tx: Transaction, seq: int) -> Copy | None:
    """Return the answer to a message, or None."""
    return await read_one(tx, Copy, "history.copy_of_message", seq=seq)
