"""Say what a report does not know (rule 93)."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from datetime import date
from typing import Final

from handlers.history.supplies import Dispensed, Dispensings
from handlers.patients.namesakes import stray_animal_in
from handlers.reviews.assessment import Assessed, Span, lacks_dose
from messages.history_report import Caution, Fill, HistoryReport, Similar
from store.reviews.treatments import RecordKey

_NAMED_MAX: Final = 10
_PENDING: Final = Caution(
    code="records_pending",
    text="The newest records from pharmacies are not in this report yet. Ask again in a few minutes.",
)
_SIMILAR: Final = Caution(
    code="similar_persons",
    text="Another record could be the same patient. Its fills are not in this report and were not assessed.",
)
_EARLIER: Final = Caution(
    code="earlier_fills",
    text="There are too many fills before this period to read. Supplies that reach into it were not assessed.",
)
_ANIMAL: Final = Caution(
    code="animal",
    text="This patient is an animal. Daily MME and opioid with benzodiazepine apply to people and were not assessed.",
)
_REVISED: Final = (
    "The pharmacy revised a quantity but has not voided the earlier record: see {fills}. "
    "Doses are calculated from the revision. Ask the pharmacy."
)
_OF_MARKS: Final = {
    "possible_duplicate": "One fill may be reported twice: see {fills}. "
    "Such a pair counts once, at the higher dose. Ask the pharmacy.",
    "days_supply_doubted": "The days' supply in {fills} is longer than such a prescription can be. "
    "The daily dose may be higher than shown. Ask the pharmacy.",
}


def about_fills(fills: Sequence[Fill], *, is_pending: bool) -> tuple[Caution, ...]:
    """Return the cautions that every reader gets, in every kind of report."""
    found = [_PENDING] if is_pending else []
    if unknown := tuple(one.no for one in fills if one.is_unknown):
        text = f"Unknown drug in {_fills(unknown)}. It may be an opioid or any other controlled drug. Ask the pharmacy."
        found.insert(0, Caution(code="unknown_drug", text=text, fills=unknown))
    revised = _find_revised_pairs(fills)
    if revised:
        found.append(Caution(code="possible_duplicate", text=_REVISED.format(fills=_fills(revised)), fills=revised))
    for mark, text in _OF_MARKS.items():
        marked = [fill for fill in fills if mark in fill.marks]
        if mark == "possible_duplicate":
            marked = _drop_revised_pairs(marked, revised)
        if numbers := tuple(fill.no for fill in marked):
            found.append(Caution(code=mark, text=text.format(fills=_fills(numbers)), fills=numbers))
    return tuple(found)


def _find_revised_pairs(fills: Sequence[Fill]) -> tuple[int, ...]:
    """Return the numbers of the superseded fills and of their revisions."""
    superseded = [fill for fill in fills if "superseded" in fill.marks]
    revisions = {fill.same_as for fill in superseded if fill.same_as}
    return tuple(sorted(revisions | {fill.no for fill in superseded}))


def _drop_revised_pairs(duplicates: Sequence[Fill], revised: Collection[int]) -> list[Fill]:
    """Leave out the superseded fills and their revisions, except a revision that a third record may repeat."""
    others = [fill for fill in duplicates if fill.no not in revised]
    named = {fill.no for fill in others} | {fill.same_as for fill in others}
    return [fill for fill in duplicates if fill.no in named]


def about_animals(found: Sequence[Dispensed]) -> tuple[Caution, ...]:
    """Return a caution for every reader if fills of a person name an animal. ``found`` is in the order of the report."""
    names = {no: name for no, one in enumerate(found, start=1) if (name := stray_animal_in(one.row, one.original))}
    if not names:
        return ()
    animals = ", ".join([*dict.fromkeys(name.title() for name in names.values())][:_NAMED_MAX])
    text = (
        f"Possibly for an animal ({animals}): {_fills([*names])}. "
        "The pharmacy reported a person, but also an animal's name. This report counts it for the person. Ask the pharmacy."
    )
    return (Caution(code="possible_animal", text=text, fills=tuple(names)),)


def about_switch(first_day: date, today: date) -> tuple[Caution, ...]:
    """Return a caution for every reader while pharmacies still report to the earlier system."""
    if today >= first_day:
        return ()
    text = (
        f"Pharmacies must report to this system from {first_day:%B %-d, %Y}. "
        "Until then, the newest fills may be only in the earlier system."
    )
    return (Caution(code="before_first_day", text=text),)


def about_missing(read: Dispensings, similar: Sequence[Similar]) -> list[Caution]:
    """Return the reasons why a patient may have fills that the report lacks."""
    is_split = any(person.likeness != "weak" for person in similar)
    reasons = (_SIMILAR, is_split), (_PENDING, read.complete_to is not None), (_EARLIER, read.earlier is None)
    return [caution for caution, applies in reasons if applies]


def about_patient(
    report: HistoryReport,
    assessed: Sequence[Assessed],
    numbers: Mapping[RecordKey, int],
    missing: Sequence[Caution],
    span: Span,
    *,
    is_animal: bool,
) -> tuple[Caution, ...]:
    """Return all cautions for a reader who gets indicators."""
    found = [one for one in report.cautions if one not in missing]
    told = {no for caution in found for no in caution.fills if caution.code in _OF_MARKS}
    unsure = {
        supply.key: supply
        for one in assessed
        for supply in one.unassessed
        if not supply.is_unknown and (numbers.get(supply.key) not in told or lacks_dose(supply))
    }
    if unsure:
        fills = tuple(sorted(numbers[key] for key in unsure if key in numbers))
        has_overlap = any(one.rule == "opioid_with_benzodiazepine" and one.unassessed for one in assessed)
        what = "The daily MME and the days of overlap" if has_overlap else "The daily MME"
        lacking = sorted({"dose" if one.days_supply else "days' supply" for one in unsure.values()})
        text = f"Unknown {' or '.join(lacking)} in {_fills(fills)}. {what} may be higher than shown."
        found.append(Caution(code="unknown_dose", text=text, fills=fills))
    found += missing
    if is_animal:
        found.append(_ANIMAL)
    if not span.is_today:
        text = f"The period ends on {span.last_on:%B %-d, %Y}. This report says nothing about fills after that day."
        found.append(Caution(code="past_period", text=text))
    return tuple(found)


def _fills(numbers: Sequence[int]) -> str:
    if not numbers:
        return "a fill before this period"
    if len(numbers) > _NAMED_MAX:
        return f"{len(numbers)} fills"
    *first, last = map(str, numbers)
    return f"fills {', '.join(first)} and {last}" if first else f"fill {last}"
