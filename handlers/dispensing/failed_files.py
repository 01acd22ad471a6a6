"""Follow up on a file that failed completely, for as long as some of its data is missing (rule 47).

Each pharmacy in the file gets one open error, which lists what it awaits. Only records identify a file's replacement, because
senders reuse both file names and transaction numbers.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from datetime import timedelta
from typing import Final

from handlers.context import AnyContext
from handlers.dispensing.parsing import ParsedSubmission
from handlers.dispensing.register_checks import load_register_checks
from handlers.dispensing.salvage import SalvagedPharmacy
from messages.message import normalize_address
from store.contract import parse_timestamp
from store.dispensing import dispensers, failed_files, submissions
from store.dispensing.awaited_changes import AwaitedChange, Change, build_awaited_change, drop_undone
from store.dispensing.dispensations import Content
from store.dispensing.dispensers import Dispenser
from store.dispensing.failed_files import ANY_FILE, AwaitedRecord, FailedFile, StoredFill
from store.dispensing.submissions import OpenError, UncorrectedSubmission

NAMED_RECORDS_MAX: Final = 50
"""A reminder or a page names this many missing records of a file. If more are missing, the remedy is to resend it all."""
DISCARDED_CHECK: Final = "discarded"
_EXPORT_DELAY: Final = timedelta(hours=12)
"""An export that runs before noon is taken to end with the previous day."""
_Missing = dict[AwaitedRecord, AwaitedChange]


@dataclass(slots=True)
class Arrival:
    """What a sender has delivered for one pharmacy."""

    sender: str
    """The broker user."""
    numbers: Collection[str]
    """All numbers of the pharmacy."""
    records: set[tuple[str, str]] = field(default_factory=set)
    """The prescription number and date filled of each rejected record whose status is invalid."""
    zero_periods: list[tuple[str, str]] = field(default_factory=list)
    """The first and last day of each zero report."""
    file_days: set[str] = field(default_factory=set)
    """The dates filled of the accepted records, if they came in a file."""
    accepted: dict[tuple[str, str], list[tuple[str, ...]]] = field(default_factory=dict)
    """The fields of each record's ``Change``, by prescription number and date filled."""

    def add(self, content: Content, status: str) -> None:
        """Add an accepted record."""
        change = Change(status, content.quantity, content.original)
        self.accepted.setdefault((content.prescription_number, content.filled_on), []).append(change)

    def add_rejected(self, error: OpenError) -> None:
        """Add a rejected record. It counts like an accepted one, because it has its own follow-up."""
        key = (error.prescription_number, error.filled_on)
        if error.awaited.status:
            self.accepted.setdefault(key, []).append(Change(error.awaited.status, error.awaited.quantity))
        else:
            self.records.add(key)

    def includes(self, record: AwaitedRecord, awaited: AwaitedChange | None = None) -> bool:
        """Return whether this delivery ends the wait for a record, or for a file."""
        if record.is_file:
            periods = [*self.zero_periods, *((day, day) for day in self.file_days)]
            last_day = record.filled_through or record.filled_on
            return any(begins_on <= last_day and record.filled_on <= ends_on for begins_on, ends_on in periods)
        keys = [(record.prescription_number, record.filled_on), (record.prescription_number, "")]
        if not self.records.isdisjoint(keys):
            return True
        changes = [Change(*fields) for key in keys for fields in self.accepted.get(key, ())]
        return any(map((awaited or record.change).is_settled_by, drop_undone(changes)))


async def find_missing_data(
    context: AnyContext, read: ParsedSubmission, contact: str
) -> dict[Dispenser | None, set[AwaitedRecord]]:
    """Return what each pharmacy of a failed file is missing. The result is empty if the file needs no follow-up."""
    missing_by_dispenser = await _find_missing_changes(context, read, contact)
    return {dispenser: set(missing) for dispenser, missing in missing_by_dispenser.items()}


async def _find_missing_changes(
    context: AnyContext, read: ParsedSubmission, contact: str
) -> dict[Dispenser | None, _Missing]:
    salvaged = read.salvaged
    is_asap = all(fault.check != "F01" for fault in read.report.faults)
    if salvaged is None or salvaged.is_test or not is_asap:
        return {}
    pharmacies = salvaged.pharmacies or [await _infer_pharmacy(context, contact)]
    return await _group_missing(context, read, pharmacies, contact, is_complete=salvaged.is_complete)


