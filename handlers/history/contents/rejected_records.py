"""Warn a clinical reader that a pharmacy's record about the patient has not taken effect (rules 47, 93)."""

from collections.abc import Iterable, Sequence

from handlers.dispensing.feedback.waiting_reports import find_by_patient, find_by_prescription
from handlers.history.contents.pharmacies import describe_pharmacies, load_owners
from handlers.history.contents.supplies import Dispensed
from handlers.patients.keys import Person
from handlers.program.policy import Policy
from handlers.reviews.treatments import add_days
from messages.history import Period
from messages.history_report import Caution
from store.contract import Transaction
from store.dispensing import pharmacy_numbers


async def warn_of_rejected_records(
    tx: Transaction, patients: Iterable[Person], fills: Sequence[Dispensed], period: Period, policy: Policy
) -> tuple[Caution, ...]:
    """Return the caution, if an awaited record could affect the period. ``fills`` include those from before it."""
    awaited = [
        *await find_by_patient(tx, patients),
        *await find_by_prescription(tx, {fill.record.key: fill.holder for fill in fills}),
    ]
    first_day, last_day = period.from_on.isoformat(), period.to_on.isoformat()
    # An earlier fill counts among the prescribers and pharmacies of the period's first days, or its supply may last.
    window_start = add_days(first_day, -policy.alert_window_days)
    lasting_days = {fill.record.filled_on for fill in fills if fill.supply.ends_on >= period.from_on}
    numbers = {
        record.dispenser
        for record in awaited
        if record.filled_on <= last_day
        and (
            not record.filled_on
            or record.filled_on >= window_start
            or record.ends_on >= first_day
            or record.filled_on in lasting_days
        )
    }
    if not numbers:
        return ()
    names = await _name_pharmacies(tx, numbers, [fill for fill in fills if fill.record.filled_on >= first_day])
    text = (
        f"A record for this patient from {names} has not been accepted, and is awaiting correction. "
        "A fill may be missing or incorrect. Please verify with the patient or the pharmacy."
    )
    return (Caution(code="records_rejected", text=text),)


async def _name_pharmacies(tx: Transaction, numbers: set[str], shown: Sequence[Dispensed]) -> str:
    """Name only the pharmacies of fills that the report shows. Another one may be a namesake's, or a treatment program."""
    register, owners = await load_owners(tx, shown)
    # The report prefers the name in a pharmacy's own files, which can differ among its numbers, as after a sale.
    pharmacies = await describe_pharmacies(tx, register, owners)
    by_number = {number: pharmacy.name for number, pharmacy in pharmacies.items() if number in register}
    by_entry = {register[number].dispenser: name for number, name in by_number.items()}
    entries = await pharmacy_numbers.load_entries(tx, numbers)
    names = {
        by_number.get(number) or by_entry.get(entries[number].dispenser) if number in entries else None
        for number in numbers
    }
    known = sorted(filter(None, names))
    unnamed = ["another pharmacy" if known else "a pharmacy"] if None in names else []
    return " and ".join(known + unnamed)
