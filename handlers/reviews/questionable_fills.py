"""Find the fills whose records may hide a higher dose, and calculate that dose (rule 29).

A supply is questionable if its quantity is excessive or in the wrong unit, if its days' supply is implausibly long, if it
was taken for a duplicate report but may be a second fill, or if it may be an animal's. A patient report says "unable to
determine" for such fills. A prescriber who opens no report gets an alert that gives the reason.
"""

from collections.abc import Collection
from dataclasses import replace
from operator import attrgetter
from typing import Final

from handlers.drugs.doses import Dose
from handlers.reviews.repeats import flag_repeats
from handlers.reviews.supply import Supply, daily_mme
from store.fill_rows import read_fill_key
from store.reviews.treatments import RecordKey

_CORRECTED_DAYS_MAX: Final = 3
"""A corrected date filled is usually the date written or the date of pickup, so it is at most a weekend away."""


def find_worst_case_supplies(supplies: Collection[Supply]) -> dict[RecordKey, Supply]:
    """Return each questionable supply in its worst case, under its original key."""
    opioids = sorted((supply for supply in supplies if supply.holds("opioid")), key=attrgetter("received_on"))
    flagged_by_key = {supply.key: supply for supply in flag_repeats(opioids)}
    worst_cases = {supply.key: supply.as_persons() for supply in supplies if supply.may_be_animal}
    for supply in opioids:
        worst_case = assume_highest_dose(supply.as_persons())
        record = flagged_by_key[supply.key]
        # ``same_as`` is the key of the record that counts instead.
        if record.is_repeat and record.same_as and _may_be_another_fill(record, flagged_by_key[record.same_as]):
            worst_case = _make_separate_fill(worst_case)
        if worst_case is not supply:
            worst_cases[supply.key] = worst_case
    return worst_cases


def assume_highest_dose(opioid: Supply) -> Supply:
    """Return a supply with the dose that a questionable quantity or days' supply may hide."""
    return _concentrate_dose(_take_quantity_literally(opioid))


def _take_quantity_literally(supply: Supply) -> Supply:
    doubt = supply.quantity_doubt
    if doubt is None or not doubt.literal_mme or supply.is_treatment:
        return supply
    return replace(supply, dose=Dose(mme=doubt.literal_mme))


def _concentrate_dose(supply: Supply) -> Supply:
    """Spread the quantity of an implausible days' supply over the days that are believed.

    For example, 6 morphine milligram equivalents (MME) a day for a stated 300 days become 60 MME a day for 30 days.
    """
    if not supply.is_doubted:  # The days' supply is plausible.
        return supply
    mme = daily_mme(supply)
    if not mme:
        return supply
    believed_days = supply.days
    return replace(supply, days_supply=believed_days, dose=Dose(mme=mme * supply.days_supply / believed_days))


def _may_be_another_fill(repeat: Supply, counted: Supply) -> bool:
    """Return whether a whole supply came again. A correction has nearly the same date, and a partial fill has its own days."""
    if repeat.version.may_have_begun_as_new or counted.version.may_have_begun_as_new:
        return not repeat.is_superseded
    return repeat.days == counted.days and abs((repeat.filled_on - counted.filled_on).days) > _CORRECTED_DAYS_MAX


def _make_separate_fill(supply: Supply) -> Supply:
    """Give a supply a prescription number that only the records of its day share."""
    key = read_fill_key(supply.key)
    return replace(supply, key=key._replace(prescription_number=f"{key.prescription_number} {supply.filled_on}"))
