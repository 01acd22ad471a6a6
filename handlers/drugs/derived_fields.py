"""Derive the schedule, class, route and strength of a drug from its ingredients (rule 44).

A drug's schedule and its class, such as opioid, follow from the substances, which are looked up in ``substances.toml``.
What the source (the FDA or an operator) says counts only where that table has no answer.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from decimal import Decimal
from functools import lru_cache
from typing import Final

from handlers.drugs.amounts import LabelStrength, format_strength, read_strength
from handlers.drugs.forms import indicates_extended_release, infer_quantity_unit, infer_route
from handlers.drugs.ingredients import parse_ingredient_names, parse_ingredient_strengths
from handlers.drugs.substances import (
    CLASSES,
    SCHEDULES,
    Substance,
    determine_schedule,
    find_substances,
    find_suspect_word,
    pick_strictest_schedule,
    split_words,
)
from store.dispensing.drugs import Amount, Composition, Drug

_SCHEDULE: Final = re.compile(r"(?:schedule|c)?[- ]*(?:(?P<roman>ii|iii|iv|v)|(?P<digit>[2-5]))n?")
_CLASS_WORDS: Final = {
    "opioid": {"opioid", "opioids", "opiate", "opiates", "narcotic", "narcotics"},
    "benzodiazepine": {"benzodiazepine", "benzodiazepines", "benzo", "benzos", "bzd"},
    "stimulant": {"stimulant", "stimulants"},
}
_SEDATIVE_CLASSES: Final = frozenset("barbiturate benzodiazepine hypnotic sedative".split())
_CLEAR_CLASSES: Final = _SEDATIVE_CLASSES.union(CLASSES, "anticonvulsant cannabinoid other steroid".split())
"""One of these classes identifies an entry well enough, even without an ingredient."""
_PATCH_RATES: Final = frozenset(map(Decimal, "12 12.5 25 37.5 50 62.5 75 87.5 100".split()))
"""The rates, in mcg/h, in which fentanyl patches are made. Some listings leave out the hour, or say 72 hours."""
_PAIN_RELIEVERS: Final = ("acetaminophen", "aspirin", "ibuprofen")
_STRENGTH_UNITS_BY_COUNTING_UNIT: Final = {"each": ("each", "h"), "mL": ("mL", "g")}
"""What a strength may refer to, by the unit in which the form is counted. A tablet has no strength per mL."""


def read_schedule(text: str) -> str | None:
    """Return ``II`` for ``CII``, ``c-2`` or ``ii``, an empty string for an empty one, and None for anything else."""
    if not text.strip():
        return ""
    match = _SCHEDULE.fullmatch(text.strip().lower())
    if match is None:
        return None
    if match["roman"]:
        return match["roman"].upper()
    return SCHEDULES[int(match["digit"]) - 2]  # the first one is Schedule II


def normalize_class(text: str) -> str:
    """Return our name for a typed class: ``Narcotics`` is ``opioid``, but ``non-opioid`` is ``other``."""
    words = split_words(text)
    if not {"antagonist", "antagonists", "non", "not"}.isdisjoint(words):
        return "other"
    for drug_class, synonyms in _CLASS_WORDS.items():
        if synonyms.intersection(words):
            return drug_class
    return text.strip().lower()


def complete_drug(drug: Drug) -> Drug:
    """Return the drug with every field that follows from its ingredient, strength and form.

    ``amounts``, the strength as numbers, is None until that has been done.
    """
    return drug if drug.amounts is not None else _complete_entry(drug)


@lru_cache(maxsize=20_000)
def _complete_entry(entry: Drug) -> Drug:
    ingredient, strength, form = (" ".join(text.split()) for text in entry.composition)
    # A form is lowercase, except for abbreviations of its release: "ER tablet".
    form = re.sub(r"\b(er|ir|xr|sr|cr)\b", lambda match: match[0].upper(), form.lower())
    entry = replace(
        entry,
        schedule=read_schedule(entry.schedule) or "",
        drug_class=normalize_class(entry.drug_class),
        composition=Composition(ingredient, strength, form),
    )
    route = entry.route or infer_route(form)
    is_extended = indicates_extended_release(f"{form} {entry.release}", entry.name)
    drug = derive_fields(entry, route, is_extended)
    # A state may be stricter than the federal regulation, so a schedule that the operator may have given is never lowered.
    return replace(drug, schedule=pick_strictest_schedule(drug.schedule, entry.schedule))


def is_identified(drug: Drug) -> bool:
    """Return whether the class of the drug is known. A scheduled drug about which nothing else is known may be an opioid."""
    drug = complete_drug(drug)
    if drug.drug_class in CLASSES:
        return True
    substances = find_drug_substances(drug)
    if any(substance.schedule or substance.is_decontrolled for substance in substances):
        return True
    text = drug.composition.ingredient or drug.name
    if substances:
        # No known substance is scheduled, so a schedule could come from an additional, unknown ingredient.
        return not drug.schedule or len(parse_ingredient_names(text)) == 1
    if find_suspect_word(text):
        return False
    return not drug.schedule or not _CLEAR_CLASSES.isdisjoint(split_words(drug.drug_class))


def is_gabapentinoid(drug: Drug) -> bool:
    """Return whether the drug contains gabapentin or pregabalin."""
    return any(substance.name in ("gabapentin", "pregabalin") for substance in find_drug_substances(drug))


def is_buprenorphine(drug: Drug) -> bool:
    """Return whether the drug contains buprenorphine, alone or with naloxone."""
    return any(substance.name == "buprenorphine" for substance in find_drug_substances(drug))


def is_methadone(drug: Drug) -> bool:
    """Return whether the drug is methadone."""
    return "methadone" in (drug.composition.ingredient or drug.name).lower()


def is_treatment_medicine(drugs: Iterable[Drug]) -> bool:
    """Return whether a drug, or the ingredients of a compound, have methadone or buprenorphine and no other opioid."""
    opioids = [drug for drug in map(complete_drug, drugs) if drug.drug_class == "opioid"]
    return bool(opioids) and all(is_methadone(drug) or is_buprenorphine(drug) for drug in opioids)


def is_narcotic(drug: Drug) -> bool:
    """Return whether the drug is an opioid, or contains another narcotic, such as diphenoxylate (rule 53)."""
    return complete_drug(drug).drug_class == "opioid" or any(
        substance.is_narcotic for substance in find_drug_substances(drug)
    )


def find_drug_substances(drug: Drug) -> tuple[Substance, ...]:
    """Return the known substances in a drug's ingredients, or in its name if it lists none."""
    return find_substances(drug.composition.ingredient or drug.name)


