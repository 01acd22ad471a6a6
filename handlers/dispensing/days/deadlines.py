"""Compute when a day must be reported, and which dispensers are overdue (rules 40 to 42)."""

from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date, datetime, timedelta
from types import MappingProxyType
from typing import Final, NamedTuple, get_args

from handlers.dispensing.days.coverage import MissingPeriod, estimate_daily_fills, find_missing_periods, is_within
from handlers.program.dates import is_business_day, next_business_day
from handlers.program.policy import Policy
from handlers.secrets.held_messages import POSTPONEMENT_MAX, HeldMessages
from store.contract import Transaction
from store.dispensing import dispenser_histories, dispensers, reported_days
from store.dispensing.dispensers import DispenserHistory, Period
from store.dispensing.dispensers import Kind as DispenserKind
from store.operations.waiting import waiting_since

_DAY: Final = timedelta(days=1)
_LOOKAHEAD: Final = timedelta(days=31)
"""A dispenser that owes nothing within this time has no deadline that is worth showing."""
_CLOSING_MAX: Final = timedelta(days=92)
"""A closing of more than three months moves no deadline, because the last fills would be missing for too long."""

KIND_OF_TYPE: Mapping[str, DispenserKind] = MappingProxyType({"07": "veterinarian"})
"""The kind of an unregistered dispenser, by the type in its file (PHA14 of ASAP 5.0). Any other type counts as a pharmacy."""


def due_on(
    kind: DispenserKind,
    dispensed_on: date,
    policy: Policy,
    closed_weekdays: Collection[int] = (),
    closings: Collection[Period] = (),
) -> date:
    """Return the last local date on which a dispensing of that day is reported in time.

    Pharmacies and practitioners have until the end of the next business day on which they are open (rule 40), veterinarians
    a rolling seven days, the seventh included (rule 41). ``closings`` are the periods in which it is temporarily closed.
    """
    if kind == "veterinarian":
        return dispensed_on + timedelta(days=policy.veterinarian_report_days)
    deadline = next_business_day(dispensed_on, policy)
    while closed_through := _find_closed_through(deadline, closed_weekdays, closings):
        deadline = next_business_day(closed_through, policy)
    return deadline


def _find_closed_through(day: date, closed_weekdays: Collection[int], closings: Collection[Period]) -> date | None:
    """Return a day through which a dispenser stays closed from this day on, or None if it is open."""
    for first_day, last_day in closings:
        if first_day <= day <= last_day and last_day - first_day <= _CLOSING_MAX:
            return last_day
    return day if day.weekday() in closed_weekdays else None


def _compute_due_on(dispenser: DispenserHistory, dispensed_on: date, policy: Policy) -> date:
    return due_on(dispenser.kind, dispensed_on, policy, dispenser.closed_weekdays, dispenser.closings)


def clamp_to_program_start(covered_to: date, today: date, policy: Policy) -> date:
    """Return the day after which a dispenser must report. Once duties have begun, no day before the first one is missing."""
    if covered_to < policy.first_day <= today:
        return policy.first_day - timedelta(days=1)
    return covered_to


def compute_next_deadline(kind: DispenserKind, covered_to: date, policy: Policy) -> date:
    """Return the earliest deadline that a dispenser can have if it has reported through a day (rules 41, 42)."""
    if kind == "veterinarian":
        return covered_to + timedelta(days=policy.veterinarian_report_days)
    return next_business_day(covered_to + timedelta(days=1), policy)


def compute_overdue_cutoff(kind: DispenserKind, today: date, policy: Policy) -> date:
    """Return the latest ``covered_to`` with which a dispenser of this kind can be overdue today."""
    covered_to = today - timedelta(days=1)
    while compute_next_deadline(kind, covered_to, policy) >= today:
        covered_to -= timedelta(days=1)
    return covered_to


