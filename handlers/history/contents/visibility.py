"""Decide which fills each audience may see, in every kind of report (rules 88 and 98).

A hidden fill must also have no effect on what is shown. It could postpone the start of a refill, or be named as another
fill's duplicate, so an investigator's fills are built again from the visible records.
"""

from collections.abc import Collection, Sequence
from typing import Final

from handlers.history.contents.pharmacies import find_treatment_programs
from handlers.history.contents.supplies import Dispensed, filter_visible_fills
from handlers.outcomes import Refuse
from messages.history_report import Audience
from store.contract import Transaction
from store.dispensing import number_holders

TREATMENT_PROGRAM_NOTICE: Final = (
    "Reports for law enforcement leave out the records of dispensers that the pharmacy registry or their own records identify "
    "as opioid treatment programs (42 CFR Part 2). Every such report says so, whether or not any records were left out."
)


async def select_visible_fills(tx: Transaction, fills: Sequence[Dispensed], audience: Audience) -> list[Dispensed]:
    """Return the fills that this audience may see, in the same order."""
    visible = filter_visible_fills(fills, is_administrator=audience == "administrator")
    if audience != "investigator":
        return visible
    treatment_programs = await find_treatment_programs(tx, visible)
    return [fill for fill in visible if fill.record.dispenser not in treatment_programs]


async def refuse_treatment_programs(tx: Transaction, numbers: Collection[str], text: str, *, field: str) -> None:
    """Refuse what an investigator asks for, if one of these pharmacy numbers is or was a treatment program's."""
    if await number_holders.find_treatment_numbers(tx, numbers):
        raise Refuse("treatment_program", text, field=field)
