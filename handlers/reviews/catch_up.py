"""Find the patients whom the catch-up must recount, one page at a time. ``store/reviews/catch_up.py`` describes the catch-up."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from functools import partial

from handlers.patients.keys import Person, patient_key
from store.accounts import prescriber_numbers
from store.contract import Transaction
from store.dispensing.drugs import list_entry_numbers
from store.reviews import catch_up, changed_drugs, treatments
from store.reviews.catch_up import DispenserRecount, FlaggingPosition
from store.reviews.changed_drugs import DrugRecount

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
    if drug_recount := await changed_drugs.find_recount(tx):
        return await _plan_drug_step(tx, drug_recount, limit)
    return None


async def _plan_drug_step(tx: Transaction, recount: DrugRecount, limit: int) -> _Write:
    page = await catch_up.load_record_page(tx, month=recount.month, after_key=recount.after_key, limit=limit)
    if page is None:
        return partial(changed_drugs.finish, recount=recount)
    product_ids = {product_id for _, product_id in page.records}
    numbers_by_product = {product_id: list_entry_numbers(product_id.split()) for product_id in product_ids}
    changed_numbers = await changed_drugs.select_changed(tx, set().union(*numbers_by_product.values()))
    keys = {key for key, product_id in page.records if numbers_by_product[product_id] & changed_numbers}
    return partial(_queue_drugs_patients, keys=keys, end=DrugRecount(recount.requests, page.month, page.last_key))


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
    if page := await catch_up.load_record_page(tx, month=position.month, after_key=position.after, limit=limit):
        end = FlaggingPosition("records", page.last_key, month=page.month)
        return partial(_flag, keys={key for key, _ in page.records}, end=end)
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


async def _queue_drugs_patients(tx: Transaction, keys: Iterable[str], end: DrugRecount) -> None:
    await changed_drugs.advance(tx, end)
    await catch_up.queue_patients(tx, keys)
