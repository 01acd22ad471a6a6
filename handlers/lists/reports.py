"""Define the lists for pharmacies and their senders: submissions, records to correct, and unreported days (rules 42, 47).

In a submission's row, ``seq`` is its message number, ``mark`` is its own number, ``contact`` is the address of the
person who entered it in the portal, if any, and ``is_alone`` says that it contains only the reader's pharmacy.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from datetime import date
from typing import Any

from handlers.context import AnyContext
from handlers.dispensing.coverage import find_last_day_before, find_missing_periods
from handlers.dispensing.deadlines import (
    find_deadline,
    find_next_due_submission,
    find_overdue_periods,
    find_unprocessed_day,
    load_postponed_periods,
)
from handlers.dispensing.failed_files import NAMED_RECORDS_MAX
from handlers.dispensing.reports import list_record_errors, restrict_result
from handlers.dispensing.zero_days import describe_zero_days
from handlers.lists import owners
from handlers.lists.reading import computed_list, newest_first, oldest_first, row_to_model
from handlers.secrets.held_messages import list_owner_keys, load_held_submissions
from messages.list import ListRequested, MissingDays, MissingRecord, OpenError, Submission
from messages.lists.pharmacies import ListedDrug, OwnFill, OwnPharmacy
from messages.message import normalize_address
from store.contract import Row
from store.dispensing import dispensers, failed_files
from store.dispensing import submissions as stored
from store.dispensing.drugs import load_by_ndc
from store.messaging import held_messages

_HELD_SUBMISSIONS_MAX = 20


@newest_first(
    owners.uploader,
    page=10,
    other_queries={"pharmacy": "lists.submissions_of_pharmacy", "contact": "lists.submissions_of_contact"},
)
async def submissions(context: AnyContext, rows: Sequence[Row]) -> Sequence[Submission]:
    """Your submissions and their file status reports."""
    items = []
    for row, visible_numbers in await _pair_with_visible_pharmacies(context, rows):
        report = json.loads(row["report"])
        open_error_count = row["open_errors"]
        if visible_numbers is not None:  # hide the other pharmacies in the same file
            report = restrict_result(report, visible_numbers)
            open_error_count = await stored.count_open(context.tx, row["seq"], visible_numbers)
        item = row_to_model(
            Submission,
            row,
            report=report,
            open_errors=open_error_count,
            fill=await _load_entered_fill(context, row, report),
            zero_days=await _load_zero_report_periods(context, row, report),
            entered_by=row["contact"] or None,
        )
        items.append(item)
    return items


async def _load_entered_fill(context: AnyContext, row: Row, report: Mapping[str, Any]) -> OwnFill | None:
    """Return the record that a person entered in the portal's form. A correction has two records if it voids the old one."""
    if not (row["contact"] and row["is_alone"]):
        return None
    record_counts = [pharmacy["total"] for pharmacy in report["pharmacies"]]
    if record_counts not in ([1], [2]):
        return None
    fill = await context.tx.row("lists.fill_of_submission", seq=row["seq"])
    return None if fill is None else row_to_model(OwnFill, fill, is_active=fill["state"] == "active")


async def _load_zero_report_periods(
    context: AnyContext, row: Row, report: Mapping[str, Any]
) -> Sequence[tuple[str, str]] | None:
    """Return the periods for which a zero report states that nothing was dispensed. Only people get them, not senders."""
    if report["verdict"] != "zero_report" or not isinstance(context.message, ListRequested):
        return None
    periods = await context.tx.rows("lists.zero_days_of_submission", seq=row["seq"])
    return [(period["period_from"], period["period_to"]) for period in periods] or None


async def _pair_with_visible_pharmacies(
    context: AnyContext, rows: Sequence[Row]
) -> Sequence[tuple[Row, set[str] | None]]:
    """Pair each submission with the numbers of the reader's pharmacies in it, or with None if the reader may see all of it."""
    owner_keys = await owners.reporter(context)
    senders = {owner for owner in owner_keys if isinstance(owner, str)}  # The other owners are pharmacies.
    pharmacy_keys = [owner.key for owner in owner_keys if not isinstance(owner, str)]
    pairs: list[tuple[Row, set[str] | None]] = []
    for row in rows:
        # A sender may see all of its own files, except those that it only passed on for a user of the portal.
        if row["is_alone"] or (row["sender"] in senders and not row["contact"]):
            pairs.append((row, None))
        else:
            pairs.append((row, await stored.load_pharmacy_numbers(context.tx, row["mark"], pharmacy_keys)))
    return pairs


@newest_first(owners.reporter, page=50, other_queries={"pharmacy": "lists.open_errors_of_pharmacy"})
async def open_errors(context: AnyContext, rows: Sequence[Row]) -> Sequence[OpenError]:
    """Your rejected records and files that have not been corrected yet, with their errors."""
    reports = await stored.load_reports(context.tx, {row["seq"] for row in rows})
    return [await _describe_error(context, row, reports[row["seq"]]) for row in rows]


async def _describe_error(context: AnyContext, row: Row, report: Mapping[str, Any]) -> OpenError:
    is_for_person = isinstance(context.message, ListRequested)
    return row_to_model(
        OpenError,
        row,
        checks=row["checks"].split(),
        faults=_list_validation_errors(report, row),
        error_id=row["mark"] if is_for_person else None,  # In these rows, ``mark`` is the number of the error.
        stored_fills=await _list_stored_fills(context, row) if is_for_person else None,
        **_describe_missing_data(row),
    )


