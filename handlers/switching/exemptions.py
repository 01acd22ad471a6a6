"""Import the exemption in a dispenser's row (rules 43 and 130).

An exemption is recognized by its reason and its first day. A later row can move its end, unless that was set in this system.
"""

from __future__ import annotations

from datetime import date, timedelta
from typing import Final

from handlers.context import AnyContext
from handlers.dispensing.days.gaps import restore_gaps
from handlers.dispensing.registry.dispensers import find_contradicting_fill
from handlers.dispensing.registry.treatment_programs import protect_exempt_dispenser
from handlers.program.dates import format_long_date
from handlers.switching.tally import AcceptedRow, RowRefused
from messages.errors import FieldFault
from messages.import_ import ImportedDispenser
from store.dispensing.dispensers import Dispenser
from store.switching import imports
from store.switching.imports import StoredExemption

_EDITED: Final = (
    "was not applied, because this exemption's end may have been set in this system. Change it in the portal"
)
_END_KEPT: Final = "is empty, but the stored exemption has an end date, which was kept"


async def check_exemption(context: AnyContext, row: ImportedDispenser, existing: Dispenser) -> None:
    """Reject a row that would exempt days for which the dispenser has reported fills."""
    if not (row.exemption and row.exempt_from_on):
        return
    stored = await imports.find_exemption(context.tx, existing.dispenser, row.exemption, row.exempt_from_on)
    if stored is not None and _choose_end(row, stored) <= stored.to_on:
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
        await protect_exempt_dispenser(tx, key, row.exemption)
        return AcceptedRow(is_changed=True)
    to_on = _choose_end(row, stored)
    if to_on != (row.exempt_to_on or date.max):
        text = _EDITED if stored.is_edited else _END_KEPT
        return AcceptedRow(is_changed=False, differences=[FieldFault(field="exempt_to_on", code="changed", text=text)])
    if to_on != stored.to_on:
        await imports.set_exemption_end(tx, stored, to_on)
    if to_on < stored.to_on:
        await restore_gaps(context, dispenser, to_on + timedelta(days=1), stored.to_on)
    return AcceptedRow(is_changed=to_on != stored.to_on)


def _choose_end(row: ImportedDispenser, stored: StoredExemption) -> date:
    return stored.to_on if stored.is_edited or row.exempt_to_on is None else row.exempt_to_on
