"""Classify a product from a row of the FDA's directory, or from an entry that an operator typed (rule 44).

A product is monitored, not monitored, or unknown. A monitored one gets a schedule (the DEA's level of control, II to V), a
class (such as opioid), a route and a strength. ``derived_fields.py`` derives these from its substances. Each difference
from what the source (the FDA or the operator) says becomes a ``ProductNote`` for the operator who loads the file.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from difflib import get_close_matches
from functools import lru_cache
from typing import Final, Literal, NamedTuple

from handlers.drugs.derived_fields import (
    complete_drug,
    derive_fields,
    find_drug_substances,
    is_identified,
    normalize_class,
    read_schedule,
)
from handlers.drugs.forms import indicates_extended_release, infer_route
from handlers.drugs.ingredients import parse_ingredient_names, read_composition
from handlers.drugs.substances import (
    CLASSES,
    Substance,
    find_substances,
    find_suspect_word,
    is_harmless,
    split_words,
)
from store.dispensing.drugs import Composition, Drug

_NAME_CHARS_MAX: Final = 120
_FDA_CLASS: Final = re.compile(r"(opioid) agonist|(benzodiazepine)s? \[|nervous system (stimulant)", re.IGNORECASE)
_HOMEOPATHIC_UNIT_PREFIX: Final = "[hp_"
_KIT_WORDS: Final = frozenset({"kit", "pack"})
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


class _Names(NamedTuple):
    """The texts of an FDA row in which a monitored substance can appear, as they are in the file."""

    substances: str
    generic: str
    brand: str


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


def classify_product(ndc: str, row: Mapping[str, str | None]) -> Classification:
    """Classify a row of the FDA's ``product.txt``."""
    names = _Names(
        substances=row.get("SUBSTANCENAME") or "",
        generic=row.get("NONPROPRIETARYNAME") or "",
        brand=row.get("PROPRIETARYNAME") or "",
    )
    schedule_text = (row.get("DEASCHEDULE") or "").strip()
    suspicious_word = find_suspect_word(";".join(names))
    if not (suspicious_word or schedule_text):
        return _classify_unsuspicious_row(row, names)

    fda_schedule = read_schedule(schedule_text) or ""
    classification = _classify_by_substances(ndc, row, fda_schedule, names)
    if classification is not None:
        return classification
    if suspicious_word:
        return _classify_as_unknown(f"'{suspicious_word}' suggests a monitored substance")
    return _classify_as_unknown(f"the FDA lists the schedule as {schedule_text}")


def _classify_by_substances(
    ndc: str, row: Mapping[str, str | None], fda_schedule: str, names: _Names
) -> Classification | None:
    """Classify a row that may be monitored. Return None if it has neither a usable substance nor a schedule."""
    listed_substances = find_substances(names.substances)
    name_substances = find_substances(names.generic) or find_substances(names.brand)
    cells = _read_ingredient_cells(row, substances=names.substances or names.generic or names.brand)

    if listed_substances:
        is_homeopathic = not fda_schedule and _HOMEOPATHIC_UNIT_PREFIX in cells.units
        if is_homeopathic:
            return _classify_homeopathic(listed_substances)
        if missing_name := _find_unlisted_substance(listed_substances, name_substances):
            completed_cells, note = _add_unlisted_substance(names.substances, missing_name)
            return _classify_fda_row(ndc, row, fda_schedule, completed_cells, note)
        return _classify_fda_row(ndc, row, fda_schedule, cells)

    # A kit has no substances, and some scheduled rows have a wrong one.
    is_name_more_reliable = bool(fda_schedule) or not names.substances.strip()
    if name_substances and is_name_more_reliable:
        inferred_cells, note = _infer_ingredients(names.generic, name_substances)
        return _classify_fda_row(ndc, row, fda_schedule, inferred_cells, note)
    return _classify_fda_row(ndc, row, fda_schedule, cells) if fda_schedule else None


def _read_ingredient_cells(row: Mapping[str, str | None], *, substances: str) -> _IngredientCells:
    return _IngredientCells(
        substances, strengths=row.get("ACTIVE_NUMERATOR_STRENGTH") or "", units=row.get("ACTIVE_INGRED_UNIT") or ""
    )


def _add_unlisted_substance(substance_text: str, missing_name: str) -> tuple[_IngredientCells, ProductNote]:
    """Return the listed substances and the one that only the product's name has, without strengths, and a note."""
    note = ProductNote(
        "disagreeing",
        f"the product name includes {missing_name}, but the listed substances are {substance_text.lower()}",
    )
    return _IngredientCells(f"{substance_text};{missing_name}"), note


def _infer_ingredients(generic_name: str, name_substances: Sequence[Substance]) -> tuple[_IngredientCells, ProductNote]:
    """Return the ingredients in the product's name, and a note. The row's strengths belong to something else."""
    substance_names = [substance.name for substance in name_substances]
    names = parse_ingredient_names(generic_name) if find_substances(generic_name) else substance_names
    note = ProductNote("completed", f"the substance was inferred from the product name: {substance_names[0]}")
    return _IngredientCells(";".join(names)), note


def classify_bulk_product(ndc: str, row: Mapping[str, str | None]) -> Classification:
    """Classify a row of the FDA's ``unfinished_product.txt``. Its strength, a purity or a drum's content, is dropped."""
    verdict, drug, notes = classify_product(ndc, row)
    if drug is not None:
        drug = replace(drug, composition=drug.composition._replace(strength=""), amounts=())
    return Classification(verdict, drug, tuple(note for note in notes if note.kind != "strength"))


