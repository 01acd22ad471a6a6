"""Word what a report says about one fill. The page, the terminal and FHIR use the same words."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import date, timedelta
from typing import Final

from messages.history_report import UNKNOWN_DAYS_MAX, Fill, HistoryReport
from workers.history_page.wording import count, long, number, readable

_MARKS: Final = {
    "late": "reported late",
    "not_reportable": "need not be reported",
    "imported": "from the earlier system",
    "written_on_unknown": "date written unknown",
    "days_supply_unknown": "days' supply unknown",
}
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


def amount(fill: Fill) -> str:
    """Write 240 mL. Pieces need no unit."""
    return fill.quantity if fill.unit in ("", "each") else f"{fill.quantity}\u00a0{fill.unit}"


def has_days(fill: Fill) -> bool:
    """Return whether the days' supply is known, and with it the day on which the supply ends."""
    return fill.days_supply > 0 and "days_supply_unknown" not in fill.marks


def may_end_on(fill: Fill) -> date:
    """Return the last day on which the patient may still use a fill."""
    return fill.ends_on if has_days(fill) else fill.starts_on + timedelta(days=UNKNOWN_DAYS_MAX - 1)


def last_end(fills: Iterable[Fill]) -> date | None:
    """Return the day on which the last of these supplies ends; None if there is none, or if nobody knows."""
    last = max(fills, key=may_end_on, default=None)
    return last.ends_on if last is not None and has_days(last) else None


def has_unknown_mme(fill: Fill) -> bool:
    """Return whether the fill may add to the daily MME by an amount that the report does not give."""
    return fill.is_unknown or (fill.drug_class == "opioid" and fill.mme_per_day is None and fill.mg_per_day is None)


def dose(fill: Fill) -> str:
    """Write the cell under "MME a day"."""
    if fill.mg_per_day is not None:
        return "no MME"
    if has_unknown_mme(fill):
        return f"at least {number(fill.mme_per_day)}" if fill.mme_per_day else "unknown"
    return "no MME" if fill.mme_per_day == 0 else number(fill.mme_per_day)


def remarks(fill: Fill, report: HistoryReport) -> Iterator[str]:
    """Yield what is special about a fill."""
    today = report.made_on
    if fill.is_unknown:
        yield "unknown ingredient" if fill.is_compound else "unknown drug"
    if fill.mg_per_day is not None:
        yield f"opioid, {number(fill.mg_per_day, digits=2)}\u00a0mg a day"
    if fill.is_sedative:
        yield "sedative"
    if fill.days_early:
        yield f"{count(fill.days_early, 'day')} early"
    if fill.sold_on and fill.sold_on != fill.filled_on:
        yield f"sold {long(fill.sold_on, today)}"
    if fill.starts_on not in (fill.filled_on, fill.sold_on):
        yield f"from {long(fill.starts_on, today)}"
    if fill.filled_on < report.period.from_on:
        yield "filled before the period"
    yield from (_MARKS.get(mark, mark) for mark in fill.marks)
    if fill.partial_fill:
        yield "partial fill"
