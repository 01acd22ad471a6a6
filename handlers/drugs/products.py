"""Say what a product is: from a row of the FDA, from an entry that a person typed, or from an old row of the store (rule 44).

The substance decides class and schedule. What the source says about them counts where the table of substances leaves it open.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from decimal import Decimal
from difflib import get_close_matches
from functools import lru_cache
from typing import Final, Literal, NamedTuple

from handlers.drugs.amounts import Part, read_strength, written
from handlers.drugs.forms import counted_in, route_of, says_extended
from handlers.drugs.ingredients import read_composition, read_names, read_parts
from handlers.drugs.substances import (
    CLASSES,
    SCHEDULES,
    Substance,
    is_harmless,
    schedule_of,
    strictest,
    substances_in,
    suspect_word,
    words_of,
)
from store.dispensing.drugs import Amount, Composition, Drug

_NAME_CHARS_MAX: Final = 120
_SCHEDULE: Final = re.compile(r"(?:schedule|c)?[- ]*(?:(ii|iii|iv|v)|([2-5]))n?")
_CLASS_WORDS: Final = {
    "opioid": {"opioid", "opioids", "opiate", "opiates", "narcotic", "narcotics"},
    "benzodiazepine": {"benzodiazepine", "benzodiazepines", "benzo", "benzos", "bzd"},
    "stimulant": {"stimulant", "stimulants"},
}
_SEDATIVE_CLASSES: Final = frozenset("barbiturate benzodiazepine hypnotic sedative".split())
_CLEAR_CLASSES: Final = _SEDATIVE_CLASSES.union(CLASSES, "anticonvulsant cannabinoid other steroid".split())
"""With one of these an entry says enough, even without an ingredient."""
_FDA_CLASS: Final = re.compile(r"(opioid) agonist|(benzodiazepine)s? \[|nervous system (stimulant)", re.IGNORECASE)
_PATCH_RATES: Final = frozenset(map(Decimal, "12 12.5 25 37.5 50 62.5 75 87.5 100".split()))
"""The micrograms an hour in which fentanyl patches are made. Some listings leave out the hour, or name all 72."""
_DILUTION: Final = "[hp_"
_PACKS: Final = frozenset({"kit", "pack"})
_PAIN_RELIEVERS: Final = ("acetaminophen", "aspirin", "ibuprofen")


class Note(NamedTuple):
    """Something about a product that the report of a load tells the operator."""

    kind: Literal["completed", "corrected", "disagreeing", "strength", "unknown"]
    text: str


class Judgement(NamedTuple):
    """What a product is. Only a monitored one has a ``drug``. An ``unknown`` one must not be taken for harmless."""

    verdict: Literal["monitored", "not_monitored", "unknown"]
    drug: Drug | None = None
    notes: tuple[Note, ...] = ()


_NOT_MONITORED: Final = Judgement("not_monitored")


class WrongValue(ValueError):
    """A typed value cannot be used. ``text`` continues a sentence about the ``column``."""

    def __init__(self, column: str, text: str) -> None:
        super().__init__(f"{column}: {text}")
        self.column, self.text = column, text


def read_schedule(text: str) -> str | None:
    """Return ``II`` for ``CII``, ``c-2`` or ``ii``, an empty text for an empty one, and None for anything else."""
    if not text.strip():
        return ""
    found = _SCHEDULE.fullmatch(text.strip().lower())
    return found and (found[1].upper() if found[1] else SCHEDULES[int(found[2]) - 2])


def judge_product(ndc: str, row: Mapping[str, str | None]) -> Judgement:
    """Return what a row of the FDA's ``product.txt`` is."""
    substances, generic = row.get("SUBSTANCENAME") or "", row.get("NONPROPRIETARYNAME") or ""
    brand, column = row.get("PROPRIETARYNAME") or "", (row.get("DEASCHEDULE") or "").strip()
    word = suspect_word(f"{substances};{generic};{brand}")
    if not (word or column):
        return _without_suspect_word(row, substances, generic, brand)
    listed, units = read_schedule(column) or "", row.get("ACTIVE_INGRED_UNIT") or ""
    found, named = substances_in(substances), substances_in(generic) or substances_in(brand)
    if not listed and found and _DILUTION in units:
        is_opioid = any(one.drug_class == "opioid" for one in found)
        return _unknown("it is a homeopathic opioid without a schedule") if is_opioid else _NOT_MONITORED
    if named and not found and (listed or not substances.strip()):
        # A kit has no substances, and some rows have a wrong one. Their strengths then belong to something else.
        names = read_names(generic) if substances_in(generic) else [one.name for one in named]
        note = Note("completed", f"the substance is taken from its name: {named[0].name}")
        return _from_fda(ndc, row, listed, (";".join(names), "", ""), note)
    if found and (lacking := _lacking(found, named)):
        note = Note("disagreeing", f"its name has {lacking}, but its substances are {substances.lower()}")
        return _from_fda(ndc, row, listed, (f"{substances};{lacking}", "", ""), note)
    if not (found or listed):
        return _unknown(f"'{word}' suggests a monitored substance" if word else f"the FDA gives the schedule {column}")
    return _from_fda(
        ndc, row, listed, (substances or generic or brand, row.get("ACTIVE_NUMERATOR_STRENGTH") or "", units)
    )


