"""Classify a product from a row of the FDA's directory, an entry that an operator typed, or an old stored row (rule 44).

A product is monitored, not monitored, or unknown. A monitored one gets a schedule (the DEA's level of control, II to V), a
class (such as opioid), a route and a strength. These follow from its substances, which are looked up in ``substances.toml``.
What the source (the FDA or the operator) says counts only where that table leaves the question open. Each difference becomes
a ``ProductNote`` for the operator who loads the file.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from decimal import Decimal
from difflib import get_close_matches
from functools import lru_cache
from typing import Final, Literal, NamedTuple

from handlers.drugs.amounts import LabelStrength, format_strength, read_strength
from handlers.drugs.forms import indicates_extended_release, infer_quantity_unit, infer_route
from handlers.drugs.ingredients import parse_ingredient_names, parse_ingredient_strengths, read_composition
from handlers.drugs.substances import (
    CLASSES,
    SCHEDULES,
    Substance,
    determine_schedule,
    find_substances,
    find_suspect_word,
    is_harmless,
    pick_strictest_schedule,
    split_words,
)
from store.dispensing.drugs import Amount, Composition, Drug

_NAME_CHARS_MAX: Final = 120
_SCHEDULE: Final = re.compile(r"(?:schedule|c)?[- ]*(?:(?P<roman>ii|iii|iv|v)|(?P<digit>[2-5]))n?")
_CLASS_WORDS: Final = {
    "opioid": {"opioid", "opioids", "opiate", "opiates", "narcotic", "narcotics"},
    "benzodiazepine": {"benzodiazepine", "benzodiazepines", "benzo", "benzos", "bzd"},
    "stimulant": {"stimulant", "stimulants"},
}
_SEDATIVE_CLASSES: Final = frozenset("barbiturate benzodiazepine hypnotic sedative".split())
_CLEAR_CLASSES: Final = _SEDATIVE_CLASSES.union(CLASSES, "anticonvulsant cannabinoid other steroid".split())
"""One of these classes identifies an entry well enough, even without an ingredient."""
_FDA_CLASS: Final = re.compile(r"(opioid) agonist|(benzodiazepine)s? \[|nervous system (stimulant)", re.IGNORECASE)
_PATCH_RATES: Final = frozenset(map(Decimal, "12 12.5 25 37.5 50 62.5 75 87.5 100".split()))
"""The rates, in mcg/h, in which fentanyl patches are made. Some listings leave out the hour, or say 72 hours."""
_HOMEOPATHIC_UNIT_PREFIX: Final = "[hp_"
_KIT_WORDS: Final = frozenset({"kit", "pack"})
_PAIN_RELIEVERS: Final = ("acetaminophen", "aspirin", "ibuprofen")
_STRENGTH_UNITS_BY_COUNTING_UNIT: Final = {"each": ("each", "h"), "mL": ("mL", "g")}
"""What a strength may refer to, by the unit in which the form is counted. A tablet has no strength per mL."""
_MISSPELLING_SIMILARITY: Final = 0.8


class ProductNote(NamedTuple):
    """A message about a product for the operator who loads it.

    ``kind`` says that a missing value was ``completed``, a wrong one was ``corrected``, the facts are ``disagreeing``, the
    ``strength`` is unusable, or the product is ``unknown``.
    """

    kind: Literal["completed", "corrected", "disagreeing", "strength", "unknown"]
    text: str


class Classification(NamedTuple):
    """A product's classification. Only a monitored one has a ``drug``. An ``unknown`` one must not be treated as harmless."""

    verdict: Literal["monitored", "not_monitored", "unknown"]
    drug: Drug | None = None
    notes: tuple[ProductNote, ...] = ()


_NOT_MONITORED: Final = Classification("not_monitored")


class _IngredientCells(NamedTuple):
    """The FDA's three parallel, semicolon-separated lists. The last two are empty if the strengths cannot be trusted."""

    substances: str
    strengths: str = ""
    units: str = ""


