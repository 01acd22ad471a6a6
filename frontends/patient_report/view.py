"""Build the view model of a patient report. It makes no clinical judgment, because the report has its own assessments."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import date
from typing import Final

from frontends.patient_report import _mme_chart
from frontends.patient_report._daily_doses import DayRange, MmeStep, build_mme_steps, read_overlaps
from frontends.patient_report.active_drugs import ActiveDrug, list_active_drugs
from frontends.patient_report.fills import (
    find_last_supply_end,
    group_by_product,
    has_days,
    has_known_end,
    is_superseded,
    latest_possible_end,
)
from frontends.patient_report.findings import EarlierFinding, Finding, build_findings, summarize_earlier
from frontends.patient_report.gaps import LatePharmacy, has_mme, late_pharmacies, list_cautions, list_similar_persons
from frontends.patient_report.labels import Label
from frontends.patient_report.repeats import find_repeat_numbers
from frontends.patient_report.rows import Row, build_rows
from frontends.patient_report.timeline import (
    DAY,
    Lane,
    Scale,
    build_lanes,
)
from messages.history_report import (
    Assessment,
    Caution,
    Fill,
    HistoryReport,
    Identity,
    ListedPerson,
    Pharmacy,
    Similar,
)

_ACTIVE: Final = "Active today"
_ACTIVE_AT_DEATH: Final = "Active at death"
_END_UNKNOWN: Final = "End date unknown"
_ENDED: Final = "Supply ended"
"""The titles of the table's sections."""
_FUTURE_DAYS_MAX: Final = 31
"""How far the timeline extends past the report's period to show active supplies."""


@dataclass(frozen=True, slots=True)
class CautionProduct:
    """One product that a caution concerns."""

    fills: Sequence[Fill]
    """Its fills that the caution names."""
    pharmacies: Sequence[Pharmacy]
    """The pharmacies to ask about them."""


