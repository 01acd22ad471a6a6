"""Turn a report into what its page shows. Nothing here judges the patient: the report has its own assessments."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from typing import Final

from messages.history_report import (
    Assessment,
    Caution,
    Fill,
    HistoryReport,
    Identity,
    Indicator,
    ListedPerson,
    Pharmacy,
    Prescriber,
    Similar,
    Thresholds,
)
from workers.patient_report.earlier import describe_days
from workers.patient_report.fills import (
    group_by_product,
    has_days,
    has_end,
    has_unknown_mme,
    is_doubted,
    is_treatment,
    last_end,
    may_end_on,
    remarks,
)
from workers.patient_report.gaps import LatePharmacy, cautions_of, has_mme, late_pharmacies, similar_to
from workers.patient_report.labels import Label, spaced
from workers.patient_report.repeats import counted, repeats_in
from workers.patient_report.timeline import (
    CLASSES,
    DAY,
    Lane,
    Run,
    Scale,
    Step,
    both_at_once,
    daily_steps,
    lanes_of,
)
from workers.patient_report.wording import number

_OPEN: Final = "End unknown"


@dataclass(frozen=True, slots=True)
class Row:
    """One fill in the table, with the people it belongs to and its note."""

    fill: Fill
    prescriber: Prescriber
    pharmacy: Pharmacy
    note: str


@dataclass(frozen=True, slots=True)
class Finding:
    """One indicator with the fills that caused it. ``is_now``: the threshold is reached today."""

    indicator: Indicator
    causes: Sequence[Row]
    is_now: bool

    @property
    def prescribers(self) -> int:
        """Return how many people prescribed these fills."""
        return len({row.prescriber.no for row in self.causes})

    @property
    def pharmacies(self) -> int:
        """Return how many pharmacies dispensed them."""
        return len({row.pharmacy.no for row in self.causes})

    @property
    def by_prescriber(self) -> Mapping[str, int]:
        """Return the number of fills of each prescriber, the most first."""
        names = [row.prescriber.name for row in self.causes]
        return {name: names.count(name) for name in sorted(set(names), key=lambda name: (-names.count(name), name))}


@dataclass(frozen=True, slots=True)
class EarlierFinding:
    """All past periods in which one rule's threshold was reached."""

    highest: Finding
    """The period with the highest value, or the latest of those. For an overlap, it is the latest period."""
    days: str
    """When the threshold was reached, in words."""


@dataclass(frozen=True, slots=True)
class CautionProduct:
    """One product that a caution concerns."""

    fills: Sequence[Fill]
    """Its fills that the caution names."""
    pharmacies: Sequence[Pharmacy]
    """The pharmacies to ask about them."""


@dataclass(frozen=True, slots=True)
class Active:
    """One drug that the patient has today: each of its fills, with the day on which it and its refills end."""

    rows: Sequence[tuple[Row, date]]
    refills: Sequence[Row]
    uncounted: Collection[int] = ()
    """The numbers of the fills that may only repeat another one."""

    @property
    def fill(self) -> Fill:
        """Return a fill that stands for all."""
        return self.rows[0][0].fill

    @property
    def until(self) -> date:
        """Return the last day of all."""
        return max(until for _, until in self.rows)

    @property
    def counted(self) -> list[Fill]:
        """Return the fills that add up to today's dose."""
        return [row.fill for row, _ in self.rows if row.fill.no not in self.uncounted]

    @property
    def mme(self) -> float:
        """Return the known MME of a day."""
        return sum(fill.mme_per_day or 0 for fill in self.counted)

    @property
    def mg(self) -> float:
        """Return the known milligrams of a day, for an opioid that has no MME."""
        return sum(fill.mg_per_day or 0 for fill in self.counted)

    @property
    def is_partly_known(self) -> bool:
        """Return whether the dose may be higher."""
        fills = [row.fill for row, _ in self.rows]
        lacks_mg = self.mg > 0 and any(fill.mg_per_day is None for fill in fills)
        lacks_doses = len({bool(fill.daily_doses) for fill in fills}) > 1
        return lacks_mg or lacks_doses or any(has_unknown_mme(fill) or is_doubted(fill) for fill in fills)


