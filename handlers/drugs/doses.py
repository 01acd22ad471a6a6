"""Work out the daily dose of a fill: morphine milligram equivalents (MME), and each ingredient's amount (rules 29, 93).

Each opioid has a conversion factor in ``mme.toml``.

For tablets, capsules and liquids::

    MME/day = mg in one unit * factor * quantity / days' supply

Example: 120 tablets of oxycodone/acetaminophen 10/325 mg for 30 days. Only the opioid counts, and its factor is 1.5, so the
dose is 10 * 1.5 * 120 / 30 = 60 MME/day.

A patch releases its drug at a fixed rate, so what counts is how many patches are worn at once::

    MME/day = mcg/h of one patch * patches worn at once * factor / days that a patch is worn

Example: 10 fentanyl patches of 25 mcg/h for 30 days. A patch lasts 3 days, so one is worn at a time. The factor, 7.2, covers
all 3 days, so the dose is 25 * 1 * 7.2 / 3 = 60 MME/day.

Buprenorphine counts as 0 MME, and is given in milligrams a day instead. A dose is never guessed. It is unknown for an
injection, a product with two opioids, a quantity in the wrong unit, or a result so large that the input must be wrong.
"""

from decimal import Context, Decimal, InvalidOperation
from functools import lru_cache
from types import MappingProxyType
from typing import Final, NamedTuple

from handlers.drugs.amounts import LabelStrength, format_decimal
from handlers.drugs.derived_fields import complete_drug
from handlers.drugs.forms import infer_quantity_unit
from handlers.drugs.ingredients import load_mme_factors, load_mme_tables, parse_ingredient_strengths
from handlers.drugs.substances import find_substances, split_words
from store.dispensing.drugs import Amount, Drug

MAX_DAILY_MME: Final = 5000
MAX_DAILY_BUPRENORPHINE_MG: Final = 100
MAX_DAILY_UNITS: Final = MappingProxyType({"each": 100, "mL": 1000})
"""Daily limits. Exceeding one of these three is treated as an error in the quantity or the days' supply."""
_MAX_GRAMS_PER_DAY: Final = 100
"""Nobody applies more of a gel in one day."""
MAX_PATCHES_WORN: Final = 10
"""The largest plausible number of patches worn at once."""
_DAYS_PER_PATCH: Final = MappingProxyType({"fentanyl": 3, "buprenorphine": 7})
"""How many days one patch is worn, according to its label."""
_PATCH_ROUNDING_ALLOWANCE: Final = Decimal("0.25")
"""An average of 1.75 patches counts as two worn at once. Less than that is one patch that is changed early."""
_MIN_PATCH_COVERAGE: Final = Decimal("0.5")
"""Patches that cover less than this share of the days' supply are implausible."""
UNIT_NAMES: Final = MappingProxyType({"01": "each", "02": "mL", "03": "g"})
"""The units of a quantity, by their code in field DSP11 of the ASAP reporting format."""
_MAX_QUANTITY: Final = 10**9
_MCG_PER_MG: Final = 1000
_HOURS_PER_DAY: Final = 24
_ROUNDING: Final = Context(prec=20)
"""``plus`` rounds to 20 digits, so that 3 mL of 10 mg/3 mL are 10 mg. A little less could miss a threshold."""


class Dose(NamedTuple):
    """The dose of one day. None means unknown. Buprenorphine has 0 MME, and only it has ``buprenorphine_mg``."""

    mme: Decimal | None = None
    buprenorphine_mg: Decimal | None = None


class DailyAmount(NamedTuple):
    """How much of one ingredient a fill gives: ``mg`` or ``mcg`` a day, or ``mcg/h`` from the patches that are worn at once."""

    ingredient: str
    amount: Decimal
    unit: str


def get_quantity_unit(drug: Drug) -> str:
    """Return the unit in which the product is counted: ``each``, ``mL``, ``g``, or an empty string if it is not known."""
    drug = complete_drug(drug)
    unit = drug.amounts[0].per if drug.amounts else infer_quantity_unit(drug.composition.form)
    return "each" if unit == "h" else unit  # a strength per hour is that of a patch


@lru_cache(maxsize=20_000)
def daily_dose(drug: Drug, quantity: str | Decimal, unit: str, days: int) -> Dose:
    """Return the daily dose of a fill of one product. Do not call this for a compound, whose quantity is that of the mixture.

    ``unit`` is the reported unit of the quantity, as its code (DSP11) or its name, and may be empty. ``days`` is the days'
    supply.
    """
    drug = complete_drug(drug)
    substances = find_substances(drug.composition.ingredient)
    opioids = [substance.name for substance in substances if substance.drug_class == "opioid"]
    if len(opioids) != 1:
        return Dose()
    opioid = opioids[0]
    unknown_dose = Dose(mme=Decimal(0)) if opioid == "buprenorphine" else Dose()

    strength = _find_strength(drug, opioid)
    count = _parse_quantity(quantity)
    if strength is None or count is None or days < 1:
        return unknown_dose
    reported_unit = UNIT_NAMES.get(unit, unit)
    if reported_unit not in ("", get_quantity_unit(drug)) or drug.route == "injection":
        return unknown_dose

    if strength.per == "h":
        dose = _compute_patch_dose(opioid, strength, count, days)
    else:
        dose = _compute_dose_from_units(drug, opioid, strength, count, days)
    return unknown_dose if dose is None else dose


