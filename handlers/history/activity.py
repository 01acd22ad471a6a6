"""List all fills of a prescriber or a pharmacy (rules 100, 102)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import date, datetime
from typing import Final

from handlers.context import HandlerContext
from handlers.history.answers import answer, public_key, sealed_answer
from handlers.history.permission import Asker, are_own, check_question
from handlers.history.release import release_again, report_request, send_report
from handlers.history.report import list_fills
from handlers.history.requests import find_known, new_request, store
from handlers.history.supplies import FILLS_MAX, Dispensed, dispensed_by, shown_to
from handlers.outcomes import Done, Refuse
from handlers.patients.search import persons_of
from handlers.registry import handles
from handlers.reviews.attribution import attribute_rows
from handlers.reviews.projection import record_in
from handlers.reviews.treatments import DAY
from handlers.rights.patients import reader_of
from handlers.rights.refused_queries import note_refusal
from messages.history import HistoryActivityRequested, Period
from store.accounts import prescriber_numbers
from store.contract import Row, Transaction
from store.dispensing import dispensers
from store.history import fills, requests
from store.reviews import reviews

_DAYS: Final = 90
"""The days of the list if the request names none. A year takes four times as long, and other writers of SQLite wait for it."""


@handles(HistoryActivityRequested, private_answer=sealed_answer)
async def activity_requested(context: HandlerContext[HistoryActivityRequested]) -> Done:
    """Return the newest fills of the period. If there are too many, the answer says for which days to ask next."""
    message = context.message
    try:
        public_key(message.answer_key)
        asker, numbers = await _check_may_list(context)
        subject = f"{'pharmacy' if message.pharmacy else 'prescriber'} {' '.join(sorted(numbers))}"
        new = replace(new_request(context, asker), subject=subject, reason=message.reason or "")
        known = await find_known(context, new)
        if known is not None:
            return await release_again(context, asker, known)
        rows, first_day, complete_to = await _newest_days(context, numbers, asker.period)
        found = await dispensed_by(context.tx, rows, context.policy, context.today)
        found = shown_to(found, is_administrator=asker.sees == "administrator")
        if asker.sees != "administrator":
            await _check_own_numbers(context, found)
    except Refuse as refusal:
        raise await note_refusal(context, refusal, message.requester, None) from None
    request = await store(context, new)
    if first_day is None:
        too_many = f"There are more than {FILLS_MAX:,} fills on one day. A report cannot show them."
        await requests.settle(context.tx, request.request_id, "error", now=context.now)
        return await answer(context, request.request_id, "error", text=too_many)
    text = None
    if first_day > asker.period.from_on:
        text = f"These are the newest fills. For the others, ask for the days until {first_day - DAY:%B %-d, %Y}."
        asker = replace(asker, period=Period(from_on=first_day, to_on=asker.period.to_on))
    made_for = await report_request(context, asker, request)
    report = await list_fills(context.tx, made_for, found, context.policy, now=context.now, complete_to=complete_to)
    patients = await persons_of(context.tx, {(one.record.patient_key, one.record.zip) for one in found})
    return await send_report(context, asker, request, report, [*patients.values()], text)


async def _check_may_list(context: HandlerContext[HistoryActivityRequested]) -> tuple[Asker, Collection[str]]:
    """Return who asks, and the numbers under which the fills were reported."""
    message = context.message
    actor, sees = await reader_of(context, message.requester, None)
    if sees == "administrator":
        if not message.reason:
            raise Refuse("field_missing", "An administrator must give a reason (rule 100).", field="reason")
        if (message.prescriber is None) == (message.pharmacy is None):
            raise Refuse("field_missing", "Give the number of one prescriber or of one pharmacy.", field="prescriber")
        numbers = await _numbers_asked_for(context)
    else:
        if message.prescriber or message.pharmacy:
            raise Refuse(
                "own_fills_only", "Leave out the number. You get your own fills (rule 102).", field="prescriber"
            )
        numbers = (
            {*await reviews.numbers_of(context.tx, actor.account_id)} if sees in ("treating", "animals") else set()
        )
        if not numbers:
            raise Refuse("no_numbers", "This user has no number as a prescriber (rule 102).", field="requester")
    return Asker(actor, sees, await check_question(context, days=_DAYS)), numbers


async def _check_own_numbers(context: HandlerContext[HistoryActivityRequested], found: Sequence[Dispensed]) -> None:
    """Refuse if pharmacies mostly name another prescriber under one of the user's numbers (rule 102)."""
    own = await are_own(context.tx, context.message.requester, [one.row for one in found])
    votes: Counter[str] = Counter()
    for one, is_own in zip(found, own, strict=True):
        votes[record_in(one.row).prescriber] += 1 if is_own else -1  # as reported, so each number is judged alone
    if min(votes.values(), default=0) < 0:
        text = (
            "Pharmacies report another prescriber's name under your DEA number or NPI. Contact the program (rule 102)."
        )
        raise Refuse("number_of_another", text, field="requester")


async def _numbers_asked_for(context: HandlerContext[HistoryActivityRequested]) -> Collection[str]:
    """Return all numbers of the prescriber, or the one number by which a pharmacy's records are known (rule 48)."""
    message = context.message
    if message.prescriber:
        return await reviews.all_numbers(context.tx, message.prescriber.upper())
    number = (message.pharmacy or "").upper()
    registered = await dispensers.get(context.tx, number)
    return {registered.dispenser if registered else number}


async def _read_prescriber_fills(tx: Transaction, numbers: Collection[str], period: Period) -> fills.Found:
    """Return the newest fills under a prescriber's numbers, and those that are the prescriber's by NPI (rule 21)."""

    async def select_own_rows(rows: Sequence[Row]) -> Sequence[Row]:
        records = await attribute_rows(tx, [record_in(row) for row in rows], rows)
        return [row for record, row in zip(records, rows, strict=True) if record.prescriber in numbers]

    by_npi = fills.NpiSearch(await prescriber_numbers.find_unregistered_numbers(tx, numbers), select_own_rows)
    return await fills.of_prescriber(
        tx, numbers, from_on=period.from_on, to_on=period.to_on, most=FILLS_MAX + 1, by_npi=by_npi
    )


async def _newest_days(
    context: HandlerContext[HistoryActivityRequested], numbers: Collection[str], period: Period
) -> tuple[Sequence[Row], date | None, datetime | None]:
    """Return the fills of the newest whole days that fit into a report, the first of these days, and ``complete_to``.

    The day is None if not even one fits.
    """
    span = {"from_on": period.from_on, "to_on": period.to_on}
    if context.message.pharmacy:
        (number,) = numbers
        found = await fills.of_dispenser(context.tx, number, **span, most=FILLS_MAX + 1)
    else:
        found = await _read_prescriber_fills(context.tx, numbers, period)
    if len(found.rows) <= FILLS_MAX:
        return found.rows, period.from_on, found.complete_to
    cut_on = found.rows[FILLS_MAX]["filled_on"]
    whole = [row for row in found.rows if row["filled_on"] > cut_on]
    return whole, date.fromisoformat(cut_on) + DAY if whole else None, found.complete_to
