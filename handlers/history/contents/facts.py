"""Find the clinical facts that a reader should know although no risk indicator covers them (rule 92).

A fact is a sentence in the patient report. It is not an alert and sends no email. The facts follow recommendations 4, 8
and 11 of the CDC's 2022 opioid guideline.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from datetime import date
from typing import Final

from handlers.drugs.derived_fields import is_buprenorphine, is_gabapentinoid
from handlers.history.contents.supplies import Dispensed
from handlers.patients.keys import Person, patient_key
from handlers.patients.unprojected_records import UnprojectedRecords
from handlers.program.dates import format_count
from handlers.reviews.assessment import RuleAssessment, Span
from handlers.reviews.projection import read_patient_record
from handlers.reviews.treatments import DAY
from messages.asap.fields import ANIMAL
from messages.history_report import Fact, Fill
from messages.values.date_display import format_date
from messages.values.sentences import join_with_and
from store.contract import Row
from store.history import fills as stored_fills
from store.reviews.treatments import load_patient_records, to_month_number

_CAREFUL_MME: Final = 50
"""The daily dose from which the CDC advises particular care."""
_ANIMAL_FILLS_MAX: Final = 1000
_SEX_CODES: Final = ("F", "M", "U")

type _Drug = tuple[str, str]
"""A drug's category and ingredient. The category is sedative, gabapentinoid, opioid, or treatment (of opioid addiction)."""
type _Describer = Callable[[Collection[_Drug]], str]
"""Describes a combination among drugs that are used at the same time, or returns an empty string if it is not there."""


def find_drug_combinations(found: Sequence[Dispensed], fills: Sequence[Fill], span: Span) -> list[Fact]:
    """Return a fact for each risky combination of drugs, with the last day within the span on which it was in use.

    ``fills`` are the report's lines for the dispensations in ``found``, in the same order.
    """
    drugs_by_fill = [
        (fill, set(_classify_drugs(dispensed)))
        for dispensed, fill in zip(found, fills, strict=True)
        if not (dispensed.supply.is_superseded or dispensed.supply.may_be_animal)
    ]
    combinations: Mapping[str, tuple[set[str], _Describer]] = {
        "several_sedatives": ({"sedative"}, _describe_several_sedatives),
        "treatment_with_opioid": ({"treatment", "opioid"}, _describe_treatment_with_opioid),
        "opioid_with_gabapentinoid": ({"treatment", "opioid", "gabapentinoid"}, _describe_opioid_with_gabapentinoid),
    }
    all_drugs = {drug for _, drugs in drugs_by_fill for drug in drugs}
    facts = []
    for code, (categories, describe) in combinations.items():
        relevant_drugs = {(category, ingredient) for category, ingredient in all_drugs if category in categories}
        if not describe(relevant_drugs):  # If the whole history lacks the combination, so does every single day.
            continue
        relevant_fills = [(fill, shared) for fill, drugs in drugs_by_fill if (shared := drugs & relevant_drugs)]
        last_use = _find_last_combined_use(relevant_fills, span, describe)
        if last_use:
            day, description = last_use
            line_numbers = tuple(fill.no for fill, _ in relevant_fills if fill.starts_on <= day <= fill.ends_on)
            facts.append(Fact(code=code, text=f"{_format_day(day, span)}: {description}.", fills=line_numbers))
    return facts


def about_dose(mme: RuleAssessment, span: Span, threshold: float) -> list[Fact]:
    """Return a fact about the last daily MME of 50 or more, unless it reached the threshold and so has an indicator."""
    # A level is a run of days with the same daily dose. The levels are oldest first.
    last_level = next((level for level in reversed(mme.levels) if level.value >= _CAREFUL_MME), None)
    if last_level is None or last_level.value >= threshold:
        return []
    qualifier = "" if mme.is_complete else "at least "
    text = f"{_format_day(last_level.last_on, span)}: {qualifier}{last_level.value:g} MME/day."
    advice = (
        f"At {_CAREFUL_MME} MME/day or more, the CDC recommends reassessing benefits and risks and offering naloxone."
    )
    return [Fact(code="fifty_mme", text=f"{text} {advice}")]


