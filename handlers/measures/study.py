"""Read the fills of a period as the rows of a study's table, one page of patients at a time (rule 129).

All pages must be read in one transaction. Otherwise a merge, or a revision of a patient's name, could move fills from a later
page to an earlier one or the other way, and the table would lack them or have them twice.
"""

from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from typing import Final, NamedTuple

from handlers.measures.counting import find_empty_months, read_prescriber_accounts
from handlers.measures.fills import Fill, ParsedSupply, build_fill, parse_supplies
from handlers.measures.pages import Page, build_duty_scope, build_read_window, read_page
from handlers.measures.quarters import DateRange
from handlers.measures.readiness import check_processed
from handlers.measures.results import NotMeasurable
from handlers.measures.study_codes import PrescriberCodes, StudyKey
from handlers.measures.study_rows import CodedPatient, StudyRow, build_row, describe_person
from handlers.program.dates import format_count
from handlers.program.policy import Policy
from handlers.program.roles import Roles, standard_roles
from messages.values.date_display import format_date
from messages.values.sentences import join_with_and
from store.contract import Transaction
from store.dispensing import number_holders
from store.dispensing.treatment_statuses import TREATMENT_MARK
from store.measures import reading
from store.measures.reading import QuarterRecord, Window
from store.reviews.treatments import to_month_number

_PAGE_RECORDS: Final = 2000
"""A page has about this many records, however many months the period has."""
_ANY_DAY: Final = DateRange(date.min, date.max)
"""Each row tells whether its prescription was reviewed, even if that was written before the period."""
_SMALL_GROUP_MAX: Final = 10
"""The quarterly measures hide groups of this size too."""
_LISTED_MONTHS_MAX: Final = 6
_PROGRESS_DIGITS: Final = 4
"""Patient keys are evenly distributed, so their first hexadecimal digits tell how much has been read."""


@dataclass(frozen=True, slots=True)
class Study:
    """What to export. ``us_states`` has the postal abbreviations that may appear as a patient's state."""

    period: DateRange
    key: StudyKey
    has_treatment_programs: bool
    us_states: Collection[str]


class StudyPage(NamedTuple):
    """Some rows with provisional codes for their prescribers, and the percentage of patients that has been read."""

    rows: Sequence[StudyRow]
    percent: int


class StudySummary(NamedTuple):
    """What the operator should know before passing the file on."""

    rows: int
    left_out: int
    """The fills of treatment programs that are not in the table."""
    not_assessed: int
    patients_in_small_groups: int
    notes: Sequence[str]