def _find_strength(drug: Drug, opioid: str) -> Amount | None:
    """Return the strength of the opioid, or None unless exactly one of the drug's strengths belongs to it."""
    strengths = [
        strength
        for strength in drug.amounts or ()
        if any(substance.name == opioid for substance in find_substances(strength.ingredient))
    ]
    return strengths[0] if len(strengths) == 1 else None


def _parse_quantity(quantity: str | Decimal) -> Decimal | None:
    """Return the dispensed quantity as a positive number, or None if it is not usable."""
    try:
        count = Decimal(quantity)
    except InvalidOperation:
        return None
    return count if count.is_finite() and 0 < count < _MAX_QUANTITY else None


def _compute_dose_from_units(drug: Drug, opioid: str, strength: Amount, count: Decimal, days: int) -> Dose | None:
    """Return the daily dose from ``count`` tablets or milliliters, or None if it is unknown or implausible."""
    max_units_per_day = MAX_DAILY_UNITS.get(strength.per, 0)  # grams are a bulk powder or a cream, which have no dose
    if count / days > max_units_per_day:
        return None
    if opioid == "buprenorphine":
        daily_mg = strength.mg * count / days
        return Dose(mme=Decimal(0), buprenorphine_mg=daily_mg) if daily_mg <= MAX_DAILY_BUPRENORPHINE_MG else None
    factor = _find_mme_factor(opioid, drug)
    if factor is None:
        return None
    mg_per_unit = _convert_to_salt_mg(opioid, strength, drug)
    daily_mme = _ROUNDING.plus(mg_per_unit * factor * count) / days
    return Dose(daily_mme) if daily_mme <= MAX_DAILY_MME else None


def _find_mme_factor(opioid: str, drug: Drug) -> Decimal | None:
    """Return the MME of one milligram. It is unknown without a route, because an injection has another factor."""
    form = drug.composition.form
    guideline_factors = load_mme_factors()
    if drug.route == "oral" and opioid in guideline_factors:
        return guideline_factors[opioid]
    route = drug.route
    if opioid == "fentanyl" and route == "oral":
        # Fentanyl is never swallowed: a tablet dissolves in the mouth, even if its entry does not say so.
        route = "transmucosal"
    route_factors = load_mme_tables().get(route, {})
    keys_with_form = [f"{opioid} {word}" for word in split_words(form)]  # such as "fentanyl lozenge"
    for key in (opioid, *keys_with_form):
        if key in route_factors:
            return Decimal(route_factors[key])
    return None


def _convert_to_salt_mg(opioid: str, strength: Amount, drug: Drug) -> Decimal:
    """Return the strength in milligrams of the opioid's salt, to which the factors refer.

    Most labels give that already. Some extended-release capsules give the base: 9 mg of oxycodone are 10 mg of its salt.
    """
    is_extended_capsule = drug.release == "extended" and "cap" in drug.composition.form
    if not is_extended_capsule:
        return strength.mg
    salt_mg_by_base_mg = load_mme_tables()["as_salt"].get(f"{opioid} ER capsule", {})
    return Decimal(salt_mg_by_base_mg.get(format_decimal(strength.mg), strength.mg))


def _compute_patch_dose(opioid: str, strength: Amount, count: Decimal, days: int) -> Dose | None:
    """Return the daily dose of the patches that are worn at once. ``strength`` is what one patch releases in an hour."""
    days_per_patch = _DAYS_PER_PATCH.get(opioid)
    if days_per_patch is None:
        return None
    patches_worn = _count_patches_worn(count, days, days_per_patch)
    if patches_worn is None:
        return None
    if opioid == "buprenorphine":
        return Dose(mme=Decimal(0), buprenorphine_mg=strength.mg * _HOURS_PER_DAY * patches_worn)
    mcg_per_hour = strength.mg * _MCG_PER_MG * patches_worn
    return Dose(mcg_per_hour * load_mme_factors()[f"{opioid}_patch"] / days_per_patch)


def _count_patches_worn(count: Decimal, days: int, days_per_patch: int) -> int | None:
    """Return how many patches are worn at once, or None if that is implausible."""
    patches_worn = _infer_patches_worn(count, days, days_per_patch)
    return patches_worn if 0 < patches_worn <= MAX_PATCHES_WORN else None


