"""Define the lists of a reader's own pharmacies and their unreported days, and the lookup of a drug (rules 42, 43, 61)."""

from collections.abc import Sequence
from datetime import date, datetime
from typing import Final, NamedTuple

from handlers.context import AnyContext
from handlers.dispensing.days.coverage import find_last_day_before, find_missing_periods
from handlers.dispensing.days.deadlines import (
    find_deadline,
    find_next_deadline,
    find_overdue_periods,
    find_unprocessed_day,
    load_postponed_periods,
)
from handlers.dispensing.days.zero_days import describe_zero_days
from handlers.lists import owners
from handlers.lists.reading import computed_list, oldest_first
from handlers.program.policy import Policy
from handlers.secrets.held_messages import list_owner_keys, load_held_submissions
from messages.list import MissingDays
from messages.lists.pharmacies import ListedDrug, OwnPharmacy
from store.contract import Row
from store.dispensing import dispenser_histories, dispensers
from store.dispensing.dispensers import Dispenser, DispenserHistory
from store.dispensing.drugs import load_by_ndc
from store.messaging import held_messages

_HELD_SUBMISSIONS_MAX: Final = 20


class _ReportedDays(NamedTuple):
    """How far a pharmacy has reported. If it has all days up to the 10th but the 4th, these are the 3rd and the 10th."""

    without_gap_to: date
    resumed_to: date | None = None


@computed_list(owners.contact)
async def pharmacies(context: AnyContext, _: Sequence[Row]) -> Sequence[OwnPharmacy]:
    """Your pharmacies, their next deadlines, and whether the submitter is authorized; `only` accepts a row's `dispenser`."""
    (address,) = await owners.contact(context)
    own_pharmacies = await dispensers.load_by_contact(context.tx, address)
    only = context.message.only
    if only is not None:
        own_pharmacies = [pharmacy for pharmacy in own_pharmacies if only in (pharmacy.dispenser, *pharmacy.numbers)]
    rows: list[Row] = []
    for pharmacy in own_pharmacies:
        rows += await context.tx.rows("lists_dispensers.one", number=pharmacy.numbers[0])
    statuses = await dispenser_histories.read_with_periods(context.tx, rows)
    held_times = await _load_held_times(context, address)
    return [
        await _describe_pharmacy(context, pharmacy, status, held_times, has_reported=bool(row["last_report_on"]))
        for pharmacy, row, status in zip(own_pharmacies, rows, statuses, strict=True)
    ]


async def _load_held_times(context: AnyContext, address: str) -> tuple[datetime, ...]:
    """Return when we received the reader's newest submissions, for any pharmacy, that we could not process yet."""
    held = await held_messages.list_submissions(context.tx, list_owner_keys(senders=(), contacts=[address]))
    times = sorted((submission.received_at for submission in held if submission.owner_key), reverse=True)
    return tuple(times[:_HELD_SUBMISSIONS_MAX])


async def _describe_pharmacy(
    context: AnyContext,
    pharmacy: Dispenser,
    status: DispenserHistory,
    held_times: tuple[datetime, ...],
    *,
    has_reported: bool,
) -> OwnPharmacy:
    policy = context.policy
    reported = _find_reported_days(status, policy)
    is_single = bool(context.message.only)
    return OwnPharmacy(
        dispenser=dispensers.choose_public_number(pharmacy),
        name=pharmacy.name,
        # The sender of this message is the portal, which needs the pharmacy's authorization to submit for it.
        allows_sender=context.envelope.sender in pharmacy.submitters,
        report_days=policy.veterinarian_report_days if pharmacy.kind == "veterinarian" else None,
        reported_to=reported.without_gap_to if has_reported else None,
        resumed_to=reported.resumed_to,
        due_on=find_next_deadline(status, context.today, policy),
        held_submissions=held_times or None,
        zero_report_days=await describe_zero_days(context, status) if is_single else None,
    )


def _find_reported_days(status: DispenserHistory, policy: Policy) -> _ReportedDays:
    skipped = find_missing_periods(status, status.covered_to, policy)
    if not skipped:
        return _ReportedDays(status.covered_to)
    return _ReportedDays(find_last_day_before(status, skipped[0], policy), resumed_to=status.covered_to)


@oldest_first(owners.reporter, page=50, other_queries={"pharmacy": "lists.missing_days_of_pharmacy"})
async def missing_days(context: AnyContext, rows: Sequence[Row]) -> Sequence[MissingDays]:
    """Your pharmacies that have unreported days."""
    # Nobody counts as late for a day whose submissions are still waiting in our own queue.
    processed_before = await find_unprocessed_day(context.tx, context.today, context.policy)
    distinct_rows = {row["dispenser"]: row for row in rows}  # A pharmacy has a row for each of its submitters.
    histories = await dispenser_histories.read_with_periods(context.tx, list(distinct_rows.values()))
    held = await load_held_submissions(context.tx, context.programme.vault, [history.number for history in histories])
    postponed = await load_postponed_periods(context.tx, histories, held, context.today, context.policy)
    items = []
    for dispenser in histories:
        rejected = [(day, day) for day in dispenser.rejected_days]  # The list of open errors has these.
        excused = [*rejected, *postponed.get(dispenser.dispenser, ())]
        periods = find_overdue_periods(dispenser, processed_before, context.policy, excused=excused)
        for missing in periods:
            first_day, last_day = missing.period
            is_ongoing = missing is periods[-1] and first_day > dispenser.covered_to
            items.append(
                MissingDays(
                    dispenser=dispensers.choose_public_number(dispenser),
                    name=dispenser.name,
                    missing_from=first_day,
                    missing_to=None if is_ongoing else last_day,
                    due_on=find_deadline(dispenser, missing, context.policy),
                )
            )
    return items


@computed_list(owners.contact)
async def drugs(context: AnyContext, _: Sequence[Row]) -> Sequence[ListedDrug]:
    """One monitored drug; `only` accepts its NDC, without hyphens."""
    drugs_by_ndc = await load_by_ndc(context.tx, [context.message.only or ""]) or {}
    return [ListedDrug(ndc=ndc, name=drug.name) for ndc, drug in drugs_by_ndc.items()]
