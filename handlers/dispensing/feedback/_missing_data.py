"""Decide which data of a failed file is missing, by comparing what could be read of it with the stored fills (rule 47).

A record that could be read is missing unless it has taken effect in another way. If the file is damaged, it may also have had
records that could not be read. The pharmacy then owes another file about its last day.
"""

from collections import defaultdict
from collections.abc import Collection, Sequence
from datetime import timedelta
from operator import attrgetter
from typing import Final

from handlers.context import AnyContext
from handlers.dispensing.checks.parsing import ParsedSubmission
from handlers.dispensing.checks.register_checks import PharmacyRegistration, load_register_checks
from handlers.dispensing.checks.salvage import SalvagedPharmacy
from handlers.program.policy import Policy
from messages.message import normalize_address
from store.contract import parse_timestamp
from store.dispensing import dispensers, failed_files
from store.dispensing.awaited_changes import AwaitedChange, Change, build_awaited_change, drop_undone
from store.dispensing.dispensers import Dispenser
from store.dispensing.failed_files import ANY_FILE, AwaitedRecord, StoredFill

_NOT_ASAP_CHECK: Final = "F01"
_SUBMITTER_CHECK: Final = "R21.submitter"
_NO_NUMBER: Final = ""
_EXPORT_DELAY: Final = timedelta(hours=12)
"""An export that runs before noon is taken to end with the previous day."""

type MissingData = dict[AwaitedRecord, AwaitedChange]
"""Each record or file to wait for, with the change that ends the wait."""


async def find_missing_changes(
    context: AnyContext, submission: ParsedSubmission, contact: str
) -> dict[Dispenser | None, MissingData]:
    """Return what each pharmacy is missing. The key is None if it is not registered, or the sender may not report for it."""
    salvaged = submission.salvaged
    is_asap = all(fault.check != _NOT_ASAP_CHECK for fault in submission.report.faults)
    if salvaged is None or salvaged.is_test or not is_asap:
        return {}
    pharmacies = salvaged.pharmacies or [await _infer_pharmacy(context, contact)]
    registrations = await _look_up(context, pharmacies)

    missing_by_dispenser: dict[Dispenser | None, MissingData] = defaultdict(dict)
    for pharmacy, registration in zip(pharmacies, registrations, strict=True):
        if _is_authorized(submission, registration, contact):
            dispenser = registration.known
            stored_under = {*pharmacy.numbers, *list_error_numbers(dispenser)} - {_NO_NUMBER}
        else:  # A sender must not learn which records another sender's pharmacy has on file.
            dispenser = None
            stored_under = set()
        missing = await _find_missing(context, submission, pharmacy, stored_under, is_complete=salvaged.is_complete)
        missing_by_dispenser[dispenser] |= missing
    return missing_by_dispenser


async def find_named_dispensers(
    context: AnyContext, submission: ParsedSubmission, contact: str
) -> list[Dispenser | None]:
    """Return each pharmacy that a failed file names, or None if it is not registered or the sender may not report for it."""
    registrations = await _look_up(context, submission.salvaged.pharmacies) if submission.salvaged else []
    return [
        registration.known if _is_authorized(submission, registration, contact) else None
        for registration in registrations
    ]


async def _look_up(context: AnyContext, pharmacies: Sequence[SalvagedPharmacy]) -> list[PharmacyRegistration]:
    numbers = {number for pharmacy in pharmacies for number in pharmacy.numbers if number}
    register = await load_register_checks(context.tx, numbers, (), today=context.today, programme=context.programme)
    sender = context.envelope.sender
    return [register.source(pharmacy.numbers, declared_type="", sender=sender) for pharmacy in pharmacies]


def list_error_numbers(dispenser: Dispenser | None) -> tuple[str, ...]:
    """Return the numbers that an open error of this pharmacy may have. That of an unknown pharmacy has none."""
    return dispenser.numbers if dispenser else (_NO_NUMBER,)


def _is_authorized(submission: ParsedSubmission, registration: PharmacyRegistration, contact: str) -> bool:
    """Return whether both the sender and the person who uploaded the file, if any, may report for a pharmacy."""
    if registration.is_foreign and submission.rules.severity(_SUBMITTER_CHECK) == "error":
        return False
    if not contact:
        return True
    return registration.known is not None and contact in map(normalize_address, registration.known.contacts)


