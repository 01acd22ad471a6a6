"""Define the columns of a study's table, and turn a fill into a row (rule 129).

Any field of a record can contain any text, because many checks only warn and an import checks little. So no text is copied.
Each cell is a date, a number, a code, a value from a fixed list, or a value from the drug table. An unknown value is empty.
"""

import re
from collections.abc import Collection, Sequence
from datetime import date
from decimal import Decimal
from functools import lru_cache
from typing import Final, NamedTuple

from handlers.dispensing.checks.record_dates import read_record_day
from handlers.drugs.derived_fields import find_drug_substances, is_buprenorphine
from handlers.drugs.substances import CLASSES, pick_strictest_schedule
from handlers.measures.fills import Fill, ParsedSupply
from handlers.patients.originals import Original
from handlers.program.policy import Policy
from handlers.reviews.supply import Supply, daily_mme
from handlers.reviews.supply_records import parse_day, read_reported_schedules
from messages.asap.values import canonical_quantity
from messages.files.formulas import escape_formula
from messages.values.ages import compute_age
from messages.values.identifiers import is_digits
from store.dispensing.drugs import Drug, DrugLookup
from store.measures.reading import QuarterRecord

_AGE_MAX: Final = 90
"""So few people are older that an age would identify them."""
_PLAUSIBLE_AGES: Final = range(121)
"""Any other age comes from a wrong birth date or a placeholder, such as January 1, 1900."""
_SEXES: Final = frozenset("FMNX")
_PAYMENT_TYPES: Final = frozenset({"01", "02", "03", "04", "05", "06", "07", "99"})
_US_ZIP: Final = re.compile(r"[0-9]{5}(?:-?[0-9]{4})?")
_MME_DECIMALS: Final = 12
"""With these, sums over millions of days and the threshold of 90 MME/day come out as in the quarterly measures."""
_SEPARATOR: Final = "+"
_YES: Final = "yes"
_NO: Final = "no"

_STATE_FIELD: Final = "PAT15"
_ZIP_FIELD: Final = "PAT16"
_COUNTRY_FIELD: Final = "PAT22"
_DATE_WRITTEN_FIELD: Final = "DSP03"


class StudyRow(NamedTuple):
    """The cells of one fill, in the order of the columns. docs/operations/study.md defines them.

    The file is sorted by these cells, so the patient and then the date filled come first.
    """

    patient: str
    filled_on: str
    written_on: str
    sold_on: str
    age: str
    sex: str
    state: str
    zip3: str
    animal: str
    ndc: str
    ingredient: str
    drug_class: str
    schedule: str
    long_acting: str
    quantity: str
    days_supply: str
    days_covered: str
    daily_mme: str
    not_assessed: str
    payment_type: str
    prescriber: str
    prescriber_role: str
    pharmacy: str
    review_needed: str
    review_made: str


class CodedPatient(NamedTuple):
    """The cells that are the same in all rows of a patient."""

    code: str
    is_animal: bool
    age: str = ""
    sex: str = ""


def describe_person(code: str, records: Sequence[QuarterRecord], day: date) -> CodedPatient:
    """Return a person's age on a day, and their sex. If merged records differ, the newest one that has a value counts."""
    newest_first = sorted(records, key=lambda stored: (stored.record.filled_on, stored.record.key), reverse=True)
    ages = (_compute_age(stored.born_on, day) for stored in newest_first)
    sexes = (stored.gender for stored in newest_first if stored.gender in _SEXES)
    return CodedPatient(code, is_animal=False, age=next(filter(None, ages), ""), sex=next(sexes, ""))


def _compute_age(born_text: str, day: date) -> str:
    born_on = parse_day(born_text)
    if born_on is None:
        return ""
    age = compute_age(born_on, day)
    return str(min(age, _AGE_MAX)) if age in _PLAUSIBLE_AGES else ""


def build_row(
    patient: CodedPatient,
    parsed: ParsedSupply,
    fill: Fill,
    *,
    prescriber: str,
    pharmacy: str,
    known: DrugLookup,
    policy: Policy,
    us_states: Collection[str],
) -> StudyRow:
    """Return the row of a fill, without the prescriber's role. ``prescriber`` and ``pharmacy`` are codes."""
    stored, original, supply = parsed
    state, zip3 = _read_residence(original, us_states)
    mme = daily_mme(supply) if fill.is_opioid else None
    # Some pharmacies enter the birth date as the date written. Only a newborn's prescription can really have it.
    has_birth_date = fill.written_on == stored.born_on and _compute_age(stored.born_on, supply.filled_on) != "0"
    # An imported fill without a date written is stored with its date filled.
    has_written_on = not has_birth_date and read_record_day(original, _DATE_WRITTEN_FIELD) is not None
    review_needed = "" if has_birth_date else _describe_review_need(parsed, fill, policy)
    return StudyRow(
        patient=patient.code,
        filled_on=supply.filled_on.isoformat(),
        written_on=fill.written_on if has_written_on else "",
        sold_on=supply.sold_on.isoformat() if supply.sold_on else "",
        age=patient.age,
        sex=patient.sex,
        state=state,
        zip3=zip3,
        animal=_YES if patient.is_animal else _NO,
        ndc=supply.product if _is_listed_ndc(supply, known) else "",
        ingredient=_list_ingredients(supply.drugs),
        drug_class=_list_classes(supply),
        schedule=_find_schedule(parsed, known),
        long_acting=_describe_long_acting(supply, fill),
        quantity=canonical_quantity(stored.record.quantity),
        days_supply=str(supply.days_supply or ""),
        days_covered=str(fill.days),
        daily_mme=_format_mme(mme),
        not_assessed=_explain_not_assessed(supply) if fill.is_not_assessed else "",
        payment_type=stored.payment_type if stored.payment_type in _PAYMENT_TYPES else "",
        prescriber=prescriber,
        prescriber_role="",
        pharmacy=pharmacy,
        review_needed=review_needed,
        review_made=_describe_review_made(fill, policy) if review_needed == _YES else "",
    )


