"""A pharmacy is sold on both sites, and gets a new DEA number (rule 48)."""

from messages.dispenser import DispenserChanged
from tests.correction.story import LAST_REMEDY_DAY, Story, registry_entry
from tests.simulation.story.cast import with_check
from tests.simulation.story.script import CHIEF

_NEW_DEA, _MISTYPED_DEA = with_check("FS", 777001), with_check("FS", 777010)
_SALE_DAY = LAST_REMEDY_DAY + 1
"""The other mistakes are corrected by then, because their remedies name the pharmacy by its first number."""
_DAY_WITH_A_FILL = 6


def _sell(story: Story) -> None:
    """The seller reports a fill that was never dispensed, and the administrator mistypes the new number.

    The buyer voids that fill under the new number, in a file that repeats an earlier day.
    """
    pharmacy = story.pharmacies[0]
    records = story.files["clean"][pharmacy.dea, _DAY_WITH_A_FILL].action.records
    never_dispensed = records[0] | {"DSP02": "RXSOLD"}
    story.new_file(LAST_REMEDY_DAY, "17:00", [never_dispensed], "faulty")
    prescriber = next(person for person in story.prescribers if person.dea == never_dispensed["PRE02"])
    story.expect_symptom(_SALE_DAY, f"prescriptions of {prescriber.registration_id}", r"\.report\.fills\[RXSOLD\]")

    entry = registry_entry(pharmacy) | {"dispenser": pharmacy.dea, "administrator": CHIEF}
    story.do(_SALE_DAY, "12:00", DispenserChanged(**entry | {"dea": _MISTYPED_DEA}), "faulty")
    story.do(
        _SALE_DAY, "12:30", DispenserChanged(**entry | {"dea": _NEW_DEA}, wrong_numbers=(_MISTYPED_DEA,)), "faulty"
    )
    story.do(_SALE_DAY, "12:30", DispenserChanged(**entry | {"dea": _NEW_DEA}), "clean")
    resent = [record | {"PHA03": _NEW_DEA} for record in (*records, never_dispensed | {"DSP01": "02"})]
    story.new_file(_SALE_DAY, "14:00", resent, "faulty")


MISTAKES = {"pharmacy sold": _sell}