@dataclass(frozen=True, slots=True)
class View:
    """All that the template places. ``is_clinical`` is false if the report has no daily amounts."""

    report: HistoryReport
    today: date
    rows: Sequence[Row]
    is_clinical: bool
    findings: Sequence[Finding]
    late: Sequence[LatePharmacy]
    scale: Scale
    steps: Sequence[Step]
    both: Sequence[Run]
    lanes: Sequence[Lane]
    cautions: Sequence[Caution] = ()
    similar: Sequence[Similar | ListedPerson] = ()

    @property
    def is_current(self) -> bool:
        """Return whether the period reaches today. If not, the report cannot say what the patient has now."""
        return self.report.period.to_on >= self.today

    @property
    def lacks_fills(self) -> bool:
        """Return whether there may be fills that the report does not show."""
        is_missing = any(not one.fills and one.code != "animal" for one in self.cautions)
        return is_missing or bool(self.late) or self.report.assessments is None

    @property
    def knows_today(self) -> bool:
        """Return whether today's MME is more than a lower bound."""
        return bool(self.report.summary.mme_is_complete) and self.is_current and self.report.assessments is not None

    @property
    def active(self) -> list[Active]:
        """Return the drugs that the patient has today, opioids first. A refill that waits makes a supply longer."""
        waiting = sorted(
            (row for row in self._drugs if row.fill.starts_on > self.today), key=lambda row: row.fill.starts_on
        )
        drugs: dict[tuple[object, ...], tuple[list[tuple[Row, date]], list[Row]]] = {}
        for row in sorted(self._drugs, key=lambda row: (row.fill.drug_class != "opioid", not row.fill.is_sedative)):
            if has_days(row.fill) and row.fill.starts_on <= self.today <= row.fill.ends_on:
                rows, refills = drugs.setdefault(_product(row.fill), ([], []))
                until = row.fill.ends_on
                for refill in [*waiting]:
                    if (_product(refill.fill), refill.fill.starts_on) == (_product(row.fill), until + DAY):
                        until = refill.fill.ends_on
                        waiting.remove(refill)
                        refills.append(refill)
                rows.append((row, until))
        in_use = [row.fill for rows, _ in drugs.values() for row, _ in rows]
        adding = counted(in_use, repeats_in(self.report.fills))
        uncounted = {fill.no for fill in in_use} - {fill.no for fill in adding}
        found = (Active(rows, refills, uncounted) for rows, refills in drugs.values())
        return [drug for drug in found if drug.counted]

    @property
    def following(self) -> list[Row]:
        """Return the fills that wait for a supply of another strength or product to end, the next one first."""
        named = {row.fill.no for drug in self.active for row in drug.refills} | repeats_in(self.report.fills)
        waiting = (row for row in self._drugs if row.fill.starts_on > self.today and row.fill.no not in named)
        return sorted(waiting, key=lambda row: row.fill.starts_on)

    @property
    def may_be_active(self) -> list[Row]:
        """Return the fills with an unknown or doubted days' supply that the patient may still use."""
        return [row for row in self._drugs if self._part_of(row.fill) == _OPEN and may_end_on(row.fill) >= self.today]

    @property
    def devices(self) -> list[int]:
        """Return the numbers of the fills of diabetes supplies that the patient has today."""
        return [row.fill.no for row in self.rows if row.fill.is_device and self.is_active(row.fill)]

    @property
    def _drugs(self) -> list[Row]:
        return [row for row in self.rows if not row.fill.is_device]

    @property
    def earlier(self) -> list[EarlierFinding]:
        """Return one summary for each rule whose threshold was reached in the past, the latest first."""
        findings_by_rule: dict[str, list[Finding]] = defaultdict(list)
        for finding in self.findings:
            if not finding.is_now:
                findings_by_rule[finding.indicator.rule].append(finding)
        summaries = []
        for rule, findings in findings_by_rule.items():
            highest = findings[0]
            if rule != "opioid_with_benzodiazepine":  # The value of an overlap is only its length.
                highest = max(findings, key=lambda finding: finding.indicator.value)
            indicators = [finding.indicator for finding in findings]
            summaries.append(EarlierFinding(highest, describe_days(indicators, self.report.period.from_on, self.today)))
        return summaries

    def list_products(self, caution: Caution) -> list[CautionProduct]:
        """Return each product that a caution concerns, once."""
        pharmacies = {pharmacy.no: pharmacy for pharmacy in self.report.pharmacies}
        products = []
        for fills in group_by_product(fill for fill in self.report.fills if fill.no in caution.fills):
            numbers = dict.fromkeys(fill.pharmacy for fill in fills)
            products.append(CautionProduct(fills, [pharmacies[number] for number in numbers]))
        return products

    @property
    def unnamed_peak(self) -> float | None:
        """Return the highest daily MME, unless an indicator has it. One that still lasts has the value of today."""
        peak = self.assessment("daily_mme")
        named = [one.indicator.value for one in self.findings if one.indicator.rule == "daily_mme"]
        return peak.highest if peak and named and peak.highest > max(named) else None

    @property
    def groups(self) -> Iterator[tuple[str, Sequence[Row]]]:
        """Yield the parts of the table that have rows."""
        parts: dict[str, list[Row]] = {"Active today": [], _OPEN: [], "Ended": []}
        for row in self.rows:
            parts[self._part_of(row.fill)].append(row)
        yield from ((title, rows) for title, rows in parts.items() if rows)

    def _part_of(self, fill: Fill) -> str:
        if has_days(fill) and self.is_active(fill):
            return "Active today"
        return "Ended" if has_end(fill) else _OPEN

    @property
    def last_supply_on(self) -> date | None:
        """Return when the last supply ended, if that is known."""
        return last_end(row.fill for row in self._drugs if not (has_days(row.fill) and self.is_active(row.fill)))

    @property
    def has_opioid(self) -> bool:
        """Return whether there is a daily amount to draw."""
        return any(step.mme or step.is_unknown for step in self.steps)

    @property
    def mme_top(self) -> float:
        """Return the MME at the upper edge of its lane. Zero: there is nothing to draw."""
        if not (self.is_clinical and self.report.thresholds and self.has_opioid):
            return 0
        return max(self.report.thresholds.daily_mme, *(step.mme for step in self.steps))

    def mme_y(self, mme: float) -> float:
        """Return the place of an amount in its lane. Above the highest there is room for a label."""
        return round(89 - mme / self.mme_top * 66, 1)

    @property
    def mme_labels(self) -> list[Label]:
        """Return the assessed peak, and a question mark for each time with an unknown amount."""

        def label(step: Step, text: str) -> Label:
            return Label(text, self.scale.middle(step.first, step.last), y=self.mme_y(step.mme) - 6).inside()

        peak = self.assessment("daily_mme")
        tops = [step for step in self.steps if peak and step.mme and abs(step.mme - peak.highest) < 0.5]
        highest = [label(tops[0], self.at_least("daily_mme") + number(peak.highest))] if peak and tops else []
        return spaced([*highest, *(label(step, "?") for step in self.steps if step.is_unknown)])

    def assessment(self, rule: str) -> Assessment | None:
        """Return what is known about an indicator."""
        return next((one for one in self.report.assessments or () if one.rule == rule), None)

    def at_least(self, rule: str) -> str:
        """Return the words before a number of this indicator, if it is a lower bound."""
        found = self.assessment(rule)
        return "" if found and found.is_complete else "at least "

    @property
    def other_identities(self) -> list[tuple[Identity, list[int]]]:
        """Return each other written form of the patient, with its fills."""
        identities = self.report.patient.identities[1:] if self.report.patient else ()
        return [(one, [row.fill.no for row in self.rows if row.fill.identity == one.no]) for one in identities]

    def is_active(self, fill: Fill) -> bool:
        """Return whether the patient still has some of this supply."""
        return fill.ends_on >= self.today

    @property
    def is_calm(self) -> bool:
        """Return whether nothing on the page asks for a look. Release 0.2.0 offered this; the page gives no all-clear."""
        active = self.active
        is_mixed = any(one.fill.drug_class == "opioid" for one in active) and any(
            one.fill.is_sedative for one in active
        )
        is_doubled = any(len(one.rows) > 1 for one in active)
        is_doubtful = self.cautions or self.late or self.may_be_active or self.report.facts
        return self.is_current and not (is_doubtful or self.findings or is_mixed or is_doubled)

    # Release 0.1.0 offered these three. They count only what is known, so the page uses ``assessment`` instead.

    @property
    def peak(self) -> Step:
        """Return the highest daily amount."""
        return max(self.steps, key=lambda step: step.mme)

    @property
    def crossed(self) -> set[str]:
        """Return the rules whose thresholds were reached."""
        return {finding.indicator.rule for finding in self.findings}

    def most(self, thresholds: Thresholds) -> tuple[int, int]:
        """Return the most prescribers and the most pharmacies within the days of the threshold."""
        window, most = thresholds.window_days * DAY, (0, 0)
        fills = [row.fill for row in self.rows]
        for last in {fill.filled_on for fill in fills}:
            among = [fill for fill in fills if last - window < fill.filled_on <= last]
            counts = len({fill.prescriber for fill in among}), len({fill.pharmacy for fill in among})
            most = max(most[0], counts[0]), max(most[1], counts[1])
        return most