class WrongValue(ValueError):
    """A value that an operator typed cannot be used. ``text`` continues a sentence about the ``column``."""

    def __init__(self, column: str, text: str) -> None:
        super().__init__(f"{column}: {text}")
        self.column = column
        self.text = text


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


def classify_product(ndc: str, row: Mapping[str, str | None]) -> Classification:
    """Classify a row of the FDA's ``product.txt``."""
    substance_text = row.get("SUBSTANCENAME") or ""
    generic_name = row.get("NONPROPRIETARYNAME") or ""
    brand_name = row.get("PROPRIETARYNAME") or ""
    schedule_text = (row.get("DEASCHEDULE") or "").strip()
    suspicious_word = find_suspect_word(f"{substance_text};{generic_name};{brand_name}")
    if not (suspicious_word or schedule_text):
        return _classify_unsuspicious_row(row, substance_text, generic_name, brand_name)

    fda_schedule = read_schedule(schedule_text) or ""
    judgement = _classify_by_substances(ndc, row, fda_schedule, substance_text, generic_name, brand_name)
    if judgement is not None:
        return judgement
    if suspicious_word:
        return _classify_as_unknown(f"'{suspicious_word}' suggests a monitored substance")
    return _classify_as_unknown(f"the FDA gives the schedule {schedule_text}")


def _classify_by_substances(
    ndc: str, row: Mapping[str, str | None], fda_schedule: str, substance_text: str, generic_name: str, brand_name: str
) -> Classification | None:
    """Classify a row that may be monitored. Return None if it has neither a usable substance nor a schedule."""
    units = row.get("ACTIVE_INGRED_UNIT") or ""
    listed_substances = find_substances(substance_text)
    name_substances = find_substances(generic_name) or find_substances(brand_name)
    if listed_substances:
        if not fda_schedule and _HOMEOPATHIC_UNIT_PREFIX in units:
            return _classify_homeopathic(listed_substances)
        missing_name = _find_unlisted_substance(listed_substances, name_substances)
        if missing_name:
            note = ProductNote(
                "disagreeing", f"its name has {missing_name}, but its substances are {substance_text.lower()}"
            )
            cells = _IngredientCells(f"{substance_text};{missing_name}")
            return _classify_fda_row(ndc, row, fda_schedule, cells, note)
    elif name_substances and (fda_schedule or not substance_text.strip()):
        # A kit has no substances, and some rows have a wrong one. Their strengths then belong to something else.
        substance_names = [substance.name for substance in name_substances]
        names = parse_ingredient_names(generic_name) if find_substances(generic_name) else substance_names
        note = ProductNote("completed", f"the substance is taken from its name: {name_substances[0].name}")
        return _classify_fda_row(ndc, row, fda_schedule, _IngredientCells(";".join(names)), note)
    elif not fda_schedule:
        return None
    cells = _IngredientCells(
        substances=substance_text or generic_name or brand_name,
        strengths=row.get("ACTIVE_NUMERATOR_STRENGTH") or "",
        units=units,
    )
    return _classify_fda_row(ndc, row, fda_schedule, cells)


def classify_bulk_product(ndc: str, row: Mapping[str, str | None]) -> Classification:
    """Classify a row of the FDA's ``unfinished_product.txt``. Its strength, a purity or a drum's content, is dropped."""
    verdict, drug, notes = classify_product(ndc, row)
    if drug is not None:
        drug = replace(drug, composition=drug.composition._replace(strength=""), amounts=())
    return Classification(verdict, drug, tuple(note for note in notes if note.kind != "strength"))


def _classify_homeopathic(substances: Sequence[Substance]) -> Classification:
    if any(substance.drug_class == "opioid" for substance in substances):
        return _classify_as_unknown("it is a homeopathic opioid without a schedule")
    return _NOT_MONITORED


