"""Describe one fill (a dispensed prescription) in words. The report page, the CLI and the FHIR API share these texts.

The patient is assumed to take a fill from ``starts_on`` to ``ends_on``. An early refill starts when the previous supply
ends. ``marks`` are flags, such as "late". An opioid's dose is given in morphine milligram equivalents
(``mme_per_day``). Buprenorphine, and methadone from an opioid treatment program, have no MME and have ``mg_per_day``
instead. ``is_unknown`` means that the drug, or an ingredient of a compound, could not be identified.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from datetime import date, timedelta
from typing import Final

from frontends.patient_report.wording import (
    count,
    format_date_without_current_year,
    format_number,
    lowercase_drug_name,
    readable,
)
from messages.history_report import UNKNOWN_DAYS_MAX, Fill, HistoryReport
from messages.values.sentences import join_with_and

_FLAG_TEXTS: Final = {
    "late": "reported late",
    "not_reportable": "reporting not required",
    "imported": "imported from the previous system",
    "exempt": "exempt from reporting",
    "written_on_unknown": "date written unknown",
    "days_supply_unknown": "days' supply unknown",
    "days_supply_doubted": "questionable days' supply",
    "quantity_doubted": "questionable quantity",
    "possible_animal": "may be an animal's, not counted",
}
_REPORTING_FLAGS: Final = ("late", "not_reportable", "exempt")
_PLAIN_ROUTES: Final = ("", "oral")
_FORMS_WITH_ROUTE: Final = ("inject", "patch", "supposit", "lozenge", "film")
"""Dosage forms that imply their route of administration."""


def drug_name(fill: Fill, *, is_brief: bool = False) -> str:
    """Return a name such as "Morphine 50 mg/mL injection". ``is_brief`` omits the dosage form of a plain tablet."""
    name = readable(fill.drug)
    form = fill.form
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


def name_animals(report: HistoryReport) -> dict[int, str]:
    """Return each fill's animal by the fill's number, if the report is about several animals."""
    identities = report.patient.identities if report.patient else ()
    names = {identity.no: identity.animal_name for identity in identities}
    if len(set(filter(None, names.values()))) <= 1:
        return {}
    return {fill.no: readable(names[fill.identity] or "") or "an unnamed animal" for fill in report.fills}


def amount(fill: Fill) -> str:
    """Return the quantity with its unit, such as "240 mL". A count of pieces has no unit."""
    return fill.quantity if fill.unit in ("", "each") else f"{fill.quantity}\u00a0{fill.unit}"


def has_days(fill: Fill) -> bool:
    """Return whether the days' supply was reported."""
    return fill.days_supply > 0 and "days_supply_unknown" not in fill.marks


def has_known_end(fill: Fill) -> bool:
    """Return whether ``ends_on`` is reliable. A fill with an unknown or questionable days' supply may last longer."""
    return has_days(fill) and not has_questionable_days(fill)


def latest_possible_end(fill: Fill) -> date:
    """Return the last day on which the patient may still use a fill."""
    days = fill.days_supply if has_days(fill) else UNKNOWN_DAYS_MAX
    return fill.ends_on if has_known_end(fill) else fill.starts_on + timedelta(days=days - 1)


def find_last_supply_end(fills: Iterable[Fill]) -> date | None:
    """Return the day on which the last of these supplies ends, or None if there are none or the day is unknown."""
    last = max((fill for fill in fills if not is_superseded(fill)), key=latest_possible_end, default=None)
    return last.ends_on if last is not None and has_known_end(last) else None


def has_unknown_mme(fill: Fill) -> bool:
    """Return whether the fill may add to the daily MME by an amount that the report does not give."""
    if fill.drug_class != "opioid" or fill.mg_per_day is not None or is_treatment_methadone(fill):
        return fill.is_unknown
    return fill.is_unknown or fill.mme_per_day is None or (fill.mme_per_day > 0 and has_questionable_days(fill))


def is_treatment_methadone(fill: Fill) -> bool:
    """Return whether the fill is methadone from an opioid treatment program."""
    return "treatment_program" in fill.marks


def has_questionable_days(fill: Fill) -> bool:
    """Return whether the days' supply is too long to be true, so that the daily dose may be higher."""
    return "days_supply_doubted" in fill.marks


def has_no_matching_search(fill: Fill) -> bool:
    """Return whether the prescription needed a review, and no search for the patient was found in time."""
    return "no_matching_search" in fill.marks


def list_unmatched(report: HistoryReport) -> list[Fill]:
    """Return the fills of an activity report that have no matching search."""
    return list(filter(has_no_matching_search, report.fills))


def is_superseded(fill: Fill) -> bool:
    """Return whether a revision, which usually has another quantity, counts instead of this record."""
    return "superseded" in fill.marks


def may_be_animal(fill: Fill) -> bool:
    """Return whether a person's fill may be an animal's, so that it counts toward no total."""
    return "possible_animal" in fill.marks


def describe_product_type(fill: Fill) -> str:
    """Return the type of product if its name does not make that obvious. Opioids need none, because they show an MME."""
    if fill.is_device:
        return "" if "diabetes" in fill.drug.casefold() else "diabetes supply"
    if fill.drug_class == "benzodiazepine" or fill.has_benzodiazepine:
        return "benzodiazepine"
    return "sedative" if fill.is_sedative else ""


