"""Lists of pharmacies and their senders: submissions, records to correct, and days without a report (rules 42, 47)."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import Any

from handlers.context import AnyContext
from handlers.dispensing.deadlines import check_overdue, compute_next_deadline, find_unprocessed_day, next_report
from handlers.dispensing.reports import list_record_errors, restrict_result
from handlers.lists import owners
from handlers.lists.reading import computed, newest_first, oldest_first, shown
from messages.list import ListRequested, MissingDays, OpenError, Submission
from messages.lists.pharmacies import ListedDrug, OwnFill, OwnPharmacy
from messages.message import normalise_address
from store.contract import Row
from store.dispensing import dispensers, reporting_gaps
from store.dispensing import submissions as stored
from store.dispensing.drugs import by_ndc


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
            report, waiting = restrict_result(report, numbers), await stored.count_open(context.tx, row["seq"], numbers)
        fill, days = await _fill(context, row, report), await _zero_days(context, row, report)
        entered_by = row["contact"] or None
        found.append(
            shown(Submission, row, report=report, open_errors=waiting, fill=fill, zero_days=days, entered_by=entered_by)
        )
    return found


async def _fill(context: AnyContext, row: Row, report: Mapping[str, Any]) -> OwnFill | None:
    """Return the record of a submission from a form. A correction has two, if it voids one."""
    if not (row["contact"] and row["is_alone"] and [block["total"] for block in report["pharmacies"]] in ([1], [2])):
        return None
    fill = await context.tx.row("lists.fill_of_submission", seq=row["seq"])
    return None if fill is None else shown(OwnFill, fill, is_active=fill["state"] == "active")


async def _zero_days(context: AnyContext, row: Row, report: Mapping[str, Any]) -> Sequence[tuple[str, str]] | None:
    if report["verdict"] != "zero_report" or not isinstance(context.message, ListRequested):
        return None
    periods = await context.tx.rows("lists.zero_days_of_submission", seq=row["seq"])
    return [(period["period_from"], period["period_to"]) for period in periods] or None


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
    """One's own records and failed files that are not stored yet, and what is wrong with them."""
    reports = await stored.reports_on(context.tx, {row["seq"] for row in rows})
    return [await _describe_error(context, row, reports[row["seq"]]) for row in rows]


async def _describe_error(context: AnyContext, row: Row, report: Mapping[str, Any]) -> OpenError:
    is_for_person = isinstance(context.message, ListRequested)
    return shown(
        OpenError,
        row,
        checks=row["checks"].split(),
        faults=_faults(report, row),
        error_id=row["mark"] if is_for_person else None,
        stored_fills=await _list_stored_fills(context, row) if is_for_person and context.message.only else None,
    )


async def _list_stored_fills(context: AnyContext, error: Row) -> list[OwnFill]:
    """Return the active records that a rejected record may have been meant to revise, if the pharmacy is the reader's."""
    (address,) = await owners.contact(context)
    dispenser = await dispensers.get(context.tx, error["dispenser"])
    if dispenser is None or address not in map(normalise_address, dispenser.contacts):
        return []
    rows = await context.tx.rows(
        "dismissed_errors.stored_fills",
        dispenser=error["dispenser"],
        prescription_number=error["prescription_number"],
        filled_on=error["filled_on"],
        fill_number=error["fill_number"],
        partial_fill=error["partial_fill"],
    )
    return [shown(OwnFill, row, is_active=True) for row in rows]


def _faults(report: Mapping[str, Any], row: Row) -> Sequence[Mapping[str, Any]]:
    if row["problem"] == "failed_file":
        return [fault for fault in report["faults"] if fault["severity"] != "warning"]
    return list_record_errors(report, row["dispenser"], row["prescription_number"], row["filled_on"])


@oldest_first(owners.reporter, page=50, other_queries={"pharmacy": "lists.missing_days_of_pharmacy"})
async def missing_days(context: AnyContext, rows: Sequence[Row]) -> Sequence[MissingDays]:
    """One's own pharmacies without a report for some days."""
    processed_before = await find_unprocessed_day(context.tx, context.today, context.policy)
    items = []
    for dispenser in await dispensers.with_periods(context.tx, rows):
        key = dispenser.dispenser
        for gap in await reporting_gaps.load_for_dispenser(context.tx, key):
            due_on = compute_next_deadline(dispenser.kind, gap.missing_from - timedelta(days=1), context.policy)
            items.append(
                MissingDays(
                    dispenser=key,
                    name=dispenser.name,
                    missing_from=gap.missing_from,
                    missing_to=gap.missing_to,
                    due_on=due_on,
                )
            )
        if overdue := check_overdue(dispenser, context.today, context.policy, processed_before=processed_before):
            items.append(
                MissingDays(
                    dispenser=key, name=dispenser.name, missing_from=overdue.missing_from, due_on=overdue.due_on
                )
            )
    return items


@computed(owners.contact)
async def pharmacies(context: AnyContext, _: Sequence[Row]) -> Sequence[OwnPharmacy]:
    """One's own pharmacies, their next deadline, and whether the sender may report for them."""
    (address,) = await owners.contact(context)
    own, policy = await dispensers.of_contact(context.tx, address), context.policy
    rows = [row for known in own for row in await context.tx.rows("lists_dispensers.one", number=known.numbers[0])]
    listed = []
    for known, row, duty in zip(own, rows, await dispensers.with_periods(context.tx, rows), strict=True):
        owed = next_report(duty, context.today, policy)
        listed.append(
            OwnPharmacy(
                dispenser=known.dispenser,
                name=known.name,
                allows_sender=context.envelope.sender in known.submitters,
                report_days=policy.veterinarian_report_days if known.kind == "veterinarian" else None,
                reported_to=duty.covered_to if row["last_report_on"] else None,
                due_on=owed[1] if owed else None,
            )
        )
    return listed


@computed(owners.contact)
async def drugs(context: AnyContext, _: Sequence[Row]) -> Sequence[ListedDrug]:
    """One monitored drug; `only` takes its NDC, without hyphens."""
    found = await by_ndc(context.tx, [context.message.only or ""]) or {}
    return [ListedDrug(ndc=ndc, name=drug.name) for ndc, drug in found.items()]