def view(report: HistoryReport, listed: Sequence[ListedPerson] = ()) -> View:
    """Return what the page shows. ``listed`` are the persons that the answer names beside the report."""
    today, period = report.made_on, report.period
    has_both = any(one.rule == "opioid_with_benzodiazepine" for one in report.indicators or ())
    both = both_at_once(report.fills, today) if has_both else []
    prescribers = {one.no: one for one in report.prescribers}
    pharmacies = {one.no: one for one in report.pharmacies}
    rows = [
        Row(
            fill,
            prescribers[fill.prescriber],
            pharmacies[fill.pharmacy],
            _note(fill, report, both),
        )
        for fill in report.fills
    ]
    drugs = [fill for fill in report.fills if not fill.is_device]
    active_until = [fill.ends_on for fill in drugs if fill.ends_on >= today and period.to_on >= today]
    scale = Scale(period.from_on, min(max([period.to_on, *active_until]), period.to_on + 31 * DAY))
    return View(
        report=report,
        today=today,
        rows=rows,
        is_clinical=has_mme(report),
        findings=_findings(report, rows),
        cautions=cautions_of(report, listed),
        similar=similar_to(report, listed),
        late=list(late_pharmacies(report)),
        scale=scale,
        steps=daily_steps(report.fills, scale),
        both=both,
        lanes=lanes_of(drugs, scale),
    )