def business_days_overdue(due: date, today: date, policy: Policy, exempt: Sequence[Period] = ()) -> int:
    """Count the business days after the deadline, today included; days of an exemption do not count (rule 43)."""
    days = (due + timedelta(days=number) for number in range(1, (today - due).days + 1))
    business_days = (day for day in days if is_business_day(day, policy))
    return sum(not any(begins <= day <= ends for begins, ends in exempt) for day in business_days)


@dataclass(frozen=True, slots=True)
class Overdue:
    """An overdue dispenser, with the first missing day, its deadline, and the number of business days since then."""

    dispenser: str
    name: str
    dea: str
    npi: str
    ncpdp: str
    contact_email: str
    contact_phone: str
    missing_from: date
    due_on: date
    business_days: int
    periods: Sequence[MissingPeriod] = ()
    """All overdue days that are followed up."""
    daily_fills: float | None = None
    """Its usual number of fills on a day that has any. It is 0 if it sends only zero reports, and None if it is unknown."""
    postponed: Sequence[MissingPeriod] = ()
    """The days that would be overdue too, if we had not failed to process a submission that may report them."""

    @property
    def missing_fills(self) -> float:
        """Return an estimate of the fills that are missing. It is 0 if the dispenser's volume is unknown."""
        return (self.daily_fills or 0) * sum(len(missing.days) for missing in self.periods)

    @property
    def number(self) -> str:
        """Return a number that the dispenser has now. ``dispenser`` may be a former one."""
        return self.dea or self.npi or self.ncpdp


async def iter_incomplete_dispensers(
    tx: Transaction, today: date, policy: Policy
) -> AsyncIterator[Sequence[DispenserHistory]]:
    """Yield the dispensers that have gaps or may be overdue, page by page, except those whose reminders were stopped."""
    for kind in get_args(DispenserKind):
        async for page in dispenser_histories.page_overdue(
            tx, kind, covered_to=compute_overdue_cutoff(kind, today, policy)
        ):
            yield page


async def iter_overdue_dispensers(
    tx: Transaction, today: date, policy: Policy, *, held: HeldMessages | None = None
) -> AsyncIterator[Sequence[Overdue]]:
    """Yield all overdue dispensers, page by page.

    A dispenser is left out while a timely submission may still wait to be processed.
    With ``held``, so are the days that its dead letters postpone.
    """
    processed_before = await find_unprocessed_day(tx, today, policy)
    async for page in iter_incomplete_dispensers(tx, today, policy):
        postponed = await load_postponed_periods(tx, page, held, today, policy) if held else {}
        results = (
            check_overdue(
                history, today, policy, processed_before=processed_before, excused=postponed.get(history.dispenser, ())
            )
            for history in page
        )
        yield await _estimate_unknown_volumes(tx, [result for result in results if result is not None], page)


async def _estimate_unknown_volumes(
    tx: Transaction, overdue: Sequence[Overdue], histories: Sequence[DispenserHistory]
) -> Sequence[Overdue]:
    """Give a volume to the dispensers that last sent only zero reports, and to those that have only imported fills."""
    unknown = {late.dispenser for late in overdue if late.daily_fills is None}
    if not unknown:
        return overdue
    compared = timedelta(weeks=reported_days.WEEKS_COMPARED)
    first_days = {
        history.dispenser: history.covered_to - compared for history in histories if history.dispenser in unknown
    }
    zero_reporters = await reported_days.select_with_zero_report(tx, first_days)
    silent_since = {late.dispenser: late.missing_from - compared for late in overdue if late.dispenser in unknown}
    volumes = await reported_days.average_stored_fills(tx, silent_since) | dict.fromkeys(zero_reporters, 0)
    return [replace(late, daily_fills=volumes.get(late.dispenser, late.daily_fills)) for late in overdue]


async def find_unprocessed_day(tx: Transaction, today: date, policy: Policy) -> date:
    """Return the first day whose submissions may still wait in the backlog or in the broker. Normally it is today."""
    waits_since = (await waiting_since(tx)).since
    return today if waits_since is None else min(today, policy.local_date(waits_since))