def judge_bulk(ndc: str, row: Mapping[str, str | None]) -> Judgement:
    """Return what a row of the FDA's ``unfinished_product.txt`` is. Its strength is a purity or a drum's content: no dose."""
    verdict, drug, notes = judge_product(ndc, row)
    if drug is not None:
        drug = replace(drug, composition=drug.composition._replace(strength=""), amounts=())
    return Judgement(verdict, drug, tuple(note for note in notes if note.kind != "strength"))


def _lacking(found: Sequence[Substance], named: Sequence[Substance]) -> str:
    """Return a scheduled substance of the name that the list of substances contradicts, or an empty text.

    Opium is measured by its morphine, and a name may say amphetamine for dextroamphetamine. Neither is a contradiction.
    """
    kinds = {(one.schedule, one.drug_class) for one in found if one.drug_class == "stimulant"}
    same = {"opium", "paregoric"} if any(one.name == "morphine" for one in found) else set()
    others = (one for one in named if one not in found and one.name not in same)
    return next((one.name for one in others if one.schedule and (one.schedule, one.drug_class) not in kinds), "")


def _without_suspect_word(row: Mapping[str, str | None], substances: str, generic: str, brand: str) -> Judgement:
    if not substances.strip():
        words = set(words_of(generic))
        is_fancy = generic == brand and words & _PACKS and "OTC" not in (row.get("PRODUCTTYPENAME") or "")
        if is_fancy or words <= _PACKS:
            return _unknown("nothing says what is in it")
    if "Opioid Agonist" in (row.get("PHARM_CLASSES") or "") and not is_harmless(substances):
        return _unknown("the FDA calls it an opioid, but it has no schedule")
    return _NOT_MONITORED


def _unknown(why: str) -> Judgement:
    return Judgement("unknown", None, (Note("unknown", why),))


def _from_fda(
    ndc: str, row: Mapping[str, str | None], listed: str, cells: tuple[str, str, str], *notes: Note
) -> Judgement:
    brand, suffix, generic, form, routes, classes = (
        (row.get(column) or "").strip()
        for column in (
            "PROPRIETARYNAME", "PROPRIETARYNAMESUFFIX", "NONPROPRIETARYNAME", "DOSAGEFORMNAME", "ROUTENAME", "PHARM_CLASSES",
        )
    )  # fmt: skip
    is_extended = says_extended(form, f"{brand} {suffix} {generic}")
    verdict, drug, more = _from_cells(listed, cells, form, routes, classes, is_extended)
    if drug is not None:
        drug = replace(drug, ndc=ndc, name=(brand or generic or drug.composition.ingredient)[:_NAME_CHARS_MAX])
    return Judgement(verdict, drug, notes + more)


@lru_cache(maxsize=4096)
def _from_cells(
    listed: str, cells: tuple[str, str, str], form: str, routes: str, classes: str, is_extended: bool
) -> Judgement:
    """Return the product without number and name. Most products are sold by many labelers."""
    given, found = read_composition(*cells, form), substances_in(cells[0])
    if not listed and all(one.is_decontrolled for one in found):
        return _NOT_MONITORED
    named = _FDA_CLASS.search(classes)
    fda_class = named[named.lastindex or 0].lower() if named else ""
    is_any_supply = not listed and all(one.is_any_supply for one in found)
    entry = Drug(
        "",
        "",
        listed,
        "" if found else fda_class,
        "any_supply" if is_any_supply else "over_48_hours",
        not is_any_supply,
        given,
    )
    drug = _described(entry, route_of(form, routes), is_extended)
    if found:
        notes = tuple(_differences(replace(entry, drug_class=fda_class), drug))
    else:
        notes = (
            Note("disagreeing", f"the FDA gives Schedule {listed}, but {given.ingredient} is not known as controlled"),
        )
    if found and _lacks_strength(drug):
        notes += (_strength_note(given.strength),)
        drug = replace(drug, composition=drug.composition._replace(strength=""))
    elif drug.route == "transdermal" and drug.composition.strength != given.strength and "mcg" in given.strength:
        notes += (Note("corrected", f"the strength {given.strength} is read as {drug.composition.strength}"),)
    return Judgement("monitored", drug, notes)


