"""Find the patients whom the catch-up must recount, one page at a time. ``store/reviews/catch_up.py`` describes the catch-up."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from functools import partial

from handlers.patients.keys import Person, patient_key
from store.accounts import prescriber_numbers
from store.contract import Transaction
from store.reviews import catch_up, treatments
from store.reviews.catch_up import DispenserRecount, FlaggingPosition

_Write = Callable[[Transaction], Awaitable[None]]

_NUMBER_PAIRS = 200  # Each pair is matched with the accounts while other writers wait.


async def plan_listing_step(tx: Transaction, *, limit: int) -> _Write | None:
    """Read about ``limit`` rows, and return the transaction that queues their patients. Return None if all are queued."""
    if position := await catch_up.find_flagging_position(tx):
        return await _plan_flagging_step(tx, position, limit)
    if recount := await catch_up.find_dispenser_recount(tx):
        rows, through_on = await catch_up.load_dispenser_page(tx, recount, limit=limit)
        keys = {patient_key(person) for person in set(map(Person._make, rows))}
        return partial(_queue_dispensers_patients, keys=keys, recount=recount, through_on=through_on)
    return None


async def _plan_flagging_step(tx: Transaction, position: FlaggingPosition, limit: int) -> _Write:
    if position.phase == "prescribers":  # The recount needs to know whose numbers these are.
        after = (position.after, position.after_npi)
        if pairs := await prescriber_numbers.list_pairs(tx, after=after, limit=_NUMBER_PAIRS):
            return partial(_rematch_prescribers, after=after, end=FlaggingPosition("prescribers", *pairs[-1]))
        position = FlaggingPosition("treatments")
    if position.phase == "treatments":  # A patient whose records were all voided may still have treatments.
        if keys := await treatments.load_next_patients(tx, month=None, after=position.after, limit=limit):
            return partial(_flag, keys=keys, end=FlaggingPosition("treatments", keys[-1]))
        position = FlaggingPosition("records")
    # This includes the patients who have treatments, because one may have got the first since the previous phase.
    for month in await treatments.load_record_months(tx):
        if month < position.month:
            continue
        after_key = position.after if month == position.month else ""
        if keys := list(await treatments.month_page(tx, month, after=after_key, limit=limit)):
            return partial(_flag, keys=keys, end=FlaggingPosition("records", keys[-1], month=month))
    return partial(catch_up.advance_flagging, position=None)


async def _rematch_prescribers(tx: Transaction, after: tuple[str, str], end: FlaggingPosition) -> None:
    await prescriber_numbers.rematch_page(tx, after=after, limit=_NUMBER_PAIRS)
    await catch_up.advance_flagging(tx, end)


async def _flag(tx: Transaction, keys: Iterable[str], end: FlaggingPosition) -> None:
    await catch_up.queue_patients(tx, keys)
    await catch_up.advance_flagging(tx, end)


async def _queue_dispensers_patients(
    tx: Transaction, keys: Iterable[str], recount: DispenserRecount, through_on: str
) -> None:
    await catch_up.advance_dispenser_recount(tx, recount, through_on=through_on)
    await catch_up.queue_patients(tx, keys)
