"""Lists of pharmacies and their senders: submissions, records to correct, and days without a report (rules 42, 47)."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any

from handlers.context import AnyContext
from handlers.dispensing.deadlines import overdue_of
from handlers.dispensing.reports import faults_of_record, part_of_result
from handlers.lists import owners
from handlers.lists.reading import computed, newest_first, oldest_first, shown
from messages.list import MissingDays, OpenError, Submission
from messages.lists.pharmacies import OwnPharmacy
from store.contract import Row
from store.dispensing import dispensers
from store.dispensing import submissions as stored


@newest_first(
    owners.uploader,
    page=10,
    other_queries={"pharmacy": "lists.submissions_of_pharmacy", "contact": "lists.submissions_of_contact"},
)
async def submissions(context: AnyContext, rows: Sequence[Row]) -> Sequence[Submission]:
    """One's own files and lists of records, with their reports."""
    found = []
    for row, numbers in await _with_own_numbers(context, rows):
        report, waiting = json.loads(row["report"]), row["open_errors"]
        if numbers is not None:
            report, waiting = part_of_result(report, numbers), await stored.count_open(context.tx, row["seq"], numbers)
        found.append(shown(Submission, row, report=report, open_errors=waiting))
    return found


async def _with_own_numbers(context: AnyContext, rows: Sequence[Row]) -> Sequence[tuple[Row, set[str] | None]]:
    """Return each submission with the reader's pharmacies in it, or with None if all of it is the reader's."""
    keys = await owners.reporter(context)
    senders = {key for key in keys if isinstance(key, str)}
    own = [key.key for key in keys if not isinstance(key, str)]
    return [
        (row, None)
        if row["is_alone"] or (row["sender"] in senders and not row["contact"])
        else (row, await stored.numbers_in(context.tx, row["mark"], own))
        for row in rows
    ]


@newest_first(owners.reporter, page=50, other_queries={"pharmacy": "lists.open_errors_of_pharmacy"})
async def open_errors(context: AnyContext, rows: Sequence[Row]) -> Sequence[OpenError]:
    """One's own records that are not stored yet, and what is wrong with them."""
    reports = await stored.reports_on(context.tx, {row["seq"] for row in rows})
    return [
        shown(OpenError, row, checks=row["checks"].split(), faults=_faults(reports[row["seq"]], row)) for row in rows
    ]


def _faults(report: Mapping[str, Any], row: Row) -> Sequence[Mapping[str, Any]]:
    return faults_of_record(report, row["dispenser"], row["prescription_number"], row["filled_on"])


@oldest_first(owners.reporter, page=50, other_queries={"pharmacy": "lists.missing_days_of_pharmacy"})
async def missing_days(context: AnyContext, rows: Sequence[Row]) -> Sequence[MissingDays]:
    """One's own pharmacies without a report for some days."""
    behind = await dispensers.with_periods(context.tx, rows)
    overdue = (overdue_of(one, context.today, context.policy) for one in behind)
    return [
        MissingDays(dispenser=one.dispenser, name=one.name, missing_from=one.missing_from, due_on=one.due_on)
        for one in overdue
        if one is not None
    ]


@computed(owners.contact)
async def pharmacies(context: AnyContext, _: Sequence[Row]) -> Sequence[OwnPharmacy]:
    """One's own pharmacies, and whether the sender may report for them."""
    (address,) = await owners.contact(context)
    return [
        OwnPharmacy(
            dispenser=one.dispenser,
            name=one.name,
            allows_sender=context.envelope.sender in one.submitters,
        )
        for one in await dispensers.of_contact(context.tx, address)
    ]