async def load_postponed_periods(
    tx: Transaction, histories: Sequence[DispenserHistory], held: HeldMessages, today: date, policy: Policy
) -> Mapping[str, Sequence[Period]]:
    """Return the result of ``find_postponed_periods`` for each of these dispensers, by its key."""
    register = await dispensers.load_by_number(tx, [history.number for history in histories]) or {}
    return {
        history.dispenser: find_postponed_periods(history, held.of_dispenser(register[history.number]), today, policy)
        for history in histories
        if history.number in register
    }


def find_postponed_periods(
    dispenser: DispenserHistory, held_at: Sequence[datetime], today: date, policy: Policy
) -> list[Period]:
    """Return the days for which nobody is blamed yet, because a submission that we have failed to process may report them.

    ``held_at`` has the times at which those submissions arrived. Patient reports show the days as missing all the same.
    """
    if not held_at:
        return []
    last_day = policy.local_date(max(held_at))
    earliest_deadline = today - POSTPONEMENT_MAX
    if dispenser.kind == "veterinarian":  # Its days are due by the week, so they are postponed together.
        return [
            missing.period
            for missing in find_missing_periods(dispenser, today - _DAY, policy)
            if missing.days[0] <= last_day and find_deadline(dispenser, missing, policy) >= earliest_deadline
        ]
    first_day = last_day + _DAY
    while _compute_due_on(dispenser, first_day - _DAY, policy) >= earliest_deadline:
        first_day -= _DAY
    return [(first_day, last_day)] if first_day <= last_day else []


def find_deadline(dispenser: DispenserHistory, missing: MissingPeriod, policy: Policy) -> date:
    """Return the deadline of a period's first day. A veterinarian's week counts from the day before it."""
    first_day = missing.days[0] - _DAY if dispenser.kind == "veterinarian" else missing.days[0]
    return _compute_due_on(dispenser, first_day, policy)


def find_overdue_periods(
    dispenser: DispenserHistory, today: date, policy: Policy, *, excused: Sequence[Period] = ()
) -> list[MissingPeriod]:
    """Return the missing days whose deadline has passed."""
    last_day = today - _DAY
    if dispenser.kind != "veterinarian":  # A veterinarian's days are due by the week, not one by one.
        while _compute_due_on(dispenser, last_day, policy) >= today:
            last_day -= _DAY
    periods = find_missing_periods(dispenser, last_day, policy, excused=excused)
    return [missing for missing in periods if find_deadline(dispenser, missing, policy) < today]


def find_periods_to_remind_of(
    dispenser: DispenserHistory, today: date, policy: Policy, *, excused: Sequence[Period] = ()
) -> list[MissingPeriod]:
    """Return the overdue days, without dismissed ones and without those whose rejected records are followed up (rule 47)."""
    dismissed = [gap.period for gap in dispenser.gaps if gap.is_dismissed]
    rejected = [(day, day) for day in dispenser.rejected_days]
    return find_overdue_periods(dispenser, today, policy, excused=[*excused, *dismissed, *rejected])


def find_postponed_days(
    dispenser: DispenserHistory, today: date, policy: Policy, postponed: Sequence[Period]
) -> list[MissingPeriod]:
    """Return the overdue days that are left out of the follow-up only because they are within the postponed periods."""
    periods = find_periods_to_remind_of(dispenser, today, policy) if postponed else ()
    days_by_period = ([day for day in missing.days if is_within(day, postponed)] for missing in periods)
    return [MissingPeriod(days) for days in days_by_period if days]


def find_next_deadline(dispenser: DispenserHistory, today: date, policy: Policy) -> date | None:
    """Return the earliest deadline that has not passed, or else the earliest that has. Return None if no submission is due."""
    if today < policy.first_day or _is_exempt(dispenser, today):
        return None
    through = due_on(dispenser.kind, today, policy) + _LOOKAHEAD
    periods = find_missing_periods(dispenser, through, policy)
    if dispenser.kind == "veterinarian":  # Its days are due by the week, not one by one.
        deadlines = [find_deadline(dispenser, missing, policy) for missing in periods]
    else:
        deadlines = [_compute_due_on(dispenser, day, policy) for missing in periods for day in missing.days]
    return min(deadlines, key=lambda deadline: (deadline < today, deadline), default=None)