def _product(fill: Fill) -> tuple[object, ...]:
    """Return what two fills of one drug share. Of unknown drugs and compounds only the number tells."""
    ndc = fill.ndc if fill.is_unknown or fill.is_compound else ""
    return fill.drug, fill.strength, fill.form, fill.route, ndc, is_treatment(fill)


def _note(fill: Fill, report: HistoryReport, both: Sequence[Run]) -> str:
    high = [one.value for one in report.indicators or () if one.rule == "daily_mme" and fill.no in one.fills]
    notes = [*remarks(fill, report)]
    if high and max(high) != fill.mme_per_day:
        notes.append(f"part of {number(max(high))} MME a day")
    if fill.drug_class in ("opioid", "benzodiazepine") and any(
        fill.starts_on <= run.last and run.first <= fill.ends_on for run in both
    ):
        notes.append("overlap")
    notes += ["private pay"] if fill.payment == "Private pay" else []
    text = ", ".join(dict.fromkeys(notes))
    return text[:1].upper() + text[1:]


def _findings(report: HistoryReport, rows: Sequence[Row]) -> list[Finding]:
    """Return the indicators: those of today first, then the latest."""
    by_no = {row.fill.no: row for row in rows}
    found = [
        Finding(one, _one_of_each([by_no[no] for no in one.fills]), one.last_day >= report.made_on)
        for one in report.indicators or ()
    ]
    return sorted(found, key=lambda one: (not one.is_now, -one.indicator.day.toordinal()))


def _one_of_each(rows: Sequence[Row]) -> list[Row]:
    """Put one fill of each drug first, because a sentence names four at most."""
    seen: list[str] = []
    turns = {}
    for row in rows:
        seen.append(row.fill.drug)
        turns[row.fill.no] = seen.count(row.fill.drug)
    return sorted(rows, key=lambda row: (turns[row.fill.no], CLASSES.index(row.fill.drug_class)))
