"""Store what an administrator has approved for an investigator, and which pages of it were collected (rule 97)."""

import json
from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from typing import Any, Final, NamedTuple

from store.contract import Transaction, format_db_timestamp
from store.history import releases
from store.history.fills import Position
from store.history.requests import Request, request_from_row

_PRESCRIBER_KEYS: Final = ("entered", "names")
"""These keys of a subject have their own column."""


class CollectedPage(NamedTuple):
    """A page of an activity report that the investigator has received."""

    report_id: str
    seq: int
    """The message whose reply had the page."""
    ends_at: Position
    """The position of its oldest fill. It is empty if the page has none."""


class Approval(NamedTuple):
    """What an administrator has approved. It is empty for a request without an approval."""

    subject: Mapping[str, Any]
    """The subject, with the numbers that it had at the approval."""
    pages: Sequence[CollectedPage]


async def set_home_ids(tx: Transaction, request_id: str, home_ids: Collection[str]) -> None:
    """Store the patient whom an approval covers, by an ID for each home in the patient's records."""
    await tx.run("approvals.set_subject", request_id=request_id, approved_subject={"home_ids": sorted(home_ids)})


async def load_home_ids(tx: Transaction, request_id: str) -> set[str]:
    """Return the homes of the patient whom an approval covers. There are none if it names nobody."""
    return set((await load(tx, request_id)).subject.get("home_ids", ()))


async def load(tx: Transaction, request_id: str) -> Approval:
    """Return the approval of a stored request."""
    (row,) = await tx.rows("approvals.one", request_id=request_id)
    subject = json.loads(row["approved_subject"] or "{}") | json.loads(row["approved_prescriber"] or "{}")
    return Approval(subject, parse_pages(row["collected_pages"]))


def parse_pages(text: str) -> list[CollectedPage]:
    """Return the pages in the column ``collected_pages``."""
    return [CollectedPage(report_id, seq, tuple(end)) for report_id, seq, end in json.loads(text)]


async def set_decision(tx: Transaction, request_id: str, *, reason: str, seq: int) -> None:
    """Store the administrator's reason for an approval or denial, and the message that had the decision."""
    await tx.run("approvals.set_decision", request_id=request_id, reason=reason, seq=seq)


async def load_decided(
    tx: Transaction, *, case_number: str, account_id: str, before_at: datetime, before_no: int | None, limit: int
) -> list[Request]:
    """Return a page of the decided requests of one case, of one investigator or of all, the latest decision first.

    The page begins after the request with the number ``before_no``, or else with the last decision before ``before_at``.
    """
    position: dict[str, str | int] = {"decided_at": format_db_timestamp(before_at), "no": 0}
    if before_no is not None:
        last_listed = await tx.row("approvals.decided_at", no=before_no)
        if last_listed is None:
            return []
        position = {"decided_at": last_listed["decided_at"], "no": before_no}
    if case_number:
        rows = await tx.rows("approvals.decided_of_case", case_number=case_number, **position, limit=limit)
    elif account_id:
        rows = await tx.rows("approvals.decided_of_investigator", account_id=account_id, **position, limit=limit)
    else:
        rows = await tx.rows("approvals.decided", **position, limit=limit)
    return [request_from_row(row) for row in rows]


async def is_case_reopened(tx: Transaction, request_id: str) -> bool:
    """Return whether the case of an approved request has been closed and opened again since the approval."""
    return await tx.row("approvals.reopened_case", request_id=request_id) is not None


async def count_ended(tx: Transaction, account_id: str) -> int:
    """Return how many of an investigator's cases were closed, and approvals were taken back."""
    (row,) = await tx.rows("approvals.ended_count", account_id=account_id)
    return int(row["ended"])


async def set_subject(tx: Transaction, request_id: str, subject: Mapping[str, Any]) -> None:
    """Store the subject that was approved."""
    common = {key: value for key, value in subject.items() if key not in _PRESCRIBER_KEYS}
    prescriber = {key: value for key, value in subject.items() if key in _PRESCRIBER_KEYS}
    await tx.run("approvals.set_subject", request_id=request_id, approved_subject=common)
    await tx.run("approvals.set_prescriber", request_id=request_id, approved_prescriber=prescriber)


async def set_pages(tx: Transaction, request_id: str, pages: Sequence[CollectedPage]) -> None:
    """Store the pages that have been collected."""
    await tx.run("approvals.set_pages", request_id=request_id, collected_pages=pages)


async def take_back(tx: Transaction, request_id: str, *, reason: str, now: datetime) -> bool:
    """Deny a request that was approved. Return False if it is pending or denied."""
    return await tx.run("approvals.take_back", request_id=request_id, reason=reason, taken_back_at=now) > 0


async def load_page_patients(tx: Transaction, request_id: str, page: CollectedPage) -> list[str]:
    """Return the IDs of the patients who are listed on a page."""
    return await releases.load_reply_patients(tx, request_id, seq=page.seq)