def _read_residence(original: Original, us_states: Collection[str]) -> tuple[str, str]:
    """Return the patient's state and the first three digits of the ZIP code. A foreign postal code may have five digits too."""
    state = original(_STATE_FIELD).upper()
    zip_code = original(_ZIP_FIELD)
    is_us_state = state in us_states
    is_abroad = not is_us_state and bool(original(_COUNTRY_FIELD))
    zip3 = zip_code[:3] if not is_abroad and _US_ZIP.fullmatch(zip_code) else ""
    return state if is_us_state or not state else "other", zip3


def _is_listed_ndc(supply: Supply, known: DrugLookup) -> bool:
    """Return whether the drug table confirms that the product ID is an NDC. Other digits may be a phone number."""
    return supply.kind == "ndc" and is_digits(supply.product) and supply.product in known


@lru_cache(maxsize=4096)
def _list_ingredients(drugs: tuple[Drug, ...]) -> str:
    names = set()
    for drug in drugs:
        substances = "/".join(substance.name for substance in find_drug_substances(drug))
        names.add(" ".join(drug.composition.ingredient.split()) or substances)
    return escape_formula(_SEPARATOR.join(sorted(names - {""})))


def _list_classes(supply: Supply) -> str:
    if supply.kind == "cannabis":
        return "cannabis"
    classes = _classify(supply.drugs, is_clinic_methadone=supply.is_clinic_methadone)
    return classes or ("" if supply.is_unknown else "other")


@lru_cache(maxsize=4096)
def _classify(drugs: tuple[Drug, ...], *, is_clinic_methadone: bool) -> str:
    """Return the classes that the measures tell apart. No name contains another, so that a query can search for one."""
    classes = set()
    for drug in drugs:
        if is_buprenorphine(drug):
            classes.add("buprenorphine")
        elif drug.drug_class == "opioid" and is_clinic_methadone:
            classes.add("clinic_methadone")
        elif drug.drug_class in CLASSES:
            classes.add(drug.drug_class)
        elif drug.is_sedative:
            classes.add("sedative")
    return _SEPARATOR.join(sorted(classes))


def _find_schedule(parsed: ParsedSupply, known: DrugLookup) -> str:
    stored, original, supply = parsed
    schedules = [drug.schedule for drug in supply.drugs]
    if supply.is_unknown or supply.kind == "cannabis":
        reported_schedules = read_reported_schedules(stored.record, stored.original, original, known)
        return pick_strictest_schedule(*schedules, *reported_schedules)
    return pick_strictest_schedule(*schedules) or "none"


def _describe_long_acting(supply: Supply, fill: Fill) -> str:
    if fill.is_long_acting:
        return _YES
    has_known_release = all(drug.release for drug in supply.drugs if drug.drug_class == "opioid")
    return _NO if fill.is_opioid and has_known_release and not supply.is_unknown else ""


def _format_mme(mme: Decimal | None) -> str:
    return "" if mme is None else f"{mme:.{_MME_DECIMALS}f}".rstrip("0").removesuffix(".")


def _explain_not_assessed(supply: Supply) -> str:
    if supply.is_unknown:
        return "unknown_drug"
    if not supply.days_supply:
        return "no_days_supply"
    return "questionable_days_supply" if supply.is_doubted else "unknown_dose"


def _describe_review_need(parsed: ParsedSupply, fill: Fill, policy: Policy) -> str:
    """Return whether rule 51 required a review, or nothing if that cannot be told."""
    stored, _original, supply = parsed
    if fill.duty and fill.duty.needs_review:
        return _YES
    may_be_scheduled = fill.duty is not None or supply.is_unknown
    is_short = 0 < supply.days_supply <= policy.review_supply_days_max
    if is_short or not may_be_scheduled or not stored.record.has_duty:
        return _NO
    # The drug, the days' supply or the prescriber is unknown, or reviews were not yet recorded here.
    return ""


def _describe_review_made(fill: Fill, policy: Policy) -> str:
    if fill.duty and fill.duty.is_reviewed:
        return _YES
    may_be_in_earlier_system = fill.is_imported and policy.begins_on is None
    return "" if may_be_in_earlier_system else _NO
