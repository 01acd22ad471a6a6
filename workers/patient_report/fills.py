"""Word what a report says about one fill. The page, the terminal and FHIR use the same words."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from datetime import date, timedelta
from typing import Final

from messages.history_report import UNKNOWN_DAYS_MAX, Fill, HistoryReport
from messages.values.sentences import joined
from workers.patient_report.wording import count, long, number, readable, within

_MARKS: Final = {
    "late": "reported late",
    "not_reportable": "need not be reported",
    "imported": "from the earlier system",
    "written_on_unknown": "date written unknown",
    "days_supply_unknown": "days' supply unknown",
    "days_supply_doubted": "days' supply doubted",
}
_ABOUT_REPORTING: Final = ("late", "not_reportable", "exempt")
_PLAIN_ROUTES: Final = ("", "oral")
_FORMS_WITH_ROUTE: Final = ("inject", "patch", "supposit", "lozenge", "film")


def drug_name(fill: Fill, *, is_brief: bool = False) -> str:
    """Write Morphine 50 mg/mL injection. ``is_brief`` leaves out the form of a plain tablet."""
    name, form = readable(fill.drug), fill.form
    if fill.is_compound and "compound" not in f"{name} {form}".casefold():
        form = f"{form} compound".strip()
    if fill.route not in _PLAIN_ROUTES and not any(word in form for word in (fill.route, *_FORMS_WITH_ROUTE)):
        form = f"{form} ({fill.route})".strip()
    if form in name.casefold().split() or (is_brief and form == "tablet"):
        form = ""
    return " ".join(filter(None, (name, fill.strength.replace(" ", "\u00a0"), form)))


def group_by_product(fills: Iterable[Fill]) -> list[list[Fill]]:
    """Return the fills of each product, so that a sentence names a product once."""
    products: dict[str, list[Fill]] = defaultdict(list)
    for fill in fills:
        products[drug_name(fill)].append(fill)
    return list(products.values())


def amount(fill: Fill) -> str:
    """Write 240 mL. Pieces need no unit."""
    return fill.quantity if fill.unit in ("", "each") else f"{fill.quantity}\u00a0{fill.unit}"


def has_days(fill: Fill) -> bool:
    """Return whether the days' supply was reported."""
    return fill.days_supply > 0 and "days_supply_unknown" not in fill.marks


def has_end(fill: Fill) -> bool:
    """Return whether ``ends_on`` is the last day of the supply. One with an unknown or a doubted length may last longer."""
    return has_days(fill) and not is_doubted(fill)


def may_end_on(fill: Fill) -> date:
    """Return the last day on which the patient may still use a fill."""
    days = fill.days_supply if has_days(fill) else UNKNOWN_DAYS_MAX
    return fill.ends_on if has_end(fill) else fill.starts_on + timedelta(days=days - 1)


def last_end(fills: Iterable[Fill]) -> date | None:
    """Return the day on which the last of these supplies ends; None if there is none, or if nobody knows."""
    last = max(fills, key=may_end_on, default=None)
    return last.ends_on if last is not None and has_end(last) else None


def has_unknown_mme(fill: Fill) -> bool:
    """Return whether the fill may add to the daily MME by an amount that the report does not give."""
    if fill.drug_class != "opioid" or fill.mg_per_day is not None or is_treatment(fill):
        return fill.is_unknown
    return fill.is_unknown or fill.mme_per_day is None or (fill.mme_per_day > 0 and is_doubted(fill))


def is_treatment(fill: Fill) -> bool:
    """Return whether the fill is methadone from an opioid treatment program."""
    return "treatment_program" in fill.marks


def is_doubted(fill: Fill) -> bool:
    """Return whether the days' supply is too long to be true, so that the daily dose may be higher."""
    return "days_supply_doubted" in fill.marks


def is_superseded(fill: Fill) -> bool:
    """Return whether a revision with another quantity counts instead of this record."""
    return "superseded" in fill.marks


