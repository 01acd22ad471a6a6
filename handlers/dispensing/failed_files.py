"""Follow up on a file that failed completely, until its content arrives (rule 47 in docs/rules.md).

A file's name identifies nothing, because gateways reuse names. Its transaction number and its readable records do.

``read`` is the parsed submission, and its ``salvaged`` is what could be read of a failed file. ``contact`` is the email address
of the person who uploaded it, or empty. An open error (``FailedFile``) awaits some records. Its ``number`` is the DEA, NPI or
other number of its pharmacy, or empty if that is unknown. ``context.seq`` is the sequence number of the current message.

A submission's ``control_number`` is its sender's ID for it (TH02 in the header of an ASAP file).
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from handlers.context import AnyContext
from handlers.dispensing.parsing import ParsedSubmission
from handlers.dispensing.register_checks import load_register_checks
from handlers.dispensing.salvage import SalvagedFile
from messages.message import normalize_address
from store.dispensing import failed_files, submissions
from store.dispensing.dispensers import Dispenser
from store.dispensing.failed_files import AwaitedRecord, FailedFile
from store.dispensing.submissions import UncorrectedSubmission

_AWAITED_MAX: Final = 200
"""The records that are kept for each pharmacy. Every later submission reads them, and a sample recognizes a large file."""


@dataclass(slots=True)
class Arrival:
    """What a sender has delivered for one pharmacy."""

    sender: str
    """The broker user."""
    numbers: Collection[str]
    """All numbers of the pharmacy."""
    records: set[tuple[str, str]] = field(default_factory=set)
    """The prescription number and date filled of each record. One with an error counts, because it has its own follow-up."""
    zero_periods: list[tuple[str, str]] = field(default_factory=list)
    """The first and last day of each zero report."""

    def includes(self, record: AwaitedRecord) -> bool:
        """Return whether a record or zero report of a failed file is part of this delivery."""
        if record.prescription_number:
            return record in self.records or (record.prescription_number, "") in self.records
        return any(first_day <= record.filled_on <= last_day for first_day, last_day in self.zero_periods)


@dataclass(slots=True)
class _FailedPart:
    """The part of a failed file that gets one open error."""

    dispenser: Dispenser | None = None
    """The pharmacy, unless it is unknown or the sender may not report for it."""
    records: set[AwaitedRecord] = field(default_factory=set)
    """Its readable records."""

    @property
    def numbers(self) -> tuple[str, ...]:
        """Return the numbers that an open error of this pharmacy may have."""
        return self.dispenser.numbers if self.dispenser else ("",)


async def open_failed_file(context: AnyContext, read: ParsedSubmission, contact: str) -> None:
    """Open an error for each pharmacy in a failed file. If the file has failed before, it replaces that attempt."""
    salvaged = read.salvaged
    if salvaged is None or salvaged.is_test:
        return
    parts = await _split_by_pharmacy(context, read, salvaged, contact)
    await _name_pharmacies(context, parts)
    numbers = {number for part in parts for number in part.numbers}
    earlier_errors = await failed_files.load_open(context.tx, numbers, [context.envelope.sender])
    earlier_errors = [*earlier_errors, *await _load_under_number(context, read, contact)]
    attempts = {error for error in earlier_errors if _is_earlier_attempt(error, context, read, parts, contact)}

    for part in parts:
        if await _has_arrived_before(context, read, part):
            continue
        if part.dispenser is None and not part.records and any(attempt.number for attempt in attempts):
            continue  # An earlier attempt could be read further, so its errors say more.
        replaced = [attempt for attempt in attempts if attempt.number in (*part.numbers, "")]
        await _open_error(context, read, salvaged, part, replaced)


async def close_replaced_files(
    context: AnyContext, arrivals: Sequence[Arrival], *, transaction_control: str = "", contact: str = ""
) -> None:
    """Close the errors of failed files whose records have all arrived, or whose transaction is sent again."""
    numbers = {number for arrival in arrivals for number in arrival.numbers}
    senders = {context.envelope.sender, *(arrival.sender for arrival in arrivals)}
    for failed_file in await failed_files.load_open(context.tx, numbers, senders):
        arrived = _find_arrived_records(failed_file, arrivals)
        awaited = failed_file.awaited_records - arrived
        is_sent_again = _has_number(failed_file, context.envelope.sender, contact, transaction_control)
        if (is_sent_again and not _reused_number(failed_file)) or (arrived and not awaited):
            await failed_files.close(context.tx, failed_file, now=context.now)
        elif arrived:
            await failed_files.set_awaited(context.tx, failed_file, awaited)


async def close_damaged_copies(context: AnyContext, read: ParsedSubmission, contact: str) -> None:
    """Close the errors of failed copies of an accepted file, now that an intact copy has come again."""
    for failed_file in await _load_under_number(context, read, contact):
        if not _reused_number(failed_file):
            await failed_files.close(context.tx, failed_file, now=context.now)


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


def _find_arrived_records(failed_file: FailedFile, arrivals: Iterable[Arrival]) -> set[AwaitedRecord]:
    arrived: set[AwaitedRecord] = set()
    for arrival in arrivals:
        is_own = failed_file.number in arrival.numbers if failed_file.number else failed_file.sender == arrival.sender
        if is_own:
            arrived.update(filter(arrival.includes, failed_file.awaited_records))
    return arrived


def _reused_number(failed_file: FailedFile) -> bool:
    """Return whether a file failed because its transaction number belongs to another file."""
    return "F11" in failed_file.checks.split()


def _has_number(failed_file: FailedFile, sender: str, contact: str, transaction_control: str) -> bool:
    """Return whether a file failed under this transaction number. Each sender and each uploader has separate numbers."""
    own_number = (failed_file.sender, failed_file.contact, failed_file.transaction_control)
    return bool(transaction_control) and own_number == (sender, contact, transaction_control)


async def _split_by_pharmacy(
    context: AnyContext, read: ParsedSubmission, salvaged: SalvagedFile, contact: str
) -> list[_FailedPart]:
    """Return a part for each pharmacy for which the sender may report, and one for the rest of the file, if any."""
    numbers = {number for pharmacy in salvaged.pharmacies for number in pharmacy.numbers if number}
    register = await load_register_checks(context.tx, numbers, (), today=context.today, programme=context.programme)
    # A pharmacy is "foreign" if this sender is not registered to report for it. The settings may allow that.
    foreign_may_send = read.rules.severity("R21.submitter") != "error"
    parts: dict[str, _FailedPart] = defaultdict(_FailedPart)
    for pharmacy in salvaged.pharmacies:
        # ``declared_type`` is the type of pharmacy that a file states. It does not matter here.
        source = register.source(pharmacy.numbers, declared_type="", sender=context.envelope.sender)
        dispenser = source.known  # None if the pharmacy is not registered.
        if dispenser is not None and (foreign_may_send or not source.is_foreign) and _may_upload(contact, dispenser):
            part = parts[dispenser.dispenser]
            part.dispenser = dispenser
        else:
            part = parts[""]  # This part has the rest of the file.
        part.records.update(pharmacy.records)
    return list(parts.values()) or [_FailedPart()]


def _may_upload(contact: str, dispenser: Dispenser) -> bool:
    return not contact or contact in map(normalize_address, dispenser.contacts)


async def _name_pharmacies(context: AnyContext, parts: Sequence[_FailedPart]) -> None:
    """Add the file to the lists of its pharmacies."""
    named = [(part.dispenser.dispenser, part.numbers[0]) for part in parts if part.dispenser is not None]
    await submissions.link_pharmacies(context.tx, named, is_alone=len(parts) == 1, seq=context.seq)


async def _load_under_number(context: AnyContext, read: ParsedSubmission, contact: str) -> Sequence[FailedFile]:
    if not read.control_number:
        return ()
    return await failed_files.load_open_under_number(context.tx, context.envelope.sender, read.control_number, contact)


def _is_earlier_attempt(
    error: FailedFile, context: AnyContext, read: ParsedSubmission, parts: Sequence[_FailedPart], contact: str
) -> bool:
    """Return whether an open error is about the file that has just failed: the same bytes, records or transaction."""
    assert read.salvaged is not None
    is_same_sender = (error.sender, error.contact) == (context.envelope.sender, contact)
    if is_same_sender and error.file_digest == read.salvaged.digest:
        return True
    records: set[AwaitedRecord] = set()
    for part in parts:
        if error.number in part.numbers or (is_same_sender and not error.number):
            records |= part.records
    if records and error.awaited_records:
        return not records.isdisjoint(error.awaited_records)
    return _has_number(error, context.envelope.sender, contact, read.control_number)


async def _has_arrived_before(context: AnyContext, read: ParsedSubmission, part: _FailedPart) -> bool:
    """Return whether submissions that were created later have already delivered all readable records."""
    if part.dispenser is None or not part.records:
        return False
    prescriptions = {
        (number, record.prescription_number) for number in part.numbers for record in _sample(part.records)
    }
    stored_times = await submissions.load_record_times(context.tx, prescriptions)
    arrived = set()
    # Each key identifies a stored record, and ``said_at`` is when the submission that reported it was created.
    for (_, prescription_number, filled_on, *_), said_at in stored_times.items():
        if said_at > read.created_at:
            arrived.add((prescription_number, filled_on))
    return arrived.issuperset(_sample(part.records))


async def _open_error(
    context: AnyContext,
    read: ParsedSubmission,
    salvaged: SalvagedFile,
    part: _FailedPart,
    replaced: Collection[FailedFile],
) -> None:
    """Open the error of one part. It takes over the first day and the awaited records of the attempts that it replaces."""
    records = set(part.records)
    reported_on = context.today
    for attempt in replaced:
        reported_on = min(reported_on, attempt.reported_on)
        if attempt.number in part.numbers:
            records |= attempt.awaited_records
        await failed_files.close(context.tx, attempt, now=context.now)
    # These are the IDs of the validation checks that made the file fail.
    checks = {fault.check for fault in read.report.faults if fault.severity != "warning"}
    await failed_files.insert(
        context.tx,
        seq=context.seq,
        sender=context.envelope.sender,
        number=part.numbers[0],
        checks=" ".join(sorted(checks)),
        reported_on=reported_on,
        file_digest=salvaged.digest,
        awaited_records=_sample(records),
    )


def _sample(records: Collection[AwaitedRecord]) -> list[AwaitedRecord]:
    """Return at most ``_AWAITED_MAX`` records, spread evenly over the days of the file."""
    ordered = sorted(records, key=lambda record: (record.filled_on, record.prescription_number))
    step = max(math.ceil(len(ordered) / _AWAITED_MAX), 1)
    return ordered[::step]