def typed_drug(entry: Drug) -> Judgement:
    """Return the drug of an entry whose schedule, class and composition are as a person typed them.

    Raises:
        WrongValue: The schedule is none, or the class looks misspelled.
    """
    schedule = read_schedule(entry.schedule)
    if schedule is None:
        raise WrongValue("schedule", "must be II, III, IV, V or empty")
    drug_class = _read_class(entry.drug_class)
    if drug_class not in CLASSES and (close := get_close_matches(drug_class, CLASSES, 1, 0.8)):
        raise WrongValue("class", f"is not known; write {close[0]} if you mean that")
    entry = replace(entry, schedule=schedule, drug_class=drug_class, amounts=None)
    drug = completed(entry)
    notes = list(_differences(entry, drug))
    if not is_identified(drug):
        notes.append(Note("unknown", "neither its ingredient nor its class is known, so reports call it unknown"))
    elif _lacks_strength(drug) and (drug.drug_class == "opioid" or entry.composition.strength):
        notes.append(_strength_note(entry.composition.strength))
    elif drug.drug_class == "opioid" and not _substances_of(drug):
        notes.append(Note("strength", f"the opioid {drug.composition.ingredient} is not known, so its dose is unknown"))
    elif drug.drug_class == "opioid" and drug.composition.form and not drug.route:
        notes.append(Note("strength", f"the form {drug.composition.form} names no route, so its dose is unknown"))
    return Judgement("monitored", drug, tuple(notes))


def _read_class(text: str) -> str:
    words = words_of(text)
    if not {"antagonist", "antagonists", "non", "not"}.isdisjoint(words):
        return "other"
    return next((name for name, names in _CLASS_WORDS.items() if names.intersection(words)), text.strip().lower())


def completed(drug: Drug) -> Drug:
    """Return the drug with all that its ingredient, strength and form tell. One that has ``amounts`` is complete already."""
    return drug if drug.amounts is not None else _completed(drug)


@lru_cache(maxsize=20_000)
def _completed(entry: Drug) -> Drug:
    ingredient, strength, form = (" ".join(text.split()) for text in entry.composition)
    form = re.sub(r"\b(er|ir|xr|sr|cr)\b", lambda word: word[0].upper(), form.lower())
    entry = replace(
        entry,
        schedule=read_schedule(entry.schedule) or "",
        drug_class=_read_class(entry.drug_class),
        composition=Composition(ingredient, strength, form),
    )
    drug = _described(entry, entry.route or route_of(form), says_extended(f"{form} {entry.release}", entry.name))
    # A state may be stricter than the federal regulation, so a schedule that the operator may have given is never lowered.
    return replace(drug, schedule=strictest(drug.schedule, entry.schedule))


def is_identified(drug: Drug) -> bool:
    """Tell whether the class of the drug is known. A scheduled drug of which nothing else is known may be an opioid."""
    drug = completed(drug)
    if drug.drug_class in CLASSES or any(one.schedule or one.is_decontrolled for one in _substances_of(drug)):
        return True
    text = drug.composition.ingredient or drug.name
    if substances_in(text):
        return not drug.schedule or len(read_names(text)) == 1
    return not suspect_word(text) and (not drug.schedule or not _CLEAR_CLASSES.isdisjoint(words_of(drug.drug_class)))


def is_gabapentinoid(drug: Drug) -> bool:
    """Tell whether the drug has gabapentin or pregabalin."""
    return any(substance.name in ("gabapentin", "pregabalin") for substance in _substances_of(drug))


def is_buprenorphine(drug: Drug) -> bool:
    """Tell whether the drug has buprenorphine, alone or with naloxone."""
    return any(substance.name == "buprenorphine" for substance in _substances_of(drug))


def _substances_of(drug: Drug) -> tuple[Substance, ...]:
    return substances_in(drug.composition.ingredient or drug.name)


