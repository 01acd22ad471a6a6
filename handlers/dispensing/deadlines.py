"""Compute when a dispensing must be reported, and since when a dispenser is overdue (rules 40 to 42 in docs/rules.md).

A day is covered once the dispenser has reported its records, or a zero report that says it dispensed nothing.
``covered_to`` is the last day through which everything is covered. A period is a pair of a first and a last day.

ASAP is the standard file format in which pharmacies report dispensations. PHA is its pharmacy segment.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from types import MappingProxyType
from typing import get_args

from handlers.program.dates import is_business_day, next_business_day
from handlers.program.policy import Policy
from store.contract import Transaction
from store.dispensing import dispensers
from store.dispensing.dispensers import Kind as DispenserKind
from store.dispensing.dispensers import OverdueDispenser, Period
from store.operations import unprocessed

KIND_OF_TYPE: Mapping[str, DispenserKind] = MappingProxyType({"07": "veterinarian"})
"""The kind of an unregistered dispenser, by the type in its file (PHA14 of ASAP 5.0). Any other type counts as a pharmacy."""


def due_on(kind: DispenserKind, dispensed_on: date, policy: Policy) -> date:
    """Return the last local date on which a dispensing of that day is reported in time.

    Pharmacies and practitioners have until the end of the next business day (rule 40), veterinarians a rolling seven days, the
    seventh included (rule 41).
    """
    if kind == "veterinarian":
        return dispensed_on + timedelta(days=policy.veterinarian_report_days)
    return next_business_day(dispensed_on, policy)


def extend_coverage(kind: DispenserKind, covered_to: date, periods: Iterable[Period], policy: Policy) -> date:
    """Return up to which day everything is covered when these periods are (rule 42).

    A period covers its own days only, so it counts if there is no gap before it. Days that are no business days are no gap.
    For a veterinarian, it must begin before the next report is overdue (rule 41).
    """
    for begins, ends in sorted(periods):
        if begins > due_on(kind, covered_to, policy):
            break
        covered_to = max(covered_to, ends)
    return covered_to


def clamp_to_program_start(covered_to: date, today: date, policy: Policy) -> date:
    """Return the day after which a dispenser must report. Once duties have begun, no day before the first one is missing."""
    if covered_to < policy.first_day <= today:
        return policy.first_day - timedelta(days=1)
    return covered_to


def compute_next_deadline(kind: DispenserKind, covered_to: date, policy: Policy) -> date:
    """Return by when a dispenser that has reported up to a day must report again (rules 41, 42).

    A pharmacy's first day without a report is due on the business day after it. For a veterinarian ``covered_to`` is the day of
    the last report.
    """
    if kind == "veterinarian":
        return covered_to + timedelta(days=policy.veterinarian_report_days)
    return next_business_day(covered_to + timedelta(days=1), policy)


def compute_overdue_cutoff(kind: DispenserKind, today: date, policy: Policy) -> date:
    """Return the latest ``covered_to`` with which a dispenser of this kind is overdue today."""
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

    @property
    def number(self) -> str:
        """Return a number that the dispenser has now. ``dispenser`` may be a former one."""
        return self.dea or self.npi or self.ncpdp


async def iter_overdue_dispensers(
    tx: Transaction, today: date, policy: Policy, *, checks_backlog: bool = True
) -> AsyncIterator[Sequence[Overdue]]:
    """Yield all overdue dispensers, page by page.

    With ``checks_backlog``, a dispenser is left out while a timely submission may still wait to be processed.
    """
    processed_before = await find_unprocessed_day(tx, today, policy) if checks_backlog else today
    for kind in get_args(DispenserKind):
        cutoff = compute_overdue_cutoff(kind, today, policy)
        async for page in dispensers.page_overdue(tx, kind, covered_to=cutoff):
            results = (check_overdue(dispenser, today, policy, processed_before=processed_before) for dispenser in page)
            yield [result for result in results if result is not None]


async def find_unprocessed_day(tx: Transaction, today: date, policy: Policy) -> date:
    """Return the first day whose submissions may still wait in the backlog or in the broker. Normally it is today."""
    waits_since, _ = await unprocessed.find_unprocessed_start(tx)
    return today if waits_since is None else min(today, policy.local_date(waits_since))


def find_next_due_submission(dispenser: OverdueDispenser, today: date, policy: Policy) -> tuple[date, date] | None:
    """Return the first day without a report, and its deadline. None if no report is owed.

    During an exemption there are no reminders (rule 43). They continue after it if earlier days are missing. A closed dispenser
    must report up to its last day.
    """
    exempt = [(begins, ends) for begins, ends in dispenser.exemptions if begins <= today]
    if today < policy.first_day or any(ends >= today for _, ends in exempt):
        return None
    periods = [*dispenser.zero_periods, *exempt]
    covered_to = extend_coverage(
        dispenser.kind, clamp_to_program_start(dispenser.covered_to, today, policy), periods, policy
    )
    if dispenser.closed_on is not None and dispenser.closed_on <= covered_to:
        return None
    return covered_to + timedelta(days=1), compute_next_deadline(dispenser.kind, covered_to, policy)


def check_overdue(
    dispenser: OverdueDispenser, today: date, policy: Policy, *, processed_before: date | None = None
) -> Overdue | None:
    """Return what a dispenser should have reported by now, or None.

    A deadline on or after ``processed_before`` does not count as missed, because the submission may be waiting here.

    The dispenser need not be overdue: an ``OverdueDispenser`` is a candidate, loaded with its zero reports and exemptions.
    Its field ``dispenser`` is its permanent key, and ``ncpdp`` is its National Council for Prescription Drug Programs number.
    """
    owed = find_next_due_submission(dispenser, today, policy)
    if owed is None:
        return None
    missing_from, deadline = owed
    if deadline >= (processed_before or today):
        return None
    return Overdue(
        dispenser=dispenser.dispenser,
        name=dispenser.name,
        dea=dispenser.dea,
        npi=dispenser.npi,
        ncpdp=dispenser.ncpdp,
        contact_email=dispenser.contact_email,
        contact_phone=dispenser.contact_phone,
        missing_from=missing_from,
        due_on=deadline,
        business_days=business_days_overdue(deadline, today, policy, dispenser.exemptions),
    )


async def list_escalated_dispensers(tx: Transaction, today: date, policy: Policy) -> AsyncIterator[Sequence[Overdue]]:
    """Yield the dispensers that are still overdue after the last email, for the administrators' daily email (rule 42)."""
    last_reminder_day = max(policy.overdue_notice_days)
    async for page in iter_overdue_dispensers(tx, today, policy):
        yield [dispenser for dispenser in page if dispenser.business_days > last_reminder_day]