async def open_failed_file(context: AnyContext, read: ParsedSubmission, contact: str) -> None:
    """Open an error for each pharmacy that is missing data of a failed file, unless an earlier error awaits that data."""
    awaited_by_dispenser = await _find_missing_changes(context, read, contact)
    if not awaited_by_dispenser:
        return
    named = [(dispenser.dispenser, dispenser.numbers[0]) for dispenser in awaited_by_dispenser if dispenser]
    await submissions.link_pharmacies(context.tx, named, is_alone=len(awaited_by_dispenser) == 1, seq=context.seq)
    checks = " ".join(sorted({fault.check for fault in read.report.faults if fault.severity != "warning"}))
    for dispenser, awaited in awaited_by_dispenser.items():
        await _open_error(context, dispenser, awaited, checks=checks, contact=contact)


async def _group_missing(
    context: AnyContext,
    read: ParsedSubmission,
    pharmacies: Collection[SalvagedPharmacy],
    contact: str,
    *,
    is_complete: bool,
) -> dict[Dispenser | None, _Missing]:
    """Return what each pharmacy is missing. The key is None if it is not registered, or the sender may not report for it."""
    numbers = {number for pharmacy in pharmacies for number in pharmacy.numbers if number}
    register = await load_register_checks(context.tx, numbers, (), today=context.today, programme=context.programme)
    may_report_for_all = read.rules.severity("R21.submitter") != "error"

    awaited_by_dispenser: dict[Dispenser | None, _Missing] = defaultdict(dict)
    for pharmacy in pharmacies:
        source = register.source(pharmacy.numbers, declared_type="", sender=context.envelope.sender)
        is_authorized = (may_report_for_all or not source.is_foreign) and _may_upload(contact, source.known)
        # A sender must not learn which records another sender's pharmacy has on file.
        stored_under = {*pharmacy.numbers, *_list_numbers(source.known)} - {""} if is_authorized else set()
        awaited = await _list_missing(context, read, pharmacy, stored_under, is_complete=is_complete)
        awaited_by_dispenser[source.known if is_authorized else None] |= awaited
    return awaited_by_dispenser


async def _open_error(
    context: AnyContext, dispenser: Dispenser | None, missing: _Missing, *, checks: str, contact: str
) -> None:
    """Open one pharmacy's error for the missing data that none of its earlier errors awaits."""
    sender = context.envelope.sender
    own_numbers = _list_numbers(dispenser)
    awaited = set(missing)
    # Single records can be discarded by the thousand, and comparing each with all the others would take quadratic time.
    if checks != DISCARDED_CHECK or len(missing) > 1:
        for earlier in await failed_files.load_open(context.tx, own_numbers, [sender]):
            if earlier.number in own_numbers and _is_own(earlier, own_numbers, sender, contact):
                awaited.difference_update(earlier.awaited_records)
    if awaited:
        await failed_files.insert(
            context.tx,
            seq=context.seq,
            sender=sender,
            number=own_numbers[0],
            checks=checks,
            reported_on=context.today,
            awaited_records=awaited,
            special_changes={record: missing[record] for record in awaited if missing[record] != record.change},
        )


async def close_replaced_files(
    context: AnyContext,
    arrivals: Sequence[Arrival],
    *,
    transaction_control: str = "",  # noqa: ARG001 - It keeps released calls working.
    contact: str = "",
) -> None:
    """Stop waiting for what has arrived, and close the errors that await nothing else. ``contact`` is the uploader, if any."""
    numbers = {number for arrival in arrivals for number in arrival.numbers}
    senders = {arrival.sender for arrival in arrivals}
    for failed_file in await failed_files.load_open(context.tx, numbers, senders):
        own = [arrival for arrival in arrivals if _is_own(failed_file, arrival.numbers, arrival.sender, contact)]
        if arrived := _select_arrived(failed_file, own):
            await failed_files.stop_awaiting(context.tx, failed_file, arrived, now=context.now)


def _select_arrived(failed_file: FailedFile, arrivals: Sequence[Arrival]) -> set[AwaitedRecord]:
    arrived = {
        record
        for arrival in arrivals
        for record in failed_file.awaited_records
        if arrival.includes(record, failed_file.get_change(record))
    }
    remaining = failed_file.awaited_records - arrived
    # A replacement that arrives before its void is only a duplicate, and the void would then remove the fill.
    premature = {
        record for record in arrived if failed_file.get_change(record).is_replacement and record.as_void in remaining
    }
    return arrived - premature


def merge_failed_files(errors: Iterable[UncorrectedSubmission]) -> list[UncorrectedSubmission]:
    """Return open errors with one entry for each failed file. One that names several pharmacies has no ``dispenser``."""
    merged: dict[tuple[int, str], UncorrectedSubmission] = {}
    for error in errors:
        key = (error.seq, "" if error.problem == "failed_file" else error.dispenser)
        merged[key] = replace(merged[key], dispenser="") if key in merged else error
    return list(merged.values())