class StudyReader:
    """Reads the rows of a study once, and counts them."""

    def __init__(self, study: Study, policy: Policy, now: datetime, roles: Roles | None = None) -> None:
        self._study = study
        self._roles = roles or standard_roles()
        self._policy = policy
        self._now = now
        self._last_past_on = min(study.period.last_on, policy.local_date(now))
        self._prescribers = PrescriberCodes((), study.key)
        self._rows = 0
        self._left_out = 0
        self._not_assessed = 0
        self._fills_by_month: Counter[int] = Counter()
        self._patients_by_group: dict[tuple[str, str, str], list[str]] = defaultdict(list)
        """The first patients of each age, sex and ZIP area: just enough to tell whether the group is small."""

    async def read_pages(self, tx: Transaction) -> AsyncIterator[StudyPage]:
        """Yield all rows.

        Raises:
            NotMeasurable: The period has no fills, or they cannot all be read yet.
        """
        period = self._study.period
        await check_processed(tx, period, self._policy, self._now)
        accounts = await read_prescriber_accounts(lambda unit: unit(tx))
        self._prescribers = PrescriberCodes(accounts, self._study.key)
        duty_scope = build_duty_scope(accounts, self._roles, self._policy, self._policy.local_date(self._now))
        window = _drop_later_months(await build_read_window(tx, period))
        month_records = _compute_records_per_month(window)
        first_key = ""
        while first_key != reading.END:
            page = await read_page(
                tx,
                window,
                first_key,
                self._policy,
                month_records=month_records,
                duty_period=_ANY_DAY,
                duty_scope=duty_scope,
            )
            withheld_numbers = await self._find_withheld_numbers(tx, page)
            rows: list[StudyRow] = []
            for patient_id, records in zip(page.patient_ids, page.patients, strict=True):
                rows += self._build_rows(patient_id, records, page, withheld_numbers)
            first_key = page.end
            yield StudyPage(rows, _estimate_percent(first_key))
        if not (self._rows or self._left_out):
            raise NotMeasurable(
                f"The database has no fills from {format_date(period.first_on)} to {format_date(period.last_on)}.",
                code="no_fills",
            )

    async def _find_withheld_numbers(self, tx: Transaction, page: Page) -> set[str]:
        """Return the pharmacy numbers on a page whose fills are left out: those that investigators never see (rule 98)."""
        if self._study.has_treatment_programs:
            return set()
        numbers = {stored.record.dispenser for records in page.patients for stored in records}
        return await number_holders.find_treatment_numbers(tx, numbers)

    def _build_rows(
        self, patient_id: str, records: Sequence[QuarterRecord], page: Page, withheld_numbers: Collection[str]
    ) -> Iterator[StudyRow]:
        # The records that are left out must not affect the others, such as the estimate of a dose.
        shown = [stored for stored in records if stored.record.dispenser not in withheld_numbers]
        withheld = [stored for stored in records if stored.record.dispenser in withheld_numbers]
        self._left_out += sum(len(fills) for _, fills in self._tally_and_select_fills(withheld, page))
        if not self._study.has_treatment_programs:
            shown = [_drop_overruled_mark(stored) for stored in shown]

        for is_animal, selected in self._tally_and_select_fills(shown, page):
            if is_animal:  # Many veterinarians report the owner's birth date and sex.
                patient = CodedPatient(self._study.key.make_code("PT", f"{patient_id} animal"), is_animal=True)
            else:
                own_records = [parsed.stored for parsed, _ in selected]
                patient = describe_person(self._study.key.make_code("PT", patient_id), own_records, self._last_past_on)
            prescribers = self._prescribers.add([fill for _, fill in selected])
            for (parsed, fill), prescriber in zip(selected, prescribers, strict=True):
                row = build_row(
                    patient,
                    parsed,
                    fill,
                    prescriber=prescriber,
                    pharmacy=self._study.key.make_code("PH", fill.dispenser),
                    known=page.known,
                    policy=self._policy,
                    us_states=self._study.us_states,
                )
                self._count(row, is_animal=is_animal)
                yield row

    def _tally_and_select_fills(
        self, records: Sequence[QuarterRecord], page: Page
    ) -> Iterator[tuple[bool, list[tuple[ParsedSupply, Fill]]]]:
        """Yield the person's fills that reach into the period or may do so, and then those for animals.

        The period's fills are also counted by month. Withheld ones count too, because they show that a month has data.
        """
        personal = parse_supplies(records, page.known)
        for_animals = parse_supplies(records, page.known, of_animals=True) if len(personal) < len(records) else []
        for is_animal, supplies in ((False, personal), (True, for_animals)):
            selected = []
            for parsed in supplies:
                fill = build_fill(parsed, page.duties.get(parsed.supply.key), self._study.period, self._policy.state)
                if fill.is_in_quarter:
                    self._fills_by_month[parsed.stored.record.month] += 1
                if fill.covered or fill.is_not_assessed:
                    selected.append((parsed, fill))
            if selected:
                yield is_animal, selected

    def _count(self, row: StudyRow, *, is_animal: bool) -> None:
        self._rows += 1
        self._not_assessed += bool(row.not_assessed)
        if not is_animal:
            group = self._patients_by_group[row.age, row.sex, row.zip3]
            if len(group) <= _SMALL_GROUP_MAX and row.patient not in group:
                group.append(row.patient)

    def resolve_prescribers(self) -> Mapping[str, tuple[str, str]]:
        """Return the final code and the role for each provisional code. Call this after the last page."""
        return self._prescribers.resolve()

    def summarize(self) -> StudySummary:
        """Return the counts, and sentences about data that is missing or doubtful. Call this after the last page."""
        small_groups = (group for group in self._patients_by_group.values() if len(group) <= _SMALL_GROUP_MAX)
        return StudySummary(
            rows=self._rows,
            left_out=self._left_out,
            not_assessed=self._not_assessed,
            patients_in_small_groups=len(set[str]().union(*small_groups)),
            notes=list(self._build_notes()),
        )

    def _build_notes(self) -> Iterator[str]:
        period = self._study.period
        if self._policy.local_date(self._now) <= period.last_on:
            yield "The period is not over, so the file has only the fills reported so far, and the patients' current ages."
        months = find_empty_months(self._fills_by_month, DateRange(period.first_on, self._last_past_on))
        if len(months) > _LISTED_MONTHS_MAX:
            yield f"Dispensing data is missing for {format_count(len(months), 'month')} from {months[0]} to {months[-1]}."
        elif months:
            yield f"Dispensing data is missing for {join_with_and(months)}."
        if self._policy.first_day > period.first_on:
            yield f"Reviews are unknown for prescriptions written before {format_date(self._policy.first_day)}."


def _drop_overruled_mark(stored: QuarterRecord) -> QuarterRecord:
    """Return an unprotected record without a treatment program's mark, which a decision must have overruled (rule 98)."""
    return stored._replace(marks=stored.marks.replace(TREATMENT_MARK, "")) if TREATMENT_MARK in stored.marks else stored


def _drop_later_months(window: Window) -> Window:
    """Leave out the months after the period. The measures read them for prescriptions that were filled late."""
    last_month = to_month_number(window.last_on.isoformat())
    days_by_month = {month: days for month, days in window.days_by_month.items() if month <= last_month}
    return window._replace(days_by_month=days_by_month)


def _compute_records_per_month(window: Window) -> int:
    """Divide a page among the months that are read in full, which are those without a minimum days' supply."""
    full_month_count = sum(min_days == 0 for min_days in window.days_by_month.values())
    return _PAGE_RECORDS // max(full_month_count, 1) + 1


def _estimate_percent(next_key: str) -> int:
    if next_key == reading.END:
        return 100
    return 100 * int(next_key[:_PROGRESS_DIGITS], 16) >> (4 * _PROGRESS_DIGITS)
