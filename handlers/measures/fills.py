"""Turn a patient's dispensation records into the fills that the quarterly measures count (rule 126).

A fill's supply starts on the day it was filled, even if an earlier supply has not run out.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal
from functools import lru_cache
from typing import Final, NamedTuple

from handlers.drugs.derived_fields import is_buprenorphine
from handlers.measures.quarters import DateRange, Quarter
from handlers.patients.namesakes import read_animal_name
from handlers.patients.originals import Original, read_original
from handlers.reviews.copies import find_older_copies
from handlers.reviews.refills import adjust_for_refills
from handlers.reviews.repeats import flag_repeats
from handlers.reviews.supply import Supply, daily_mme
from handlers.reviews.supply_records import build_supply
from messages.history_report import UNKNOWN_DAYS_MAX
from store.dispensing.drugs import Drug, DrugLookup
from store.dispensing.extracts import IMPORTED
from store.measures.reading import QuarterRecord
from store.reviews.treatments import RecordKey

_MEDICAID_PAYMENT_TYPE: Final = "02"
_PATIENT_STATE_FIELD: Final = "PAT15"


class ReviewDuty(NamedTuple):
    """The review status of a Schedule II to V record (rule 51). Only a prescription written in the quarter needs a review."""

    needs_review: bool
    is_reviewed: bool


@dataclass(slots=True)
class Fill:
    """One fill of a person.

    Args:
        prescriber: The prescriber's identifier, usually a DEA number.
        dispenser: The pharmacy's identifier, which is the same under all of its registered numbers.
        written_on: The date of the prescription, in ISO format.
        first_day: The day filled. Days are counted from the quarter's first, which is 0.
        days: The days that it is known to cover, from ``first_day`` on.
        covered: Those of them that lie in the quarter.
        is_in_quarter: Whether it was filled in the quarter.
        is_of_state: Whether the patient lives in the program's state. A missing state counts as that one.
        is_imported: Whether it was imported from the program's earlier system.
        is_opioid: Whether it has an opioid other than buprenorphine or a clinic's methadone.
        mme: The daily dose in morphine milligram equivalents. If that is unknown, it is 0 and ``is_not_assessed`` is set.
        is_not_assessed: Whether it may reach into the quarter, and something that is unknown about it could change a measure.
        duty: Its review status. None if it is not scheduled, or was filled before the quarter.
    """

    prescriber: str
    dispenser: str
    written_on: str
    original: Original
    first_day: int
    days: int
    covered: range
    is_in_quarter: bool
    is_of_state: bool
    is_medicaid: bool
    is_imported: bool
    is_opioid: bool
    is_long_acting: bool
    is_benzodiazepine: bool
    is_buprenorphine: bool
    mme: Decimal
    is_not_assessed: bool
    duty: ReviewDuty | None


class ParsedSupply(NamedTuple):
    """A record, the reader of its fields, and its drugs and dose."""

    stored: QuarterRecord
    original: Original
    supply: Supply


def build_fills(
    records: Sequence[QuarterRecord],
    known: DrugLookup,
    duties: Mapping[RecordKey, ReviewDuty],
    quarter: Quarter,
    state: str,
) -> list[Fill]:
    """Return the fills in the records of one patient, without those for animals.

    ``known`` has the records' drugs, and ``state`` is the postal abbreviation of the program's US state.
    """
    return [
        build_fill(parsed, duties.get(parsed.supply.key), quarter, state) for parsed in parse_supplies(records, known)
    ]


def parse_supplies(
    records: Sequence[QuarterRecord], known: DrugLookup, *, of_animals: bool = False
) -> list[ParsedSupply]:
    """Return the supplies in the records of one patient: either the person's, or those for animals.

    A fill that was reported twice is returned once.
    """
    copies = find_older_copies((stored.record, stored.owner, stored.reported_at) for stored in records)
    selected_records = []
    supplies = []
    for stored in records:
        original = read_original(stored.original)
        is_animal = read_animal_name(stored.species, original) is not None
        if is_animal == of_animals and stored.record.key not in copies:
            selected_records.append((stored, original))
            supply = build_supply(
                stored.record,
                stored.original,
                original,
                known,
                flags=stored.marks,
                reported_at=stored.reported_at,
                revision=stored.revision,
                began_as_new=stored.began_as_new,
            )
            supplies.append(supply.owned_by(stored.owner))
    repeats = _find_repeats_of_one_day(supplies)
    if any(supply.is_doubted for supply in supplies):
        # The dose of a questionable fill, such as 900 tablets for 3 days, depends on the fills before it.
        adjusted_supplies = {supply.key: supply for supply in adjust_for_refills(supplies)}
        supplies = [adjusted_supplies[supply.key] for supply in supplies]
    return [
        ParsedSupply(stored, original, supply)
        for (stored, original), supply in zip(selected_records, supplies, strict=True)
        if supply.key not in repeats
    ]


def _find_repeats_of_one_day(supplies: Sequence[Supply]) -> set[RecordKey]:
    """Return the records that a patient report counts as another record of the same pharmacy and date filled (rule 93).

    Statistics have no way to show a doubt, so a possible duplicate on another day counts as reported.
    """
    days = {supply.key: (supply.pharmacy, supply.filled_on) for supply in supplies}
    if len(set(days.values())) == len(days):
        return set()
    flagged = flag_repeats(sorted(supplies, key=lambda supply: (supply.received_on, supply.key)))
    return {
        record.key
        for record in flagged
        if record.is_repeat and record.same_as and days[record.same_as] == days[record.key]
    }


def build_fill(parsed: ParsedSupply, duty: ReviewDuty | None, quarter: Quarter | DateRange, state: str) -> Fill:
    """Return what a supply means for a quarter or another period."""
    stored, original, supply = parsed
    first_day = (supply.filled_on - quarter.first_on).days
    days = max(supply.days, 1)
    has_opioid, has_long_acting, has_buprenorphine = _classify_drugs(supply.drugs)
    # Methadone that an opioid treatment program dispenses for addiction is not counted as an opioid.
    is_opioid = has_opioid and not supply.is_clinic_methadone
    is_benzodiazepine = supply.holds("benzodiazepine")
    mme = daily_mme(supply) if is_opioid else Decimal(0)

    lacks_days_supply = (is_opioid or is_benzodiazepine) and not supply.has_days
    is_drug_unknown = supply.is_unknown
    is_incomplete = is_drug_unknown or mme is None or lacks_days_supply
    # A fill without a days' supply may last up to ``UNKNOWN_DAYS_MAX`` days.
    longest_possible_days = supply.days_supply or UNKNOWN_DAYS_MAX
    may_reach_quarter = -longest_possible_days < first_day < quarter.days
    return Fill(
        prescriber=supply.prescriber,
        dispenser=supply.pharmacy,
        written_on=stored.record.written_on,
        original=original,
        first_day=first_day,
        days=days,
        covered=range(max(first_day, 0), min(first_day + days, quarter.days)),
        is_in_quarter=0 <= first_day < quarter.days,
        is_of_state=original(_PATIENT_STATE_FIELD).upper() in ("", state),
        is_medicaid=stored.payment_type == _MEDICAID_PAYMENT_TYPE,
        is_imported=IMPORTED in stored.marks,  # ``marks`` has the record's flags
        is_opioid=is_opioid,
        is_long_acting=is_opioid and has_long_acting,
        is_benzodiazepine=is_benzodiazepine,
        is_buprenorphine=has_buprenorphine,
        mme=mme or Decimal(0),
        is_not_assessed=is_incomplete and may_reach_quarter,
        duty=duty,
    )


@lru_cache(maxsize=4096)
def _classify_drugs(drugs: tuple[Drug, ...]) -> tuple[bool, bool, bool]:
    """Return whether there is an opioid other than buprenorphine, a long-acting one, and buprenorphine."""
    opioids = [drug for drug in drugs if drug.drug_class == "opioid" and not is_buprenorphine(drug)]
    return bool(opioids), any(map(_is_long_acting, opioids)), any(map(is_buprenorphine, drugs))


def _is_long_acting(opioid: Drug) -> bool:
    name = (opioid.composition.ingredient or opioid.name).lower()
    return opioid.release == "extended" or opioid.route == "transdermal" or "methadone" in name