def _find_unlisted_substance(listed_substances: Sequence[Substance], name_substances: Sequence[Substance]) -> str:
    """Return a scheduled substance that is in the product's name but not in its list of substances, or an empty string.

    Opium is measured by its morphine, and a name may say amphetamine for dextroamphetamine. Neither is a contradiction.
    """
    stimulant_schedules = {substance.schedule for substance in listed_substances if substance.drug_class == "stimulant"}
    lists_morphine = any(substance.name == "morphine" for substance in listed_substances)
    for substance in name_substances:
        if not substance.schedule or substance in listed_substances:
            continue
        if lists_morphine and substance.name in ("opium", "paregoric"):
            continue
        if substance.drug_class == "stimulant" and substance.schedule in stimulant_schedules:
            continue
        return substance.name
    return ""


def _classify_unsuspicious_row(
    row: Mapping[str, str | None], substance_text: str, generic_name: str, brand_name: str
) -> Classification:
    """Classify a row without a schedule in which no word suggests a monitored substance."""
    if not substance_text.strip():
        words = set(split_words(generic_name))
        is_over_the_counter = "OTC" in (row.get("PRODUCTTYPENAME") or "")
        is_kit_with_only_a_brand = generic_name == brand_name and not words.isdisjoint(_KIT_WORDS)
        if (is_kit_with_only_a_brand and not is_over_the_counter) or words <= _KIT_WORDS:
            return _classify_as_unknown("nothing says what is in it")
    if "Opioid Agonist" in (row.get("PHARM_CLASSES") or "") and not is_harmless(substance_text):
        return _classify_as_unknown("the FDA calls it an opioid, but it has no schedule")
    return _NOT_MONITORED


def _classify_as_unknown(reason: str) -> Classification:
    return Classification("unknown", None, (ProductNote("unknown", reason),))


def _read_cell(row: Mapping[str, str | None], column: str) -> str:
    return (row.get(column) or "").strip()


def _classify_fda_row(
    ndc: str, row: Mapping[str, str | None], fda_schedule: str, cells: _IngredientCells, *notes: ProductNote
) -> Classification:
    """Classify a row as having the ingredients in ``cells``, and give the drug its NDC and name."""
    brand_name = _read_cell(row, "PROPRIETARYNAME")
    brand_suffix = _read_cell(row, "PROPRIETARYNAMESUFFIX")
    generic_name = _read_cell(row, "NONPROPRIETARYNAME")
    form = _read_cell(row, "DOSAGEFORMNAME")
    routes = _read_cell(row, "ROUTENAME")
    fda_classes = _read_cell(row, "PHARM_CLASSES")
    is_extended = indicates_extended_release(form, f"{brand_name} {brand_suffix} {generic_name}")
    verdict, drug, more_notes = _classify_formulation(fda_schedule, cells, form, routes, fda_classes, is_extended)
    if drug is not None:
        name = brand_name or generic_name or drug.composition.ingredient
        drug = replace(drug, ndc=ndc, name=name[:_NAME_CHARS_MAX])
    return Classification(verdict, drug, notes + more_notes)


@lru_cache(maxsize=4096)
def _classify_formulation(
    fda_schedule: str, cells: _IngredientCells, form: str, routes: str, fda_classes: str, is_extended: bool
) -> Classification:
    """Classify a product without its NDC and name. This is cached, because many companies sell the same formulation."""
    composition = read_composition(cells.substances, cells.strengths, cells.units, form)
    substances = find_substances(cells.substances)
    if not fda_schedule and all(substance.is_decontrolled for substance in substances):
        return _NOT_MONITORED
    fda_class = _parse_fda_class(fda_classes)
    # Unscheduled drugs such as insulin are reported however small the supply is, but not for animals.
    is_any_supply = not fda_schedule and all(substance.is_any_supply for substance in substances)
    entry = Drug(
        ndc="",
        name="",
        schedule=fda_schedule,
        drug_class="" if substances else fda_class,
        monitoring="any_supply" if is_any_supply else "over_48_hours",
        for_animals=not is_any_supply,
        composition=composition,
    )
    drug = _derive_fields(entry, infer_route(form, routes), is_extended)

    if substances:
        notes = list(_describe_differences(replace(entry, drug_class=fda_class), drug))
    else:
        text = f"the FDA gives Schedule {fda_schedule}, but {composition.ingredient} is not known as controlled"
        notes = [ProductNote("disagreeing", text)]
    fda_strength = composition.strength
    if substances and _is_strength_missing(drug):
        notes.append(_build_strength_note(fda_strength))
        drug = replace(drug, composition=drug.composition._replace(strength=""))
    elif drug.route == "transdermal" and drug.composition.strength != fda_strength and "mcg" in fda_strength:
        notes.append(ProductNote("corrected", f"the strength {fda_strength} is read as {drug.composition.strength}"))
    return Classification("monitored", drug, tuple(notes))