def _describe_missing_data(error: Row) -> dict[str, Any]:
    if error["problem"] != "failed_file":
        return {"missing_records": None, "missing_total": None, "awaits_file": None}
    awaited = failed_files.read_awaited(error)
    records = sorted(record for record in awaited if not record.is_file)
    listed = [
        MissingRecord(
            prescription_number=record.prescription_number,
            filled_on=date.fromisoformat(record.filled_on),
            status=record.status,
            quantity=record.quantity,
        )
        for record in records[:NAMED_RECORDS_MAX]
    ]
    return {"missing_records": listed, "missing_total": len(records), "awaits_file": len(records) < len(awaited)}


async def _list_stored_fills(context: AnyContext, error: Row) -> list[OwnFill]:
    """Return the active records that a rejected record may have been meant to revise, if the pharmacy is the reader's."""
    (address,) = await owners.contact(context)
    dispenser = await dispensers.get(context.tx, error["dispenser"])
    if dispenser is None or address not in map(normalize_address, dispenser.contacts):
        return []
    key = {name: error[name] for name in ("prescription_number", "filled_on", "fill_number", "partial_fill")}
    numbers = dispenser.numbers if dispenser.former_numbers else [error["dispenser"]]
    rows: list[Row] = []
    for number in numbers:
        if number not in dispenser.shared_numbers:
            rows += await context.tx.rows("dismissed_errors.stored_fills", dispenser=number, **key)
    return [row_to_model(OwnFill, row, is_active=True) for row in rows]


def _list_validation_errors(report: Mapping[str, Any], row: Row) -> Sequence[Mapping[str, Any]]:
    if row["problem"] == "failed_file":
        return [error for error in report["faults"] if error["severity"] != "warning"]
    return list_record_errors(report, row["dispenser"], row["prescription_number"], row["filled_on"])


@oldest_first(owners.reporter, page=50, other_queries={"pharmacy": "lists.missing_days_of_pharmacy"})
async def missing_days(context: AnyContext, rows: Sequence[Row]) -> Sequence[MissingDays]:
    """Your pharmacies that have unreported days."""
    # Nobody counts as late for a day whose submissions are still waiting in our own queue.
    processed_before = await find_unprocessed_day(context.tx, context.today, context.policy)
    distinct_rows = {row["dispenser"]: row for row in rows}  # A pharmacy has a row for each of its submitters.
    histories = await dispensers.read_with_periods(context.tx, list(distinct_rows.values()))
    held = await load_held_submissions(context.tx, context.programme.vault, [history.number for history in histories])
    postponed = await load_postponed_periods(context.tx, histories, held, context.today, context.policy)
    items = []
    for dispenser in histories:
        rejected = [(day, day) for day in dispenser.rejected_days]  # The list of open errors has these.
        excused = [*rejected, *postponed.get(dispenser.dispenser, ())]
        periods = find_overdue_periods(dispenser, processed_before, context.policy, excused=excused)
        for missing in periods:
            first_day, last_day = missing.period
            is_ongoing = missing is periods[-1] and first_day > dispenser.covered_to
            items.append(
                MissingDays(
                    dispenser=dispensers.choose_public_number(dispenser),
                    name=dispenser.name,
                    missing_from=first_day,
                    missing_to=None if is_ongoing else last_day,
                    due_on=find_deadline(dispenser, missing, context.policy),
                )
            )
    return items


@computed_list(owners.contact)
async def pharmacies(context: AnyContext, _: Sequence[Row]) -> Sequence[OwnPharmacy]:
    """Your pharmacies, their next deadlines, and whether the submitter is authorized; `only` accepts a row's `dispenser`."""
    (address,) = await owners.contact(context)  # This is the reader's email address.
    policy = context.policy
    only = context.message.only
    own_pharmacies = await dispensers.load_by_contact(context.tx, address)
    own_pharmacies = [pharmacy for pharmacy in own_pharmacies if only in (None, pharmacy.dispenser, *pharmacy.numbers)]
    rows: list[Row] = []
    for pharmacy in own_pharmacies:
        rows += await context.tx.rows("lists_dispensers.one", number=pharmacy.numbers[0])
    reporting_statuses = await dispensers.read_with_periods(context.tx, rows)
    held = await held_messages.list_submissions(context.tx, list_owner_keys(senders=(), contacts=[address]))
    held_times = sorted((submission.received_at for submission in held if submission.owner_key), reverse=True)

    items = []
    for pharmacy, row, reporting_status in zip(own_pharmacies, rows, reporting_statuses, strict=True):
        due_on = None
        if next_submission := find_next_due_submission(reporting_status, context.today, policy):
            _first_unreported_day, due_on = next_submission
        reported_to = reporting_status.covered_to
        if skipped := find_missing_periods(reporting_status, reported_to, policy):
            reported_to = find_last_day_before(reporting_status, skipped[0], policy)
        items.append(
            OwnPharmacy(
                dispenser=dispensers.choose_public_number(pharmacy),
                name=pharmacy.name,
                # The sender of this message is the portal, which needs the pharmacy's authorization to submit for it.
                allows_sender=context.envelope.sender in pharmacy.submitters,
                report_days=policy.veterinarian_report_days if pharmacy.kind == "veterinarian" else None,
                reported_to=reported_to if row["last_report_on"] else None,
                resumed_to=reporting_status.covered_to if skipped else None,
                due_on=due_on,
                held_submissions=tuple(held_times[:_HELD_SUBMISSIONS_MAX]) or None,
                zero_report_days=await describe_zero_days(context, reporting_status) if only else None,
            )
        )
    return items


@computed_list(owners.contact)
async def drugs(context: AnyContext, _: Sequence[Row]) -> Sequence[ListedDrug]:
    """One monitored drug; `only` accepts its NDC, without hyphens."""
    drugs_by_ndc = await load_by_ndc(context.tx, [context.message.only or ""]) or {}
    return [ListedDrug(ndc=ndc, name=drug.name) for ndc, drug in drugs_by_ndc.items()]