def _described(entry: Drug, route: str, is_extended: bool) -> Drug:
    """Return the drug as its substances make it. ``entry`` has the schedule and the class that its source gives."""
    ingredient, strength, form = entry.composition
    found, names = _substances_of(entry), read_names(ingredient)
    parts = _checked(read_parts(ingredient, strength), form, route)
    amounts = tuple(part.amount(name) for name, part in parts.items())
    if parts and len(read_strength(strength)) == len(names):  # else the label's words say more than the parts
        names, strength = list(parts), written([(part.value, part.measure) for part in parts.values()])
    route = route or ("transdermal" if any(one.per == "h" for one in amounts) else "")
    is_extended = is_extended or any(one.per == "h" for one in amounts) or _too_strong_for_immediate(amounts)
    if is_extended:
        form = next((f"ER {kind}" for kind in ("tablet", "capsule", "suspension") if kind in form), form)
    schedule = strictest(*(schedule_of(one, names, amounts, form, entry.schedule) for one in found))
    if not any(one.schedule or one.is_decontrolled for one in found):
        schedule = entry.schedule
    drug_class = _class_of(entry, found, names)
    return replace(
        entry,
        schedule=schedule,
        drug_class=drug_class,
        composition=Composition("/".join(names), strength, form),
        amounts=amounts,
        route=route,
        release="extended" if is_extended else "immediate" if form else "",
        is_sedative=any(one.is_sedative for one in found) or not _SEDATIVE_CLASSES.isdisjoint(words_of(drug_class)),
        is_hidden=bool(found) and all(one.is_hidden for one in found) and not schedule and drug_class not in CLASSES,
    )


def _checked(parts: dict[str, Part], form: str, route: str) -> dict[str, Part]:
    """Return the strengths if a product of this form can have them, else nothing."""
    parts = dict(parts)
    for name, part in parts.items():
        found = substances_in(name)
        is_opioid = any(one.drug_class == "opioid" for one in found)
        if is_opioid and (route == "transdermal" or part.of in ("h", "day")):
            # What a patch contains is not what it releases, so only a rate for one hour is of use.
            is_rate = part.unit == "mcg" and part.value in _PATCH_RATES and name == "fentanyl" and part.of in ("", "h")
            if not part.is_hourly and not is_rate:
                return {}
            parts[name] = part._replace(size=Decimal(1), of="h")
        amount = parts[name].amount(name)
        fitting = {"each": ("each", "h"), "mL": ("mL", "g")}.get(counted_in(form) if route != "injection" else "")
        if (fitting and amount.per not in fitting) or not all(one.allows(amount) for one in found):
            return {}
    return {} if _is_swapped(parts) else parts


def _is_swapped(parts: Mapping[str, Part]) -> bool:
    """Tell whether the amounts are not in the order of the names. A mixture has more pain reliever, and less naloxone."""
    mg = {name: part.amount(name).mg for name, part in parts.items()}
    first = next(iter(mg.values()), Decimal(0))
    return any(mg.get(name, first) < first for name in _PAIN_RELIEVERS) or mg.get("naloxone", first) > first


def _too_strong_for_immediate(amounts: Sequence[Amount]) -> bool:
    return any(
        amount.per == "each" and one.immediate_most is not None and amount.mg > one.immediate_most
        for amount in amounts
        for one in substances_in(amount.ingredient)
    )


def _class_of(entry: Drug, found: Sequence[Substance], names: Sequence[str]) -> str:
    """Return the class. The one that is given counts if it may come from an ingredient that the table lacks."""
    classes = {one.drug_class for one in found}
    is_open = not names or not found or (not all(map(substances_in, names)) and not any(one.schedule for one in found))
    if is_open:
        classes.add(entry.drug_class)
    return next((name for name in CLASSES if name in classes), "" if entry.drug_class in CLASSES else entry.drug_class)


def _lacks_strength(drug: Drug) -> bool:
    """Tell whether the strength is unknown. Insulin is measured in units, which is no fault."""
    return not drug.amounts and "units" not in drug.composition.strength.lower()


def _strength_note(strength: str) -> Note:
    return Note(
        "strength",
        f"the strength '{strength}' is not understood or not plausible" if strength else "it has no strength",
    )


def _differences(given: Drug, drug: Drug) -> Iterator[Note]:
    """Yield what the substances changed of the schedule and the class that the source gives."""
    if given.schedule != drug.schedule:
        if given.schedule:
            yield Note("corrected", f"Schedule {given.schedule} is corrected to {drug.schedule or 'none'}")
        else:
            yield Note("completed", f"Schedule {drug.schedule} is added")
    elif not drug.schedule and any(one.schedule for one in _substances_of(drug)):
        yield Note("disagreeing", "it has a controlled substance but no schedule; such a mixture may be exempt")
    if given.drug_class != drug.drug_class:
        if given.drug_class:
            yield Note("corrected", f"the class {given.drug_class} is corrected to {drug.drug_class or 'other'}")
        else:
            yield Note("completed", f"the class {drug.drug_class} is added")