def derive_fields(entry: Drug, route: str, is_extended: bool) -> Drug:
    """Return the drug with the fields that follow from its substances. ``entry`` has its source's schedule and class."""
    label = entry.composition
    substances = find_drug_substances(entry)
    strengths = _validate_strengths(parse_ingredient_strengths(label.ingredient, label.strength), label.form, route)
    amounts = tuple(strength.amount(name) for name, strength in strengths.items())
    names, strength_text = _normalize_wording(label, strengths)
    is_patch = any(amount.per == "h" for amount in amounts)  # Only a patch has a strength per hour.
    release = _derive_release(label.form, amounts, is_extended=is_extended or is_patch)
    form = _name_extended_form(label.form) if release == "extended" else label.form
    schedule = _derive_schedule(entry.schedule, substances, names, amounts, form)
    drug_class = _derive_class(entry.drug_class, substances, names)
    return replace(
        entry,
        schedule=schedule,
        drug_class=drug_class,
        composition=Composition("/".join(names), strength_text, form),
        amounts=amounts,
        route="transdermal" if is_patch and not route else route,
        release=release,
        is_sedative=_is_sedative(substances, drug_class),
        is_hidden=_is_hidden(substances, schedule, drug_class),
    )


def _normalize_wording(label: Composition, strengths: Mapping[str, LabelStrength]) -> tuple[Sequence[str], str]:
    """Return the ingredients' names and the strength as text. A label that says more than was parsed keeps its wording."""
    names = parse_ingredient_names(label.ingredient)
    if not strengths or len(read_strength(label.strength)) != len(names):
        return names, label.strength
    return list(strengths), format_strength([(strength.value, strength.measure) for strength in strengths.values()])


def _derive_release(form: str, amounts: Sequence[Amount], *, is_extended: bool) -> str:
    if is_extended or _is_too_strong_for_immediate_release(amounts):
        return "extended"
    return "immediate" if form else ""


def _name_extended_form(form: str) -> str:
    for base_form in ("tablet", "capsule", "suspension"):
        if base_form in form:
            return f"ER {base_form}"
    return form