async def about_animals(unprojected: UnprojectedRecords, owner: Collection[Person], span: Span) -> list[Fact]:
    """Return a fact if animals have fills under the patient's name and birth date. ``owner`` has the patient's name variants."""
    # A record may give the animal's sex instead of the owner's, so every sex is tried.
    # Records are stored under a patient key, which is a hash of the names, birth date, sex and species.
    animal_keys = {patient_key(variant._replace(gender=sex, species=ANIMAL)) for variant in owner for sex in _SEX_CODES}
    # The newest records are not yet indexed by patient key, and can be found only by birth date.
    await unprojected.read(variant.born_on for variant in owner)
    first_day = span.first_on.isoformat()
    last_day = span.last_on.isoformat()
    projected_rows: Sequence[Row] = ()
    # Few patients have any, and the index is cheaper to read than the records. But it may still have a voided one.
    if await load_patient_records(unprojected.tx, dict.fromkeys(animal_keys, to_month_number(first_day))):
        projected_rows = await stored_fills.load_by_patient_keys(
            unprojected.tx, animal_keys, from_on=span.first_on, to_on=span.last_on, limit=_ANIMAL_FILLS_MAX
        )
    unprojected_rows = (row for row in unprojected.rows if row["species"] == ANIMAL)
    fill_keys = {
        record.key
        for record in map(read_patient_record, (*projected_rows, *unprojected_rows))
        if record.patient_key in animal_keys and first_day <= record.filled_on <= last_day
    }
    if not fill_keys:
        return []
    text = (
        f"Pharmacies reported {format_count(len(fill_keys), 'fill')} in this period for animals whose owner has this name and "
        "date of birth. Those fills are not included in this report. To view them, search for an animal patient."
    )
    return [Fact(code="animals_have_fills", text=text)]


def _classify_drugs(dispensed: Dispensed) -> Iterator[_Drug]:
    for drug in dispensed.drugs:
        ingredient = (drug.composition.ingredient or drug.name).lower()
        if drug.is_sedative:
            yield "sedative", ingredient
        if is_gabapentinoid(drug):
            yield "gabapentinoid", ingredient
        if is_buprenorphine(drug):
            yield "treatment", "buprenorphine"
        elif dispensed.supply.is_clinic_methadone:
            yield "treatment", "methadone from a treatment program"
        elif drug.drug_class == "opioid":
            yield "opioid", ingredient


def _find_last_combined_use(
    fills: Sequence[tuple[Fill, set[_Drug]]], span: Span, describe: _Describer
) -> tuple[date, str] | None:
    """Return the last day on which the drugs in use form the combination, and its description.

    The search goes backward in time. A drug enters the count on the last day of its supply, and leaves it on the day before
    the first. For supplies on days 1 to 10 and 5 to 20, day 20 has one drug and day 10 has both, so day 10 is returned.
    """
    changes_by_day: dict[date, Counter[_Drug]] = {}
    for fill, drugs in fills:
        first_on = max(fill.starts_on, span.first_on)
        last_on = min(fill.ends_on, span.last_on)
        if first_on <= last_on:
            changes_by_day.setdefault(last_on, Counter()).update(drugs)
            changes_by_day.setdefault(first_on - DAY, Counter()).subtract(drugs)
    in_use: Counter[_Drug] = Counter()
    for day in sorted(changes_by_day, reverse=True):
        in_use.update(changes_by_day[day])
        description = describe(+in_use)  # The unary plus drops the drugs whose count is zero.
        if description:
            return day, description
    return None


def _describe_several_sedatives(drugs: Collection[_Drug]) -> str:
    return f"{len(drugs)} concurrent sedatives ({_list_ingredients(drugs, 'sedative')})" if len(drugs) > 1 else ""


def _describe_treatment_with_opioid(drugs: Collection[_Drug]) -> str:
    treatment = _list_ingredients(drugs, "treatment")
    opioids = _list_ingredients(drugs, "opioid")
    return f"{treatment} with another opioid ({opioids})" if treatment and opioids else ""


def _describe_opioid_with_gabapentinoid(drugs: Collection[_Drug]) -> str:
    opioids = _list_ingredients(drugs, "opioid", "treatment")
    gabapentinoids = _list_ingredients(drugs, "gabapentinoid")
    return f"an opioid with a gabapentinoid ({opioids} with {gabapentinoids})" if opioids and gabapentinoids else ""


def _list_ingredients(drugs: Collection[_Drug], *categories: str) -> str:
    return join_with_and(sorted({ingredient for category, ingredient in drugs if category in categories}))


def _format_day(day: date, span: Span) -> str:
    return "Today" if span.is_today and day == span.last_on else f"Most recently on {format_date(day)}"
