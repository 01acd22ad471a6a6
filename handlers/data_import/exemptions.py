"""Import the exemption in a dispenser's row (rules 43 and 130).

An exemption is recognized by its reason and its first day. A later row can move its end, unless that was set in this system.
"""

from datetime import date, timedelta
from typing import Final

from handlers.context import AnyContext
from handlers.data_import.tally import AcceptedRow, RowRefused
from handlers.dispensing.days.gaps import restore_gaps
from handlers.dispensing.registry.dispensers import find_contradicting_fill
from handlers.dispensing.registry.treatment_programs import protect_exempt_dispenser
from handlers.program.dates import format_long_date
from messages.errors import FieldFault
from messages.import_ import ImportedDispenser
from store.data_import import imports
from store.data_import.imports import StoredExemption
from store.dispensing.dispensers import Dispenser

_EDITED: Final = (
    "was not applied, because this exemption's end may have been set in this system. Change it in the portal"
)
_END_KEPT: Final = "is empty, but the stored exemption has an end date, which was kept"


async def check_exemption(context: AnyContext, row: ImportedDispenser, existing: Dispenser) -> None:
    """Reject a row that would exempt days for which the dispenser has reported fills."""
    if not (row.exemption and row.exempt_from_on):
        return
    stored = await imports.find_exemption(context.tx, existing.dispenser, row.exemption, row.exempt_from_on)
    if stored is not None and not _extends(row, stored):
        return
    if last_day := await find_contradicting_fill(
        context, existing, row.exemption, row.exempt_from_on, row.exempt_to_on
    ):
        text = f"must be after {format_long_date(last_day)}, because the dispenser has reported fills for that day"
        raise RowRefused("exempt_from_on", text)


async def store_exemption(context: AnyContext, row: ImportedDispenser, dispenser: Dispenser) -> AcceptedRow:
    """Store the row's exemption, or its new end."""
    if not (row.exemption and row.exempt_from_on):
        return AcceptedRow(is_changed=False)
    tx, key = context.tx, dispenser.dispenser
    stored = await imports.find_exemption(tx, key, row.exemption, row.exempt_from_on)
    if stored is None:
        await imports.insert_exemption(tx, key, row.exemption, row.exempt_from_on, row.exempt_to_on, seq=context.seq)
        # If the reason is a treatment program, this hides the dispenser's fills from law enforcement (rule 98).
        await protect_exempt_dispenser(tx, key, row.exemption)
        return AcceptedRow(is_changed=True)
    return await _move_end(context, row, dispenser, stored)


async def _move_end(
    context: AnyContext, row: ImportedDispenser, dispenser: Dispenser, stored: StoredExemption
) -> AcceptedRow:
    """Give a stored exemption the row's end, or warn that its own end was kept."""
    row_end = row.exempt_to_on or date.max
    if row_end == stored.to_on:
        return AcceptedRow(is_changed=False)
    if _must_keep_end(row, stored):
        text = _EDITED if stored.is_edited else _END_KEPT
        return AcceptedRow(is_changed=False, differences=[FieldFault(field="exempt_to_on", code="changed", text=text)])
    await imports.set_exemption_end(context.tx, stored, row_end)
    is_shortened = row_end < stored.to_on
    if is_shortened:  # The dispenser owes reports for the days that are no longer exempt.
        await restore_gaps(context, dispenser, row_end + timedelta(days=1), stored.to_on)
    return AcceptedRow(is_changed=True)


def _must_keep_end(row: ImportedDispenser, stored: StoredExemption) -> bool:
    """Return whether the stored end stays, because it was set in this system, or because the row has none."""
    return stored.is_edited or row.exempt_to_on is None


def _extends(row: ImportedDispenser, stored: StoredExemption) -> bool:
    return not _must_keep_end(row, stored) and (row.exempt_to_on or date.max) > stored.to_on
