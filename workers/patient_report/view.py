"""Build the view model of a patient report. It makes no clinical judgment, because the report has its own assessments."""

from __future__ import annotations

from collections import Counter, defaultdict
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
    find_last_supply_end,
    group_by_product,
    has_days,
    has_known_end,
    has_questionable_days,
    has_unknown_mme,
    is_superseded,
    is_treatment_methadone,
    latest_possible_end,
    remarks,
)
from workers.patient_report.gaps import LatePharmacy, has_mme, late_pharmacies, list_cautions, list_similar_persons
from workers.patient_report.labels import Label, place_labels
from workers.patient_report.repeats import find_repeat_numbers, select_counted_fills
from workers.patient_report.timeline import (
    CLASSES,
    DAY,
    DayRange,
    Lane,
    MmeStep,
    Scale,
    build_lanes,
    build_mme_steps,
    find_overlaps,
)
from workers.patient_report.wording import format_number, readable

_END_UNKNOWN: Final = "End date unknown"


_MME_ZERO_Y: Final = 89
_MME_HEIGHT: Final = 66
"""The baseline and the height of the MME chart, in pixels."""
_FUTURE_DAYS_MAX: Final = 31
"""How far the timeline extends past the report's period to show active supplies."""


@dataclass(frozen=True, slots=True)
class Row:
    """One row of the table: a fill with its prescriber, its pharmacy and its remarks."""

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
        """Return the number of fills of each prescriber, the most first. Equal names are followed by the DEA number and NPI."""
        names = {row.prescriber.no: row.prescriber.name.casefold() for row in self.causes}
        shared_names = {name for name, prescribers in Counter(names.values()).items() if prescribers > 1}
        fill_counts = Counter(
            _name_with_numbers(row.prescriber) if names[row.prescriber.no] in shared_names else row.prescriber.name
            for row in self.causes
        )
        return {name: fill_counts[name] for name in sorted(fill_counts, key=lambda name: (-fill_counts[name], name))}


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
class ActiveDrug:
    """One product that the patient is taking today."""

    rows: Sequence[tuple[Row, date]]
    """Each current fill, with the day on which it and its consecutive refills end."""
    refills: Sequence[Row]
    """The early refills that have not started yet and that extend these fills."""
    uncounted: Collection[int] = ()
    """The numbers of the fills that do not count toward the dose, because they may be duplicates."""
    shows_mme: bool = True
    """Whether the report shows MME. If it does not, as for an animal, a missing MME does not mean an unknown dose."""

    @property
    def fill(self) -> Fill:
        """Return a fill that stands for all."""
        first_row, _ = self.rows[0]
        return first_row.fill

    @property
    def until(self) -> date:
        """Return the day on which the last supply ends."""
        return max(until for row, until in self.rows if not is_superseded(row.fill))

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
        lacks_mme = self.shows_mme and any(map(has_unknown_mme, fills))
        is_doubtful = any(fill.is_unknown or has_questionable_days(fill) for fill in fills)
        return lacks_mg or lacks_doses or lacks_mme or is_doubtful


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
        future_rows = [row for row in self._supply_rows if row.fill.starts_on > self.today]
        future_rows.sort(key=lambda row: row.fill.starts_on)
        ordered_rows = sorted(
            self._drug_rows, key=lambda row: (row.fill.drug_class != "opioid", not row.fill.is_sedative)
        )
        rows_by_product: dict[tuple[object, ...], list[tuple[Row, date]]] = defaultdict(list)
        refills_by_product: dict[tuple[object, ...], list[Row]] = defaultdict(list)
        for row in ordered_rows:
            # Without a reported days' supply, it is unknown whether a fill is active.
            if has_days(row.fill) and row.fill.starts_on <= self.today <= row.fill.ends_on:
                refills = [] if is_superseded(row.fill) else _take_consecutive_refills(row.fill, future_rows)
                last_row = refills[-1] if refills else row
                product = _product_key(row.fill)
                rows_by_product[product].append((row, last_row.fill.ends_on))
                refills_by_product[product] += refills

        current_fills = [row.fill for rows in rows_by_product.values() for row, _ in rows]
        # A fill that may have been reported twice (a repeat) counts toward the dose only once.
        counted_fills = select_counted_fills(current_fills, find_repeat_numbers(self.report.fills))
        uncounted = {fill.no for fill in current_fills} - {fill.no for fill in counted_fills}
        drugs = [
            ActiveDrug(rows, refills_by_product[product], uncounted, shows_mme=self.is_clinical)
            for product, rows in rows_by_product.items()
        ]
        return [drug for drug in drugs if drug.counted]

    @property
    def following(self) -> list[Row]:
        """Return the fills that wait for a supply of another strength or product to end, the next one first."""
        excluded_numbers = {row.fill.no for drug in self.active for row in drug.refills} | find_repeat_numbers(
            self.report.fills
        )
        future_rows = (
            row for row in self._drug_rows if row.fill.starts_on > self.today and row.fill.no not in excluded_numbers
        )
        return sorted(future_rows, key=lambda row: row.fill.starts_on)

    @property
    def may_be_active(self) -> list[Row]:
        """Return the fills with an unknown or doubted days' supply that the patient may still use."""
        return [
            row
            for row in self._supply_rows
            if self._choose_section(row.fill) == _END_UNKNOWN and latest_possible_end(row.fill) >= self.today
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
        """Return the peak daily MME if no indicator shows it. An ongoing indicator shows today's value, not its peak."""
        peak = self.assessment("daily_mme")
        shown_values = [finding.indicator.value for finding in self.findings if finding.indicator.rule == "daily_mme"]
        return peak.highest if peak and shown_values and peak.highest > max(shown_values) else None

    @property
    def groups(self) -> Iterator[tuple[str, Sequence[Row]]]:
        """Yield the title and the rows of each section of the table that is not empty."""
        sections: dict[str, list[Row]] = {"Active today": [], _END_UNKNOWN: [], "Supply ended": []}
        for row in self.rows:
            sections[self._choose_section(row.fill)].append(row)
        yield from ((title, rows) for title, rows in sections.items() if rows)

    def _choose_section(self, fill: Fill) -> str:
        if is_superseded(fill):
            # It is listed with its revision. The report lacks a revision whose supply ended before the period.
            revision = next((other for other in self.report.fills if other.no == fill.same_as), None)
            return self._choose_section(revision) if revision else "Supply ended"
        if has_days(fill) and self.is_active(fill):
            return "Active today"
        return "Supply ended" if has_known_end(fill) else _END_UNKNOWN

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
        """Return the vertical position of an MME value. There is room for a label above the highest value."""
        return round(_MME_ZERO_Y - mme / self.mme_top * _MME_HEIGHT, 1)

    @property
    def mme_labels(self) -> list[Label]:
        """Return the assessed peak, and a question mark for each time with an unknown amount."""

        def label(step: MmeStep, text: str) -> Label:
            return Label(text, self.scale.middle(step.first, step.last), y=self.mme_y(step.mme) - 6).inside()

        labels = []
        if assessment := self.assessment("daily_mme"):
            # The steps are rounded, so they match the assessed peak only approximately.
            peak_steps = [step for step in self.steps if step.mme and abs(step.mme - assessment.highest) < 0.5]
            if peak_steps:
                labels.append(label(peak_steps[0], self.at_least("daily_mme") + format_number(assessment.highest)))
        labels += [label(step, "?") for step in self.steps if step.is_unknown]
        return place_labels(labels)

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
        return fill.ends_on >= self.today

    @property
    def is_calm(self) -> bool:
        """Return whether nothing needs attention. It remains for callers of release 0.2.0; the page gives no all-clear."""
        active = self.active
        has_opioid = any(drug.fill.drug_class == "opioid" for drug in active)
        is_mixed = has_opioid and any(drug.fill.is_sedative for drug in active)
        is_doubled = any(len(drug.rows) > 1 for drug in active)
        is_doubtful = self.cautions or self.late or self.may_be_active or self.report.facts
        return self.is_current and not (is_doubtful or self.findings or is_mixed or is_doubled)

    # Release 0.1.0 offered these three. They count only what is known, so the page uses ``assessment`` instead.

    @property
    def peak(self) -> MmeStep:
        """Return the highest daily amount."""
        return max(self.steps, key=lambda step: step.mme)

    @property
    def crossed(self) -> set[str]:
        """Return the rules whose thresholds were reached."""
        return {finding.indicator.rule for finding in self.findings}

    def most(self, thresholds: Thresholds) -> tuple[int, int]:
        """Return the highest numbers of prescribers and of pharmacies within any window of the threshold's length."""
        window = thresholds.window_days * DAY
        max_prescribers = 0
        max_pharmacies = 0
        fills = [row.fill for row in self.rows]
        for last_day in {fill.filled_on for fill in fills}:
            window_fills = [fill for fill in fills if last_day - window < fill.filled_on <= last_day]
            max_prescribers = max(max_prescribers, len({fill.prescriber for fill in window_fills}))
            max_pharmacies = max(max_pharmacies, len({fill.pharmacy for fill in window_fills}))
        return max_prescribers, max_pharmacies


def build_view(report: HistoryReport, listed: Sequence[ListedPerson] = ()) -> View:
    """Return the view model of a report. ``listed`` are the similar patients that the reply names next to the report."""
    today = report.made_on
    period = report.period
    has_overlap = any(indicator.rule == "opioid_with_benzodiazepine" for indicator in report.indicators or ())
    overlaps = find_overlaps(report.fills, today) if has_overlap else []
    # ``fill.prescriber`` and ``fill.pharmacy`` are keys of these two mappings.
    prescribers = {prescriber.no: prescriber for prescriber in report.prescribers}
    pharmacies = {pharmacy.no: pharmacy for pharmacy in report.pharmacies}
    rows = [
        Row(fill, prescribers[fill.prescriber], pharmacies[fill.pharmacy], _build_note(fill, report, overlaps))
        for fill in report.fills
    ]
    # The timeline shows neither diabetes supplies (devices) nor the records that a revision has replaced.
    drugs = [fill for fill in report.fills if not fill.is_device and not is_superseded(fill)]
    active_until = [fill.ends_on for fill in drugs if fill.ends_on >= today and period.to_on >= today]
    last_supply_day = max([period.to_on, *active_until])
    scale = Scale(first=period.from_on, last=min(last_supply_day, period.to_on + _FUTURE_DAYS_MAX * DAY))
    return View(
        report=report,
        today=today,
        rows=rows,
        is_clinical=has_mme(report),
        findings=_build_findings(report, rows),
        cautions=list_cautions(report, listed),
        similar=list_similar_persons(report, listed),
        late=list(late_pharmacies(report)),
        scale=scale,
        steps=build_mme_steps(report.fills, scale),
        both=overlaps,
        lanes=build_lanes(drugs, scale),
    )


def _name_with_numbers(prescriber: Prescriber) -> str:
    numbers = {"DEA": prescriber.dea, "NPI": prescriber.npi}
    labels = [f"{kind} {number}" for kind, number in numbers.items() if number]
    return f"{readable(prescriber.name)} [{', '.join(labels)}]" if labels else prescriber.name


def _product_key(fill: Fill) -> tuple[object, ...]:
    """Return a key that is equal for fills of one product. Unknown drugs and compounds differ only by drug code (NDC)."""
    ndc = fill.ndc if fill.is_unknown or fill.is_compound else ""
    return fill.drug, fill.strength, fill.form, fill.route, ndc, is_treatment_methadone(fill)


def _take_consecutive_refills(fill: Fill, future_rows: list[Row]) -> list[Row]:
    """Remove and return the refills that continue a fill without a gap. ``future_rows`` is sorted by start date."""
    product = _product_key(fill)
    last_day = fill.ends_on
    refills = []
    for row in list(future_rows):
        if row.fill.starts_on == last_day + DAY and _product_key(row.fill) == product:
            last_day = row.fill.ends_on
            future_rows.remove(row)
            refills.append(row)
    return refills


def _build_note(fill: Fill, report: HistoryReport, overlaps: Sequence[DayRange]) -> str:
    """Return the remarks on a fill, including its part in a high dose or in an opioid-benzodiazepine overlap."""
    high_doses = [
        indicator.value
        for indicator in report.indicators or ()
        if indicator.rule == "daily_mme" and fill.no in indicator.fills
    ]
    notes = list(remarks(fill, report))
    if high_doses and max(high_doses) != fill.mme_per_day:
        notes.append(f"contributes to a total of {format_number(max(high_doses))} MME/day")
    can_overlap = fill.drug_class in ("opioid", "benzodiazepine") and not is_superseded(fill)
    if can_overlap and any(fill.starts_on <= run.last and run.first <= fill.ends_on for run in overlaps):
        notes.append("opioid/benzodiazepine overlap")
    if fill.payment == "Private pay":
        notes.append("private pay")
    text = ", ".join(dict.fromkeys(notes))
    return text[:1].upper() + text[1:]


def is_current_warning(indicator: Indicator, report: HistoryReport) -> bool:
    """Return whether a threshold is still reached on the day of the report."""
    return indicator.last_day >= report.made_on


def _build_findings(report: HistoryReport, rows: Sequence[Row]) -> list[Finding]:
    """Return the indicators: those of today first, then the latest."""
    rows_by_number = {row.fill.no: row for row in rows}
    findings = []
    for indicator in report.indicators or ():
        causes = _interleave_drugs([rows_by_number[fill_number] for fill_number in indicator.fills])
        findings.append(Finding(indicator, causes, is_now=is_current_warning(indicator, report)))
    return sorted(findings, key=lambda finding: (not finding.is_now, -finding.indicator.day.toordinal()))


def _interleave_drugs(rows: Sequence[Row]) -> list[Row]:
    """Put one fill of each drug first, because a sentence names four at most."""
    seen_drugs: list[str] = []
    rank_within_drug = {}
    for row in rows:
        seen_drugs.append(row.fill.drug)
        rank_within_drug[row.fill.no] = seen_drugs.count(row.fill.drug)
    return sorted(rows, key=lambda row: (rank_within_drug[row.fill.no], CLASSES.index(row.fill.drug_class)))