def _infer_patches_worn(count: Decimal, days: int, days_per_patch: int) -> int:
    """Return how many patches the quantity implies at once, or 0 if they are too few for the days.

    A patch that is changed early releases no more in an hour. So 15 fentanyl patches for 30 days are one at a time, changed
    every 48 hours, and 20 are two at a time.
    """
    coverage = count * days_per_patch / days
    rounded_coverage = int(coverage + _PATCH_ROUNDING_ALLOWANCE)
    return 0 if coverage < _MIN_PATCH_COVERAGE else max(1, min(rounded_coverage, int(count)))


def count_daily_units(drug: Drug, count: Decimal, days: int) -> Decimal:
    """Return the units that are taken in a day, or the patches that are worn at once, however many they are."""
    if not drug.amounts or drug.amounts[0].per != "h":
        return count / days
    substance = find_substances(drug.composition.ingredient)[0]
    return Decimal(_infer_patches_worn(count, days, _DAYS_PER_PATCH.get(substance.name, 1)))


@lru_cache(maxsize=20_000)
def daily_amounts(drug: Drug, quantity: str | Decimal, unit: str, days: int) -> tuple[DailyAmount, ...]:
    """Return the daily amount of each controlled ingredient, and of gabapentin. Leave out what cannot be known.

    The arguments are those of ``daily_dose``, so do not call this for a compound. Insulin, naloxone and injections have no
    amount.
    """
    drug = complete_drug(drug)
    count = _parse_quantity(quantity)
    unit = UNIT_NAMES.get(unit, unit)
    if count is None or days < 1 or not drug.amounts:
        return ()
    if drug.route == "injection" or not _unit_matches_strength(drug, unit):
        return ()
    if drug.drug_class == "opioid":
        dose = daily_dose(drug, quantity, unit, days)
        if not (dose.mme or dose.buprenorphine_mg):
            return ()

    label_strengths = parse_ingredient_strengths(drug.composition.ingredient, drug.composition.strength)
    results = []
    for strength in drug.amounts:
        if not _needs_daily_amount(strength.ingredient):
            continue
        label_strength = label_strengths.get(strength.ingredient)
        daily_amount = _compute_daily_amount(drug, strength, label_strength, count, days)
        if daily_amount is not None:
            results.append(daily_amount)
    return tuple(results)


def _needs_daily_amount(ingredient: str) -> bool:
    """Return whether the ingredient is monitored, except those reported at any supply (insulin) or no longer controlled."""
    return any(not (substance.is_any_supply or substance.is_decontrolled) for substance in find_substances(ingredient))


def _unit_matches_strength(drug: Drug, unit: str) -> bool:
    """Return whether the quantity surely counts what the strength refers to.

    A gel may be counted in grams, packets or pumps, so for such a form the pharmacy must have reported the unit.
    """
    product_unit = get_quantity_unit(drug)
    form = drug.composition.form
    is_unambiguous = product_unit == infer_quantity_unit(form) or (not form and product_unit != "g")
    if is_unambiguous:
        return unit in ("", product_unit)
    return unit == product_unit and unit != "each" and bool(drug.route)  # a bulk powder has no route


def _compute_daily_amount(
    drug: Drug, strength: Amount, label_strength: LabelStrength | None, count: Decimal, days: int
) -> DailyAmount | None:
    """Return one ingredient's daily amount. ``strength`` is in milligrams, and ``label_strength`` in the label's own units."""
    if strength.per == "h":
        return _compute_patch_amount(strength, label_strength, count, days)
    if drug.route == "transdermal" and strength.per == "each":
        return None  # this is what a patch contains, and it releases only a part of that
    if count / days > MAX_DAILY_UNITS.get(strength.per, _MAX_GRAMS_PER_DAY):
        return None
    daily_mg = _ROUNDING.plus(strength.mg * count) / days
    if label_strength is not None and label_strength.unit == "mcg":
        return DailyAmount(strength.ingredient, daily_mg * _MCG_PER_MG, "mcg")
    return DailyAmount(strength.ingredient, daily_mg, "mg")


def _compute_patch_amount(
    strength: Amount, label_strength: LabelStrength | None, count: Decimal, days: int
) -> DailyAmount | None:
    """Return the rate of the patches. Those without an opioid are changed daily, and their label may give a day's amount."""
    ingredient = strength.ingredient
    substance = find_substances(ingredient)[0]
    patches_worn = _count_patches_worn(count, days, _DAYS_PER_PATCH.get(substance.name, 1))
    if patches_worn is None or label_strength is None:
        return None
    value, mass_unit, period_length, period_unit = label_strength  # such as 10 mg in 9 h
    if label_strength.is_hourly or not period_unit:
        return DailyAmount(ingredient, strength.mg * _MCG_PER_MG * patches_worn, "mcg/h")
    one_day = 1 if period_unit == "day" else _HOURS_PER_DAY
    if period_length > one_day:
        return None
    mg_per_patch = LabelStrength(value, mass_unit).amount(ingredient).mg
    return DailyAmount(ingredient, mg_per_patch * patches_worn, "mg")