async def _infer_pharmacy(context: AnyContext, contact: str) -> SalvagedPharmacy:
    """Return the pharmacy of a file that names none. It is known only if the uploader has just one."""
    own_pharmacies = await dispensers.load_by_contact(context.tx, contact) if contact else ()
    numbers = [(pharmacy.dea, pharmacy.npi, pharmacy.ncpdp) for pharmacy in own_pharmacies]
    return SalvagedPharmacy(numbers[0] if len(numbers) == 1 else (_NO_NUMBER, _NO_NUMBER, _NO_NUMBER))


async def _find_missing(
    context: AnyContext,
    submission: ParsedSubmission,
    pharmacy: SalvagedPharmacy,
    numbers: Collection[str],
    *,
    is_complete: bool,
) -> MissingData:
    """Return the records of a pharmacy that have not taken effect, and the file to wait for if some may be unreadable."""
    stored = await failed_files.load_stored_fills(context.tx, numbers, pharmacy.records)
    records_by_key = defaultdict(list)
    for record in pharmacy.records:
        records_by_key[record.prescription_number, record.filled_on].append(record)
    missing: MissingData = {}
    for key, records in records_by_key.items():
        missing |= _find_unapplied_records(records, stored[key], pharmacy, submission.created_at)

    if is_complete or _was_overtaken([stored[key] for key in records_by_key], submission.created_at):
        return missing
    file = _build_awaited_file(context.policy, pharmacy, submission.created_at, has_missing_records=bool(missing))
    return missing | {file: file.change}


def _was_overtaken(fills_of_records: Sequence[Sequence[StoredFill]], created_at: str) -> bool:
    """Return whether a copy of the file or a later export has arrived, as all of its readable records show."""
    return bool(fills_of_records) and all(
        any(max(fill.reported_at, fill.confirmed_at) >= created_at for fill in fills) for fills in fills_of_records
    )


def _build_awaited_file(
    policy: Policy, pharmacy: SalvagedPharmacy, created_at: str, *, has_missing_records: bool
) -> AwaitedRecord:
    """Return the days of which a later file must report one. A file that ends earlier is not this one's replacement."""
    readable_days = [*pharmacy.zero_days, *(record.filled_on for record in pharmacy.records if record.filled_on)]
    if not readable_days:
        return ANY_FILE
    first_day = last_day = max(readable_days)
    if pharmacy.records and not has_missing_records:
        # Only the old end of a rolling window was readable. The next export no longer has those days, but the later ones.
        exported_on = policy.local_date(parse_timestamp(created_at) - _EXPORT_DELAY)
        last_day = max(last_day, exported_on.isoformat())
    return AwaitedRecord(prescription_number="", filled_on=first_day, filled_through=last_day)


def _find_unapplied_records(
    records: Sequence[AwaitedRecord], fills: Sequence[StoredFill], pharmacy: SalvagedPharmacy, created_at: str
) -> MissingData:
    """Return which records of one prescription and date filled have not taken effect."""
    lasting = drop_undone([Change(record.status, record.quantity) for record in records])
    voids = {record for record in records if record.status == "void"}
    # A revision of one of these is awaited in addition, because the new record does not make up for it.
    new_quantities = {change.quantity for change in lasting if change.status == "new"}
    active_quantities = {fill.quantity for fill in fills if fill.state == "active"} | new_quantities
    known_quantities = list(map(attrgetter("quantity"), (*fills, *records)))

    missing: MissingData = {}
    for status, quantity, _text in lasting:
        record = records[0]._replace(status=status, quantity=quantity)
        revision_text = pharmacy.revision_texts.get(record)
        has_taken_effect = any(_has_taken_effect(record, revision_text, fill, created_at) for fill in fills)
        # While a void is missing, the stored record is the one that it should have removed, and not its replacement.
        if has_taken_effect and record.as_void not in missing:
            continue
        change = build_awaited_change(
            status, quantity, active_quantities=active_quantities, known_quantities=known_quantities
        )
        replaces_voided_record = status != "void" and record.as_void in voids
        if replaces_voided_record:
            change = change._replace(status=status if quantity in new_quantities else "new", is_replacement=True)
        missing[record._replace(status=change.status)] = change
    return missing


def _has_taken_effect(record: AwaitedRecord, revision_text: str | None, fill: StoredFill, created_at: str) -> bool:
    """Return whether a stored fill is already as a record asks, or was changed after the record's file was created."""
    if fill.reported_at > created_at:
        return True
    wanted_state = "voided" if record.status == "void" else "active"
    may_have_quantity = not record.quantity or record.quantity == fill.quantity  # It is empty if it was unreadable.
    may_have_text = revision_text is None or revision_text == fill.original
    return fill.state == wanted_state and may_have_quantity and may_have_text