def _derive_schedule(
    source_schedule: str, substances: Sequence[Substance], names: Sequence[str], amounts: Sequence[Amount], form: str
) -> str:
    """Return the strictest schedule of the substances, or the source's if none of them is or was controlled."""
    if not any(substance.schedule or substance.is_decontrolled for substance in substances):
        return source_schedule
    schedules = [determine_schedule(substance, names, amounts, form, source_schedule) for substance in substances]
    return pick_strictest_schedule(*schedules)


def _derive_class(source_class: str, substances: Sequence[Substance], names: Sequence[str]) -> str:
    """Return the class. The source's class counts if it may come from an ingredient that is not in the table."""
    classes = {substance.drug_class for substance in substances}
    has_unknown_ingredient = not all(map(find_substances, names))
    has_scheduled_substance = any(substance.schedule for substance in substances)
    if not names or not substances or (has_unknown_ingredient and not has_scheduled_substance):
        classes.add(source_class)
    for drug_class in CLASSES:
        if drug_class in classes:
            return drug_class
    return "" if source_class in CLASSES else source_class


def _is_sedative(substances: Sequence[Substance], drug_class: str) -> bool:
    if any(substance.is_sedative for substance in substances):
        return True
    return not _SEDATIVE_CLASSES.isdisjoint(split_words(drug_class))


def _is_hidden(substances: Sequence[Substance], schedule: str, drug_class: str) -> bool:
    """Return whether the drug's fills are shown to administrators only (rule 88)."""
    if not substances or schedule or drug_class in CLASSES:
        return False
    return all(substance.is_hidden for substance in substances)


def _validate_strengths(strengths: Mapping[str, LabelStrength], form: str, route: str) -> dict[str, LabelStrength]:
    """Return the strengths by ingredient if a product of this form can have them, and otherwise nothing."""
    validated = {}
    for name, listed in strengths.items():
        strength = _as_hourly_rate(name, listed) if _is_opioid_patch(name, listed, route) else listed
        if strength is None or not _is_plausible(name, strength.amount(name), form, route):
            return {}
        validated[name] = strength
    return {} if _are_strengths_swapped(validated) else validated


def _is_opioid_patch(name: str, strength: LabelStrength, route: str) -> bool:
    is_patch = route == "transdermal" or strength.of in ("h", "day")
    return is_patch and any(substance.drug_class == "opioid" for substance in find_substances(name))


def _as_hourly_rate(name: str, strength: LabelStrength) -> LabelStrength | None:
    """Return what a patch releases in an hour, or None if the label does not say. What it contains is of no use."""
    if strength.is_hourly or _is_fentanyl_patch_rate(name, strength):
        return strength._replace(size=Decimal(1), of="h")
    return None


def _is_plausible(name: str, amount: Amount, form: str, route: str) -> bool:
    """Return whether an ingredient's amount has a unit that fits the form, and is within the range of its substance."""
    allowed_units = None if route == "injection" else _STRENGTH_UNITS_BY_COUNTING_UNIT.get(infer_quantity_unit(form))
    if allowed_units and amount.per not in allowed_units:
        return False
    return all(substance.allows(amount) for substance in find_substances(name))


def _is_fentanyl_patch_rate(name: str, strength: LabelStrength) -> bool:
    """Return whether a strength such as ``25 mcg`` or ``25 mcg/72 h`` must mean a fentanyl patch's hourly rate."""
    return name == "fentanyl" and strength.unit == "mcg" and strength.value in _PATCH_RATES and strength.of in ("", "h")


def _are_strengths_swapped(strengths: Mapping[str, LabelStrength]) -> bool:
    """Return whether the strengths are not in the order of the names.

    A mixture has more pain reliever, and less naloxone, than it has of its main ingredient, which comes first.
    """
    mg_by_name = {name: strength.amount(name).mg for name, strength in strengths.items()}
    main_mg = next(iter(mg_by_name.values()), Decimal(0))
    has_too_little_pain_reliever = any(mg_by_name.get(name, main_mg) < main_mg for name in _PAIN_RELIEVERS)
    has_too_much_naloxone = mg_by_name.get("naloxone", main_mg) > main_mg
    return has_too_little_pain_reliever or has_too_much_naloxone


def _is_too_strong_for_immediate_release(amounts: Sequence[Amount]) -> bool:
    for amount in amounts:
        if amount.per != "each":
            continue
        for substance in find_substances(amount.ingredient):
            max_immediate_mg = substance.immediate_most
            if max_immediate_mg is not None and amount.mg > max_immediate_mg:
                return True
    return False