def name_file(error: UncorrectedSubmission) -> str:
    """Return what people call the file of an open error."""
    if error.file_name:
        return error.file_name
    return f"file {error.transaction_control}" if error.transaction_control else "an unnamed file"


def _is_own(error: FailedFile, numbers: Collection[str], sender: str, contact: str) -> bool:
    """Return whether an error is this pharmacy's. One without a pharmacy belongs to whoever sent the file."""
    return error.number in numbers if error.number else (error.sender, error.contact) == (sender, contact)


def _may_upload(contact: str, dispenser: Dispenser | None) -> bool:
    return not contact or (dispenser is not None and contact in map(normalize_address, dispenser.contacts))


def _list_numbers(dispenser: Dispenser | None) -> tuple[str, ...]:
    """Return the numbers that an open error of this pharmacy may have."""
    return dispenser.numbers if dispenser else ("",)


async def _infer_pharmacy(context: AnyContext, contact: str) -> SalvagedPharmacy:
    """Return the pharmacy of a file that names none. It is known only if the uploader has just one."""
    own_pharmacies = await dispensers.load_by_contact(context.tx, contact) if contact else ()
    numbers = [(pharmacy.dea, pharmacy.npi, pharmacy.ncpdp) for pharmacy in own_pharmacies]
    return SalvagedPharmacy(numbers[0] if len(numbers) == 1 else ("", "", ""))


async def _list_missing(
    context: AnyContext,
    read: ParsedSubmission,
    pharmacy: SalvagedPharmacy,
    numbers: Collection[str],
    *,
    is_complete: bool,
) -> _Missing:
    """Return the records of a pharmacy that have not taken effect, and the file to wait for if some may be unreadable."""
    stored = await failed_files.load_stored_fills(context.tx, numbers, pharmacy.records)
    records_by_day = defaultdict(list)
    for record in pharmacy.records:
        records_by_day[record.prescription_number, record.filled_on].append(record)
    missing: _Missing = {}
    is_sent_again = bool(pharmacy.records)  # A copy or a later export may have overtaken this file.
    for day, records in records_by_day.items():
        is_sent_again &= any(max(fill.said_at, fill.confirmed_at) >= read.created_at for fill in stored[day])
        missing |= _list_missing_of_day(records, stored[day], pharmacy, read.created_at)
    if is_complete or is_sent_again:
        return missing

    days = [*pharmacy.zero_days, *(record.filled_on for record in pharmacy.records)]
    if not days:
        return {ANY_FILE: ANY_FILE.change}
    first_day = last_day = max(days)
    if pharmacy.records and not missing:
        # Only the old end of a rolling window was readable. The next export no longer has those days, but the later ones.
        exported_on = context.policy.local_date(parse_timestamp(read.created_at) - _EXPORT_DELAY)
        last_day = max(last_day, exported_on.isoformat())
    file = AwaitedRecord("", first_day, filled_through=last_day)
    return missing | {file: file.change}


def _list_missing_of_day(
    records: Sequence[AwaitedRecord], fills: Sequence[StoredFill], pharmacy: SalvagedPharmacy, created_at: str
) -> _Missing:
    """Return which records of one prescription and date filled have not taken effect."""
    active_quantities = {fill.quantity for fill in fills if fill.state == "active"}
    known_quantities = [*(fill.quantity for fill in fills), *(record.quantity for record in records)]
    lasting = drop_undone([Change(record.status, record.quantity) for record in records])
    voids = {record for record in records if record.status == "void"}
    # A revision of one of these is awaited in addition, because the new record does not make up for it.
    new_quantities = {change.quantity for change in lasting if change.status == "new"}
    missing: _Missing = {}
    for status, quantity, _text in lasting:
        record = records[0]._replace(status=status, quantity=quantity)
        text = pharmacy.revision_texts.get(record)
        has_taken_effect = any(_has_taken_effect(record, text, fill, created_at) for fill in fills)
        # While a void is missing, the stored record is the one that it should have removed, and not its replacement.
        if has_taken_effect and record.as_void not in missing:
            continue
        change = build_awaited_change(
            status, quantity, active_quantities=active_quantities | new_quantities, known_quantities=known_quantities
        )
        if status != "void" and record.as_void in voids:
            change = change._replace(status=status if quantity in new_quantities else "new", is_replacement=True)
        missing[record._replace(status=change.status)] = change
    return missing


def _has_taken_effect(record: AwaitedRecord, revision_text: str | None, fill: StoredFill, created_at: str) -> bool:
    """Return whether a stored fill is already as a record asks, or was changed after the record's file was created."""
    if fill.said_at > created_at:
        return True
    state = "voided" if record.status == "void" else "active"
    return record.quantity in ("", fill.quantity) and fill.state == state and revision_text in (None, fill.original)
