"""State what a reader should know although no indicator covers it (rule 92). A fact is no alarm, and sends no e-mail.

They follow the CDC's guideline of 2022, recommendations 4, 8 and 11.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from datetime import date
from typing import Final

from handlers.drugs.products import is_buprenorphine, is_gabapentinoid
from handlers.history.supplies import Dispensed
from handlers.patients.keys import Person, patient_key
from handlers.patients.unprojected_records import Unread
from handlers.program.dates import counted
from handlers.reviews.assessment import Assessed, Span
from handlers.reviews.projection import record_in
from handlers.reviews.treatments import DAY
from messages.asap.fields import ANIMAL
from messages.history_report import Fact, Fill
from messages.values.sentences import joined
from store.contract import Transaction
from store.history import fills as stored_fills

_CAREFUL_MME: Final = 50
_ANIMAL_FILLS_MAX: Final = 1000

_Drug = tuple[str, str]
"""What a drug is for a fact, and its ingredient."""


def facts_of(found: Sequence[Dispensed], fills: Sequence[Fill], span: Span) -> list[Fact]:
    """Return the drugs that were last used together within the span. ``fills`` are the report's for ``found``."""
    listed = zip(found, fills, strict=True)
    drugs = [(fill, set(_drugs_in(dispensed))) for dispensed, fill in listed if not dispensed.supply.is_superseded]
    rules: Mapping[str, tuple[set[str], Callable[[Collection[_Drug]], str]]] = {
        "several_sedatives": ({"sedative"}, _several_sedatives),
        "treatment_with_opioid": ({"treatment", "opioid"}, _treatment_with_opioid),
        "opioid_with_gabapentinoid": ({"treatment", "opioid", "gabapentinoid"}, _opioid_with_gabapentinoid),
    }
    facts = []
    every_drug = {drug for _, held in drugs for drug in held}
    for code, (sorts, describe) in rules.items():
        if not describe({drug for drug in every_drug if drug[0] in sorts}):  # then no single day has them either
            continue
        concerned = [(fill, some) for fill, held in drugs if (some := {drug for drug in held if drug[0] in sorts})]
        if last := _last_day_together(concerned, span, describe):
            day, text = last
            numbers = tuple(fill.no for fill, _ in concerned if fill.starts_on <= day <= fill.ends_on)
            facts.append(Fact(code=code, text=f"{_when(day, span)}: {text}.", fills=numbers))
    return facts


def about_dose(mme: Assessed, span: Span, threshold: float) -> list[Fact]:
    """Return the last daily MME of 50 or more, unless it has reached the threshold: then the indicator says it."""
    last = next((level for level in reversed(mme.levels) if level.value >= _CAREFUL_MME), None)
    if last is None or last.value >= threshold:
        return []
    text = f"{_when(last.last_on, span)}: {'' if mme.is_complete else 'at least '}{last.value:g} MME a day."
    advice = f"From {_CAREFUL_MME} MME, the CDC advises to reassess and to offer naloxone."
    return [Fact(code="fifty_mme", text=f"{text} {advice}")]


async def about_animals(tx: Transaction, owner: Collection[Person], span: Span) -> list[Fact]:
    """Return that animals have fills under the names and the birth date of their owner. A record may give the animal's sex."""
    keys = {patient_key(form._replace(gender=sex, species=ANIMAL)) for form in owner for sex in "FMU"}
    unread = Unread(tx)
    await unread.read(form.born_on for form in owner)
    rows = await stored_fills.of_keys(tx, keys, from_on=span.first_on, to_on=span.last_on, most=_ANIMAL_FILLS_MAX)
    records = map(record_in, (*rows, *(row for row in unread.rows if row["species"] == ANIMAL)))
    days = span.first_on.isoformat(), span.last_on.isoformat()
    found = {record.key for record in records if record.patient_key in keys and days[0] <= record.filled_on <= days[1]}
    if not found:
        return []
    text = (
        f"Animals of an owner with this name and birth date have {counted(len(found), 'fill')} in this period. "
        "They are not in this report. Search for an animal to see them."
    )
    return [Fact(code="animals_have_fills", text=text)]


def _drugs_in(dispensed: Dispensed) -> Iterator[_Drug]:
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


def _last_day_together(
    fills: Sequence[tuple[Fill, set[_Drug]]], span: Span, describe: Callable[[Collection[_Drug]], str]
) -> tuple[date, str] | None:
    """Go back through the days on which a supply ends, until ``describe`` has something to say of the drugs in use."""
    changes: dict[date, Counter[_Drug]] = {}
    for fill, drugs in fills:
        first_on, last_on = max(fill.starts_on, span.first_on), min(fill.ends_on, span.last_on)
        if first_on <= last_on:
            changes.setdefault(last_on, Counter()).update(drugs)
            changes.setdefault(first_on - DAY, Counter()).subtract(drugs)
    in_use: Counter[_Drug] = Counter()
    for day in sorted(changes, reverse=True):
        in_use.update(changes[day])
        if text := describe(+in_use):
            return day, text
    return None


def _several_sedatives(drugs: Collection[_Drug]) -> str:
    return f"{len(drugs)} sedatives at once ({_named(drugs, 'sedative')})" if len(drugs) > 1 else ""


def _treatment_with_opioid(drugs: Collection[_Drug]) -> str:
    treatment, others = _named(drugs, "treatment"), _named(drugs, "opioid")
    return f"{treatment} with another opioid ({others})" if treatment and others else ""


def _opioid_with_gabapentinoid(drugs: Collection[_Drug]) -> str:
    opioids, others = _named(drugs, "opioid", "treatment"), _named(drugs, "gabapentinoid")
    return f"an opioid with a gabapentinoid ({opioids} with {others})" if opioids and others else ""


def _named(drugs: Collection[_Drug], *sorts: str) -> str:
    return joined(sorted({ingredient for sort, ingredient in drugs if sort in sorts}))


def _when(day: date, span: Span) -> str:
    return "Today" if span.is_today and day == span.last_on else f"Last on {day:%B %-d, %Y}"