def kind(fill: Fill) -> str:
    """Write what the name of a product does not tell. The dose of an opioid tells what it is."""
    if fill.is_device:
        return "" if "diabetes" in fill.drug.casefold() else "diabetes supply"
    return "benzodiazepine" if fill.drug_class == "benzodiazepine" else "sedative" if fill.is_sedative else ""


def daily_dose(fills: Sequence[Fill], *, per: str = " a day") -> str:
    """Write 4 mg a day, for fills of one product that are taken at once. A mixture names its ingredients."""
    totals: dict[tuple[str, str], float] = defaultdict(float)
    for fill in fills:
        for part in fill.daily_doses or ():
            totals[part.ingredient, part.unit] += part.amount
    if not totals and (known := [fill.mg_per_day for fill in fills if fill.mg_per_day is not None]):
        return f"{number(sum(known), digits=2)}\u00a0mg{per}"  # earlier releases gave only this, for buprenorphine
    is_mixture = len(totals) > 1 or any("/" in fill.drug or fill.is_compound for fill in fills)
    parts = [
        f"{within(readable(ingredient)) if is_mixture else ''} {number(total, digits=3 if total < 1 else 2)}\u00a0{unit}".lstrip()
        for (ingredient, unit), total in totals.items()
    ]
    is_rate = any(unit.endswith("/h") for _, unit in totals)
    return joined(parts) + ("" if is_rate or not parts else per)


def earliness(fill: Fill) -> str:
    """Write 2 days early, 9 saved up. The second number is left out if it adds nothing."""
    early, saved = fill.days_early or 0, fill.days_saved or 0
    if not early:
        return f"{count(saved, 'day')} saved up" if saved else ""
    return f"{count(early, 'day')} early" + (f", {saved}\u00a0saved up" if saved > early else "")


def twice(fill: Fill) -> str:
    """Write that a fill may be reported twice, if that is so."""
    if "possible_duplicate" not in fill.marks:
        return ""
    text = "may be reported twice" + (f" (see fill\u00a0{fill.same_as})" if fill.same_as else "")
    return f"{text}, quantity since revised, not counted" if is_superseded(fill) else text


def dose(fill: Fill) -> str:
    """Write the cell under "MME a day"."""
    if fill.mg_per_day is not None or is_treatment(fill):
        return "no MME"
    if has_unknown_mme(fill):
        return f"at least {number(fill.mme_per_day)}" if fill.mme_per_day else "unknown"
    return "no MME" if fill.mme_per_day == 0 else number(fill.mme_per_day)


def remarks(fill: Fill, report: HistoryReport) -> Iterator[str]:
    """Yield what is special about a fill."""
    today = report.made_on
    if fill.is_unknown:
        yield "unknown ingredient" if fill.is_compound else "unknown drug"
    yield from filter(None, (kind(fill), _dose_without_mme(fill), twice(fill), earliness(fill)))
    if fill.sold_on and fill.sold_on != fill.filled_on:
        yield f"sold {long(fill.sold_on, today)}"
    if fill.starts_on not in (fill.filled_on, fill.sold_on):
        yield f"from {long(fill.starts_on, today)}"
    if fill.filled_on < report.period.from_on:
        yield "filled before the period"
    # "Exempt" is about the clinic's duty to report. Beside its methadone it would read as a word on the drug.
    said = (
        "possible_duplicate",
        "repeat",
        "superseded",
        *(("treatment_program", "exempt") if is_treatment(fill) else ()),
    )
    if report.is_patients_copy:
        said += _ABOUT_REPORTING
    yield from (_MARKS.get(mark, mark) for mark in fill.marks if mark not in said)
    if fill.partial_fill:
        yield "partial fill"


def _dose_without_mme(fill: Fill) -> str:
    """Write the daily dose of a fill, unless its MME stands for it."""
    taken = "" if fill.mme_per_day and fill.mg_per_day is None else daily_dose([fill])
    taken = f"at least {taken}" if taken and is_doubted(fill) else taken
    if is_treatment(fill):
        return ", ".join(filter(None, (taken, "from an opioid treatment program")))
    return taken if fill.mg_per_day is None else f"opioid, {taken}"