def describe_daily_dose(fills: Sequence[Fill], *, per: str = "/day") -> str:
    """Return the total dose, such as "4 mg/day", of concurrent fills of one product. A mixture names its ingredients."""
    # U+00A0, below, is a no-break space. ``readable`` converts a name in capitals to title case.
    totals = _sum_daily_doses(fills)
    if not totals:  # Reports of earlier releases have only ``mg_per_day``, for buprenorphine.
        milligrams = [fill.mg_per_day for fill in fills if fill.mg_per_day is not None]
        if milligrams:
            return f"{format_number(sum(milligrams), digits=2)}\u00a0mg{per}"
    is_mixture = len(totals) > 1 or any("/" in fill.drug or fill.is_compound for fill in fills)
    doses = []
    for (ingredient, unit), total in totals.items():
        name = lowercase_drug_name(readable(ingredient)) if is_mixture else ""
        digits = 3 if total < 1 else 2
        doses.append(f"{name} {format_number(total, digits=digits)}\u00a0{unit}".lstrip())
    is_hourly_rate = any(unit.endswith("/h") for _, unit in totals)  # A patch is dosed by the hour, not by the day.
    suffix = "" if is_hourly_rate or not doses else per
    return join_with_and(doses) + suffix


def _sum_daily_doses(fills: Sequence[Fill]) -> dict[tuple[str, str], float]:
    """Return the total daily amount by ingredient and unit."""
    totals: dict[tuple[str, str], float] = defaultdict(float)
    for fill in fills:
        for ingredient_dose in fill.daily_doses or ():
            totals[ingredient_dose.ingredient, ingredient_dose.unit] += ingredient_dose.amount
    return totals


def describe_early_refill(fill: Fill) -> str:
    """Describe an early refill, such as "2 days early, 9-day cumulative surplus".

    The second number is the surplus from all early refills so far. It is omitted if it adds nothing.
    """
    days_early = fill.days_early or 0
    surplus_days = fill.days_saved or 0
    surplus = f"{surplus_days}-day cumulative surplus"
    if not days_early:
        return surplus if surplus_days else ""
    return f"{count(days_early, 'day')} early" + (f", {surplus}" if surplus_days > days_early else "")


def describe_duplicate(fill: Fill) -> str:
    """Return a remark if the fill may be a duplicate of another one (``same_as``), and otherwise an empty string."""
    if "possible_duplicate" not in fill.marks:
        return ""
    text = "possible duplicate" + (f" of fill\u00a0{fill.same_as}" if fill.same_as else "")
    return f"{text}, not counted because it was later revised" if is_superseded(fill) else text


def format_mme_cell(fill: Fill) -> str:
    """Return the text of the fill's cell in the column "MME/day"."""
    if fill.mg_per_day is not None or is_treatment_methadone(fill):
        return "N/A"
    if has_unknown_mme(fill):
        return f"at least {format_number(fill.mme_per_day)}" if fill.mme_per_day else "unknown"
    return "N/A" if fill.mme_per_day == 0 else format_number(fill.mme_per_day)


def remarks(fill: Fill, report: HistoryReport) -> Iterator[str]:
    """Yield the remarks for the fill's row in the table."""
    today = report.made_on
    if fill.is_unknown:
        yield "unknown ingredient" if fill.is_compound else "unknown drug"
    yield from filter(
        None,
        (
            describe_product_type(fill),
            _describe_non_mme_dose(fill),
            describe_duplicate(fill),
            describe_early_refill(fill),
        ),
    )
    if fill.sold_on and fill.sold_on != fill.filled_on:
        yield f"sold {format_date_without_current_year(fill.sold_on, today)}"
    if fill.starts_on not in (fill.filled_on, fill.sold_on):
        yield f"supply assumed to start on {format_date_without_current_year(fill.starts_on, today)}"
    if fill.filled_on < report.period.from_on:
        yield "filled before the report period"
    yield from _describe_flags(fill, report)
    if fill.partial_fill:
        yield "partial fill"


def _describe_flags(fill: Fill, report: HistoryReport) -> Iterator[str]:
    """Yield a text for each flag that no other remark covers."""
    omitted_flags: tuple[str, ...] = ("possible_duplicate", "repeat", "superseded", "no_matching_search")
    if is_treatment_methadone(fill):
        # "Exempt" is about the clinic's duty to report. Next to methadone, it would seem to describe the drug.
        omitted_flags += ("treatment_program", "exempt")
    if report.is_patients_copy:  # A report made for the patient omits the flags about the pharmacy's duty to report.
        omitted_flags += _REPORTING_FLAGS
    for flag in fill.marks:
        if flag not in omitted_flags:
            yield _FLAG_TEXTS.get(flag, flag)


def _describe_non_mme_dose(fill: Fill) -> str:
    """Write the daily dose of a fill, unless its MME stands for it."""
    has_only_mme = fill.mme_per_day and fill.mg_per_day is None
    dose_text = "" if has_only_mme else describe_daily_dose([fill])
    if dose_text and has_questionable_days(fill):
        dose_text = f"at least {dose_text}"
    if is_treatment_methadone(fill):
        return ", ".join(filter(None, (dose_text, "from an opioid treatment program")))
    return dose_text if fill.mg_per_day is None else f"opioid, {dose_text}"