def _parse_fda_class(fda_classes: str) -> str:
    """Return the first of our classes that the FDA's pharmacologic classes name, or an empty string."""
    match = _FDA_CLASS.search(fda_classes)
    if match is None:
        return ""
    matched_group = match.lastindex or 0  # each alternative of the pattern captures the name of its class
    return match[matched_group].lower()


def classify_operator_entry(entry: Drug) -> Classification:
    """Classify an entry whose schedule, class and composition are as an operator typed them.

    Raises:
        WrongValue: The schedule is not valid, or the class looks misspelled.
    """
    schedule = read_schedule(entry.schedule)
    if schedule is None:
        raise WrongValue("schedule", "must be II, III, IV, V or empty")
    drug_class = _normalize_class(entry.drug_class)
    if drug_class not in CLASSES:
        similar_classes = get_close_matches(drug_class, CLASSES, n=1, cutoff=_MISSPELLING_SIMILARITY)
        if similar_classes:
            raise WrongValue("class", f"is not known; write {similar_classes[0]} if you mean that")
    entry = replace(entry, schedule=schedule, drug_class=drug_class, amounts=None)
    drug = complete_drug(entry)
    notes = list(_describe_differences(entry, drug))
    gap_note = _describe_gap(entry, drug)
    if gap_note is not None:
        notes.append(gap_note)
    return Classification("monitored", drug, tuple(notes))


def _describe_gap(entry: Drug, drug: Drug) -> ProductNote | None:
    """Return a note on the most important fact that is still unknown about a typed entry, if there is one."""
    if not is_identified(drug):
        return ProductNote("unknown", "neither its ingredient nor its class is known, so reports call it unknown")
    is_opioid = drug.drug_class == "opioid"
    if _is_strength_missing(drug) and (is_opioid or entry.composition.strength):
        return _build_strength_note(entry.composition.strength)
    if is_opioid and not _find_drug_substances(drug):
        return ProductNote("strength", f"the opioid {drug.composition.ingredient} is not known, so its dose is unknown")
    if is_opioid and drug.composition.form and not drug.route:
        return ProductNote("strength", f"the form {drug.composition.form} names no route, so its dose is unknown")
    return None


def _normalize_class(text: str) -> str:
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
        drug_class=_normalize_class(entry.drug_class),
        composition=Composition(ingredient, strength, form),
    )
    route = entry.route or infer_route(form)
    is_extended = indicates_extended_release(f"{form} {entry.release}", entry.name)
    drug = _derive_fields(entry, route, is_extended)
    # A state may be stricter than the federal regulation, so a schedule that the operator may have given is never lowered.
    return replace(drug, schedule=pick_strictest_schedule(drug.schedule, entry.schedule))


def is_identified(drug: Drug) -> bool:
    """Return whether the class of the drug is known. A scheduled drug about which nothing else is known may be an opioid."""
    drug = complete_drug(drug)
    if drug.drug_class in CLASSES:
        return True
    substances = _find_drug_substances(drug)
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
    return any(substance.name in ("gabapentin", "pregabalin") for substance in _find_drug_substances(drug))


def is_buprenorphine(drug: Drug) -> bool:
    """Return whether the drug contains buprenorphine, alone or with naloxone."""
    return any(substance.name == "buprenorphine" for substance in _find_drug_substances(drug))