def _classify_homeopathic(substances: Sequence[Substance]) -> Classification:
    if any(substance.drug_class == "opioid" for substance in substances):
        return _classify_as_unknown("this is a homeopathic opioid with no schedule")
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


def _classify_unsuspicious_row(row: Mapping[str, str | None], names: _Names) -> Classification:
    """Classify a row without a schedule in which no word suggests a monitored substance."""
    if not names.substances.strip():
        words = set(split_words(names.generic))
        is_over_the_counter = "OTC" in (row.get("PRODUCTTYPENAME") or "")
        is_kit_with_only_a_brand = names.generic == names.brand and not words.isdisjoint(_KIT_WORDS)
        if (is_kit_with_only_a_brand and not is_over_the_counter) or words <= _KIT_WORDS:
            return _classify_as_unknown("no ingredients are listed")
    if "Opioid Agonist" in (row.get("PHARM_CLASSES") or "") and not is_harmless(names.substances):
        return _classify_as_unknown("the FDA classifies this product as an opioid but lists no schedule")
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
    entry = _build_entry(fda_schedule, fda_class, composition, substances)
    drug = derive_fields(entry, infer_route(form, routes), is_extended)

    if substances:
        notes = list(_describe_differences(replace(entry, drug_class=fda_class), drug))
    else:
        text = f"the FDA lists Schedule {fda_schedule}, but {composition.ingredient} is not a recognized controlled substance"
        notes = [ProductNote("disagreeing", text)]
    # The strength of an unrecognized substance cannot be judged, so it stays as the FDA lists it.
    if substances and _is_strength_missing(drug):
        notes.append(_build_strength_note(composition.strength))
        drug = replace(drug, composition=drug.composition._replace(strength=""))
    elif _is_reinterpreted_patch(drug, composition.strength):
        text = f"the strength {composition.strength} was interpreted as {drug.composition.strength}"
        notes.append(ProductNote("corrected", text))
    return Classification("monitored", drug, tuple(notes))


def _build_entry(fda_schedule: str, fda_class: str, composition: Composition, substances: Sequence[Substance]) -> Drug:
    """Return a formulation as the FDA describes it, with the rule for which of its fills must be reported."""
    # Unscheduled drugs such as insulin are reported however small the supply is, but not for animals.
    is_any_supply = not fda_schedule and all(substance.is_any_supply for substance in substances)
    return Drug(
        ndc="",
        name="",
        schedule=fda_schedule,
        drug_class="" if substances else fda_class,
        monitoring="any_supply" if is_any_supply else "over_48_hours",
        for_animals=not is_any_supply,
        composition=composition,
    )


def _is_reinterpreted_patch(drug: Drug, fda_strength: str) -> bool:
    """Return whether a patch's strength was read as an hourly rate, as "25 mcg/72 h" of fentanyl must be."""
    return drug.route == "transdermal" and drug.composition.strength != fda_strength and "mcg" in fda_strength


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
        WrongValue: The schedule is not valid, the class looks misspelled, or a strength has no form.
    """
    schedule = read_schedule(entry.schedule)
    if schedule is None:
        raise WrongValue("schedule", "must be II, III, IV, V or empty")
    drug_class = normalize_class(entry.drug_class)
    if drug_class not in CLASSES:
        similar_classes = get_close_matches(drug_class, CLASSES, n=1, cutoff=_MISSPELLING_SIMILARITY)
        if similar_classes:
            raise WrongValue("class", f"is not recognized; enter {similar_classes[0]} if that is what you meant")
    if entry.composition.strength and not entry.composition.form:
        raise WrongValue("form", "is required with a strength, such as tablet, oral solution or injection")
    # Clearing ``amounts`` makes ``complete_drug`` derive all dependent fields again.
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
        return ProductNote(
            "unknown", "the ingredient and class are not recognized, so patient reports will show an unknown drug"
        )
    is_opioid = drug.drug_class == "opioid"
    if _is_strength_missing(drug) and (is_opioid or entry.composition.strength):
        return _build_strength_note(entry.composition.strength)
    if is_opioid and not find_drug_substances(drug):
        return ProductNote(
            "strength", f"the opioid {drug.composition.ingredient} is not recognized, so the dose cannot be calculated"
        )
    if is_opioid and drug.composition.form and not drug.route:
        return ProductNote(
            "strength", f"the form {drug.composition.form} does not indicate a route, so the dose cannot be calculated"
        )
    return None


def _is_strength_missing(drug: Drug) -> bool:
    """Return whether the strength is unknown. Insulin is measured in units, which is not an error."""
    return not drug.amounts and "units" not in drug.composition.strength.lower()


def _build_strength_note(strength: str) -> ProductNote:
    if not strength:
        return ProductNote("strength", "no strength is listed")
    return ProductNote("strength", f"the strength '{strength}' is unrecognized or implausible")


def _describe_differences(source: Drug, drug: Drug) -> Iterator[ProductNote]:
    """Yield notes on how the derived schedule and class differ from those that the source gives."""
    if source.schedule != drug.schedule:
        if source.schedule:
            yield ProductNote("corrected", f"Schedule {source.schedule} was corrected to {drug.schedule or 'none'}")
        else:
            yield ProductNote("completed", f"Schedule {drug.schedule} was added")
    elif not drug.schedule and any(substance.schedule for substance in find_drug_substances(drug)):
        yield ProductNote(
            "disagreeing", "the product contains a controlled substance but has no schedule; it may be exempt"
        )
    if source.drug_class != drug.drug_class:
        if source.drug_class:
            yield ProductNote(
                "corrected", f"the class {source.drug_class} was corrected to {drug.drug_class or 'other'}"
            )
        else:
            yield ProductNote("completed", f"the class {drug.drug_class} was added")