@dataclass(frozen=True, slots=True)
class View:
    """Everything that the report's templates display."""

    report: HistoryReport
    today: date
    rows: Sequence[Row]
    is_clinical: bool
    """Whether the report shows MME. It does not for some roles or for animals."""
    findings: Sequence[Finding]
    late: Sequence[LatePharmacy]
    """The pharmacies that are behind with their submissions."""
    scale: Scale
    """Converts dates to positions on the timeline."""
    steps: Sequence[MmeStep]
    """The daily MME, as runs of days with the same value."""
    both: Sequence[DayRange]
    """The runs of days with both an opioid and a benzodiazepine."""
    lanes: Sequence[Lane]
    """The timeline's lanes, one for each drug or drug class."""
    cautions: Sequence[Caution] = ()
    similar: Sequence[Similar | ListedPerson] = ()
    """Patients who may be the same person, but whose fills are not in the report."""

    @property
    def is_current(self) -> bool:
        """Return whether the period reaches today. If not, the report cannot say what the patient has now."""
        return self.report.period.to_on >= self.today

    @property
    def active_on(self) -> date:
        """Return the day on which a supply counts as active: the date of death, or else the day of the report."""
        return self.report.date_of_death or self.today

    @property
    def active_title(self) -> str:
        """Return the title of the active supplies."""
        return _ACTIVE_AT_DEATH if self.report.date_of_death else _ACTIVE

    @property
    def lacks_fills(self) -> bool:
        """Return whether there may be fills that the report does not show."""
        # A warning that names no fills is about absent records, except the one that says that the patient is an animal.
        is_missing = any(not caution.fills and caution.code != "animal" for caution in self.cautions)
        return is_missing or bool(self.late) or self.report.assessments is None

    @property
    def knows_today(self) -> bool:
        """Return whether today's MME is exact, and not just a lower bound."""
        return bool(self.report.summary.mme_is_complete) and self.is_current and self.report.assessments is not None

    @property
    def active(self) -> list[ActiveDrug]:
        """Return the products that the patient is taking today, opioids first. Early refills extend a supply."""
        repeat_numbers = find_repeat_numbers(self.report.fills)
        drugs = []
        for animal in self.animals or [""]:
            rows = [row for row in self._drug_rows if row.animal == animal]
            drugs += list_active_drugs(rows, self.active_on, repeat_numbers, shows_mme=self.is_clinical)
        return drugs

    @property
    def animals(self) -> list[str]:
        """Return the animals' names if the report is about several."""
        return list(dict.fromkeys(row.animal for row in self.rows if row.animal))

    @property
    def following(self) -> list[Row]:
        """Return the fills that wait for a supply of another strength or product to end, the next one first."""
        refill_numbers = {row.fill.no for drug in self.active for row in drug.refills}
        excluded_numbers = refill_numbers | find_repeat_numbers(self.report.fills)
        future_rows = (
            row
            for row in self._drug_rows
            if row.fill.starts_on > self.active_on and row.fill.no not in excluded_numbers
        )
        return sorted(future_rows, key=lambda row: row.fill.starts_on)

    @property
    def may_be_active(self) -> list[Row]:
        """Return the fills with an unknown or doubted days' supply that the patient may still use."""
        return [
            row
            for row in self._supply_rows
            if self._choose_section(row.fill) == _END_UNKNOWN and latest_possible_end(row.fill) >= self.active_on
        ]

    @property
    def devices(self) -> list[int]:
        """Return the numbers of the fills of diabetes supplies that the patient has today."""
        return [row.fill.no for row in self.rows if row.fill.is_device and self.is_active(row.fill)]

    @property
    def _drug_rows(self) -> list[Row]:
        return [row for row in self.rows if not row.fill.is_device]

    @property
    def _supply_rows(self) -> list[Row]:
        """Return the rows of drugs without the superseded records, which count on no day (rule 93)."""
        return [row for row in self._drug_rows if not is_superseded(row.fill)]

    @property
    def earlier(self) -> list[EarlierFinding]:
        """Return one summary for each rule whose threshold was reached in the past, the latest first."""
        return summarize_earlier(self.findings, from_on=self.report.period.from_on, today=self.today)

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
        """Return the peak daily MME if no indicator shows it. An ongoing indicator shows today's value, not its peak."""
        peak = self.assessment("daily_mme")
        shown_values = [finding.indicator.value for finding in self.findings if finding.indicator.rule == "daily_mme"]
        return peak.highest if peak and shown_values and peak.highest > max(shown_values) else None

    @property
    def groups(self) -> Iterator[tuple[str, Sequence[Row]]]:
        """Yield the title and the rows of each section of the table that is not empty."""
        sections: dict[str, list[Row]] = {self.active_title: [], _END_UNKNOWN: [], _ENDED: []}
        for row in self.rows:
            sections[self._choose_section(row.fill)].append(row)
        yield from ((title, rows) for title, rows in sections.items() if rows)

    def _choose_section(self, fill: Fill) -> str:
        if is_superseded(fill):
            # It is listed with its revision. The report lacks a revision whose supply ended before the period.
            revision = next((other for other in self.report.fills if other.no == fill.same_as), None)
            return self._choose_section(revision) if revision else _ENDED
        if has_days(fill) and self.is_active(fill):
            return self.active_title
        return _ENDED if has_known_end(fill) else _END_UNKNOWN

    @property
    def last_supply_on(self) -> date | None:
        """Return when the last supply ended, if that is known."""
        return find_last_supply_end(
            row.fill for row in self._drug_rows if not (has_days(row.fill) and self.is_active(row.fill))
        )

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
        """Return the vertical position of an MME value."""
        return _mme_chart.compute_y(mme, top=self.mme_top)

    @property
    def mme_labels(self) -> list[Label]:
        """Return the assessed peak, and a question mark for each time with an unknown amount."""
        peak = self.assessment("daily_mme")
        return _mme_chart.build_labels(
            self.steps, self.scale, peak, top=self.mme_top, prefix=self.at_least("daily_mme"), today=self.today
        )

    def assessment(self, rule: str) -> Assessment | None:
        """Return what is known about an indicator."""
        return next((assessment for assessment in self.report.assessments or () if assessment.rule == rule), None)

    def at_least(self, rule: str) -> str:
        """Return the words before a number of this indicator, if it is a lower bound."""
        assessment = self.assessment(rule)
        return "" if assessment and assessment.is_complete else "at least "

    @property
    def other_identities(self) -> list[tuple[Identity, list[int]]]:
        """Return each additional variant of the patient's name and address, with the numbers of its fills."""
        identities = self.report.patient.identities[1:] if self.report.patient else ()
        return [
            (identity, [row.fill.no for row in self.rows if row.fill.identity == identity.no])
            for identity in identities
        ]

    def is_active(self, fill: Fill) -> bool:
        """Return whether the patient still has some of this supply."""
        return fill.ends_on >= self.active_on


def build_view(report: HistoryReport, listed: Sequence[ListedPerson] = ()) -> View:
    """Return the view model of a report. ``listed`` are the similar patients that the reply names next to the report."""
    today = report.made_on
    overlaps = read_overlaps(report)
    rows = build_rows(report, overlaps)
    # The timeline shows neither diabetes supplies (devices) nor the records that a revision has replaced.
    drugs = [fill for fill in report.fills if not fill.is_device and not is_superseded(fill)]
    scale = _choose_scale(report, drugs)
    return View(
        report=report,
        today=today,
        rows=rows,
        is_clinical=has_mme(report),
        findings=build_findings(report, rows),
        cautions=list_cautions(report, listed),
        similar=list_similar_persons(report, listed),
        late=list(late_pharmacies(report)),
        scale=scale,
        steps=build_mme_steps(report.fills, scale),
        both=overlaps,
        lanes=build_lanes(drugs, scale),
    )


def _choose_scale(report: HistoryReport, drugs: Sequence[Fill]) -> Scale:
    """Return the days of the timeline: the report's period and, if that reaches today, the rest of the active supplies."""
    period = report.period
    last_day = period.to_on
    if period.to_on >= report.made_on:
        last_day = max([last_day, *(fill.ends_on for fill in drugs)])
    return Scale(first=period.from_on, last=min(last_day, period.to_on + _FUTURE_DAYS_MAX * DAY))