def _is_exempt(dispenser: DispenserHistory, day: date) -> bool:
    return any(begins <= day <= ends for begins, ends in dispenser.exemptions)


def check_overdue(
    dispenser: DispenserHistory,
    today: date,
    policy: Policy,
    *,
    processed_before: date | None = None,
    excused: Sequence[Period] = (),
) -> Overdue | None:
    """Return a dispenser's follow-up, or None if it needs none. The follow-up pauses during an exemption (rule 43).

    A deadline on or after ``processed_before`` does not count as missed, because the submission may be waiting here.
    """
    periods = find_periods_to_remind_of(dispenser, processed_before or today, policy, excused=excused)
    if not periods or _is_exempt(dispenser, today):
        return None
    deadline = find_deadline(dispenser, periods[0], policy)
    return Overdue(
        dispenser=dispenser.dispenser,
        name=dispenser.name,
        dea=dispenser.dea,
        npi=dispenser.npi,
        ncpdp=dispenser.ncpdp,
        contact_email=dispenser.contact_email,
        contact_phone=dispenser.contact_phone,
        missing_from=periods[0].days[0],
        due_on=deadline,
        business_days=business_days_overdue(deadline, today, policy, dispenser.exemptions),
        periods=periods,
        daily_fills=estimate_daily_fills(dispenser) or None,
        postponed=find_postponed_days(dispenser, processed_before or today, policy, excused),
    )


class Reminder(NamedTuple):
    """One of the reminders about a missed deadline."""

    step: int
    """The business day after the deadline on which it is due, from ``overdue_notice_days``."""
    further_week: int
    """It is 0 for the step's own reminder, 1 for the one a week later, and so on."""


def identify_latest_reminder(
    dispenser: DispenserHistory, overdue: Overdue, today: date, policy: Policy, *, excused: Sequence[Period] = ()
) -> Reminder | None:
    """Return the latest reminder that is due, or None if none is due yet (rule 42).

    A reminder is due at each step of ``overdue_notice_days``. Another is due after each further week in which a day went missing.
    """
    # The first business day's reminder is sent on the day after the deadline, even if that is a Saturday.
    step = max((step for step in policy.overdue_notice_days if step <= max(overdue.business_days, 1)), default=None)
    if step is None:
        return None
    step_on = _find_step_day(dispenser, overdue.due_on, step, policy)
    week_began_on = today - timedelta(days=(today - step_on).days % 7)
    periods = find_periods_to_remind_of(dispenser, week_began_on, policy, excused=excused)
    newest_due_on = _compute_due_on(dispenser, periods[-1].days[-1], policy)
    # A deadline that is missed in the seven days from ``step_on`` causes the first further reminder.
    further_week = (newest_due_on - step_on).days // 7 + 1
    return Reminder(step, max(further_week, 0))


def _find_step_day(dispenser: DispenserHistory, deadline: date, step: int, policy: Policy) -> date:
    """Return the day on which a step's reminder is due."""
    step_on = deadline + _DAY
    while step > 1 and business_days_overdue(deadline, step_on, policy, dispenser.exemptions) < step:
        step_on += _DAY
    return step_on


async def list_escalated_dispensers(
    tx: Transaction, today: date, policy: Policy, *, held: HeldMessages | None = None
) -> AsyncIterator[Sequence[Overdue]]:
    """Yield the dispensers that are still overdue after the last email, for the administrators' daily email (rule 42)."""
    last_reminder_day = max(policy.overdue_notice_days)
    async for page in iter_overdue_dispensers(tx, today, policy, held=held):
        yield [dispenser for dispenser in page if dispenser.business_days > last_reminder_day]