def _find_drug_substances(drug: Drug) -> tuple[Substance, ...]:
    return find_substances(drug.composition.ingredient or drug.name)


def _derive_fields(entry: Drug, route: str, is_extended: bool) -> Drug:
    """Return the drug with the fields that follow from its substances. ``entry`` has its source's schedule and class."""
    ingredient, strength_text, form = entry.composition
    substances = _find_drug_substances(entry)
    names = parse_ingredient_names(ingredient)
    strengths = _validate_strengths(parse_ingredient_strengths(ingredient, strength_text), form, route)
    amounts = tuple(strength.amount(name) for name, strength in strengths.items())  # mg per unit, mL, gram or hour
    # Normalize the wording, unless the label says more than the parsed strengths do.
    if strengths and len(read_strength(strength_text)) == len(names):
        names = list(strengths)
        strength_text = format_strength([(strength.value, strength.measure) for strength in strengths.values()])

    is_patch = any(amount.per == "h" for amount in amounts)
    if is_patch and not route:
        route = "transdermal"
    if is_extended or is_patch or _is_too_strong_for_immediate_release(amounts):
        release = "extended"
        form = _name_extended_form(form)
    else:
        release = "immediate" if form else ""

    schedule = _derive_schedule(entry.schedule, substances, names, amounts, form)
    drug_class = _derive_class(entry.drug_class, substances, names)
    return replace(
        entry,
        schedule=schedule,
        drug_class=drug_class,
        composition=Composition("/".join(names), strength_text, form),
        amounts=amounts,
        route=route,
        release=release,
        is_sedative=_is_sedative(substances, drug_class),
        is_hidden=_is_hidden(substances, schedule, drug_class),
    )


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
    allowed_units = None if route == "injection" else _STRENGTH_UNITS_BY_COUNTING_UNIT.get(infer_quantity_unit(form))
    validated = dict(strengths)
    for name, strength in strengths.items():
        substances = find_substances(name)
        is_opioid = any(substance.drug_class == "opioid" for substance in substances)
        is_patch = route == "transdermal" or strength.of in ("h", "day")  # ``of`` is the unit of the denominator
        if is_opioid and is_patch:
            # What a patch contains is not what it releases, so only an hourly rate is of use.
            if not strength.is_hourly and not _is_fentanyl_patch_rate(name, strength):
                return {}
            validated[name] = strength._replace(size=Decimal(1), of="h")
        amount = validated[name].amount(name)
        if allowed_units and amount.per not in allowed_units:
            return {}
        if not all(substance.allows(amount) for substance in substances):
            return {}
    return {} if _are_strengths_swapped(validated) else validated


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


def _is_strength_missing(drug: Drug) -> bool:
    """Return whether the strength is unknown. Insulin is measured in units, which is not an error."""
    return not drug.amounts and "units" not in drug.composition.strength.lower()


def _build_strength_note(strength: str) -> ProductNote:
    if not strength:
        return ProductNote("strength", "it has no strength")
    return ProductNote("strength", f"the strength '{strength}' is not understood or not plausible")


def _describe_differences(source: Drug, drug: Drug) -> Iterator[ProductNote]:
    """Yield notes on how the derived schedule and class differ from those that the source gives."""
    if source.schedule != drug.schedule:
        if source.schedule:
            yield ProductNote("corrected", f"Schedule {source.schedule} is corrected to {drug.schedule or 'none'}")
        else:
            yield ProductNote("completed", f"Schedule {drug.schedule} is added")
    elif not drug.schedule and any(substance.schedule for substance in _find_drug_substances(drug)):
        yield ProductNote("disagreeing", "it has a controlled substance but no schedule; such a mixture may be exempt")
    if source.drug_class != drug.drug_class:
        if source.drug_class:
            yield ProductNote(
                "corrected", f"the class {source.drug_class} is corrected to {drug.drug_class or 'other'}"
            )
        else:
            yield ProductNote("completed", f"the class {drug.drug_class} is added")
