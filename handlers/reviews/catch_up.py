"""Queue the patients whose treatments and alerts must be recounted after a change, one page at a time.

Each step first only reads, and then returns a short write that queues its patients and stores where the next step resumes.
Three kinds of changes queue patients, in this order:

1. The policy has changed, which affects everybody. The store calls this pass the flagging.
2. A dispenser became or stopped being a treatment program, which affects its patients.
3. Drugs have changed, which affects the patients who got them.
"""

from collections.abc import Awaitable, Callable, Iterable
from functools import partial

from handlers.patients.keys import Person, patient_key
from store.accounts import prescriber_numbers
from store.accounts.prescriber_numbers import AccountMatch
from store.contract import Transaction
from store.dispensing.drugs import list_entry_numbers
from store.reviews import catch_up, changed_drugs, reviews, treatments
from store.reviews.catch_up import DispenserRecount, FlaggingPosition
from store.reviews.changed_drugs import DrugRecount

type _Write = Callable[[Transaction], Awaitable[None]]

_DEA_NPI_PAIRS_PER_STEP = 200
"""The pairs of a prescriber's DEA number and NPI that one step matches with the accounts, while other writers wait."""


async def plan_listing_step(tx: Transaction, *, limit: int) -> _Write | None:
    """Read about ``limit`` rows, and return the transaction that queues their patients. Return None if all are queued."""
    if position := await catch_up.find_flagging_position(tx):
        return await _plan_flagging_step(tx, position, limit)
    if recount := await catch_up.find_dispenser_recount(tx):
        return await _plan_dispenser_step(tx, recount, limit)
    if drug_recount := await changed_drugs.find_recount(tx):
        return await _plan_drug_step(tx, drug_recount, limit)
    return None


async def _plan_flagging_step(tx: Transaction, position: FlaggingPosition, limit: int) -> _Write:
    """Plan the next step of the current phase. A phase that has nothing left hands over to the next one."""
    phases = {"prescribers": _plan_prescribers_step, "treatments": _plan_treatments_step, "records": _plan_records_step}
    return await phases[position.phase](tx, position, limit)


async def _plan_prescribers_step(tx: Transaction, position: FlaggingPosition, limit: int) -> _Write:
    """First, match the prescribers' numbers with the accounts again, because a recount needs to know whose they are."""
    if not position.after and (write := await _plan_suffixes_step(tx, int(position.after_npi or 0), limit)):
        return write
    after = (position.after, position.after_npi)
    pairs = await prescriber_numbers.list_pairs(tx, after=after, limit=_DEA_NPI_PAIRS_PER_STEP)
    if not pairs:
        return await _plan_treatments_step(tx, FlaggingPosition("treatments"), limit)
    last_dea, last_npi = pairs[-1]
    end = FlaggingPosition("prescribers", after=last_dea, after_npi=last_npi)
    return partial(_rematch_and_advance, after=after, end=end)


async def _plan_suffixes_step(tx: Transaction, after_no: int, limit: int) -> _Write | None:
    """Add the pairs for the accounts' suffixes, which releases before 0.16.0 do not store. Return None when that is done."""
    accounts = await prescriber_numbers.list_accounts(tx, after=after_no, limit=limit)
    numbers_by_account = await reviews.load_numbers_by_account(tx, accounts.values())
    pairs = await prescriber_numbers.find_unstored_suffixes(tx, numbers_by_account.values())
    if not pairs and len(accounts) < limit:
        return None
    return partial(_store_and_advance, pairs=pairs, end=FlaggingPosition("prescribers", after_npi=str(max(accounts))))


async def _plan_treatments_step(tx: Transaction, position: FlaggingPosition, limit: int) -> _Write:
    """Second, queue the patients who have treatments. All of such a patient's records may have been voided."""
    keys = await treatments.load_next_patients(tx, after=position.after, limit=limit)
    if not keys:
        return await _plan_records_step(tx, FlaggingPosition("records"), limit)
    return partial(_queue_and_advance, keys=keys, end=FlaggingPosition("treatments", after=keys[-1]))


async def _plan_records_step(tx: Transaction, position: FlaggingPosition, limit: int) -> _Write:
    """Last, queue everybody with records. None is skipped for having a treatment, which may be newer than the second phase."""
    page = await catch_up.load_record_page(tx, month=position.month, after_key=position.after, limit=limit)
    if page is None:
        return partial(catch_up.advance_flagging, position=None)
    end = FlaggingPosition("records", after=page.last_key, month=page.month)
    return partial(_queue_and_advance, keys={record.patient_key for record in page.records}, end=end)


async def _store_and_advance(tx: Transaction, pairs: Iterable[AccountMatch], end: FlaggingPosition) -> None:
    await prescriber_numbers.put_matches(tx, pairs)
    await catch_up.advance_flagging(tx, end)


async def _rematch_and_advance(tx: Transaction, after: tuple[str, str], end: FlaggingPosition) -> None:
    await prescriber_numbers.rematch_page(tx, after=after, limit=_DEA_NPI_PAIRS_PER_STEP)
    await catch_up.advance_flagging(tx, end)


async def _queue_and_advance(tx: Transaction, keys: Iterable[str], end: FlaggingPosition) -> None:
    await catch_up.queue_patients(tx, keys)
    await catch_up.advance_flagging(tx, end)


async def _plan_dispenser_step(tx: Transaction, recount: DispenserRecount, limit: int) -> _Write:
    page = await catch_up.load_dispenser_page(tx, recount, limit=limit)
    keys = {patient_key(person) for person in set(map(Person._make, page.patients))}
    return partial(_queue_dispensers_patients, keys=keys, recount=recount, through_on=page.through_on)


async def _queue_dispensers_patients(
    tx: Transaction, keys: Iterable[str], recount: DispenserRecount, through_on: str
) -> None:
    await catch_up.advance_dispenser_recount(tx, recount, through_on=through_on)
    await catch_up.queue_patients(tx, keys)


async def _plan_drug_step(tx: Transaction, recount: DrugRecount, limit: int) -> _Write:
    page = await catch_up.load_record_page(tx, month=recount.month, after_key=recount.after_key, limit=limit)
    if page is None:
        return partial(changed_drugs.finish, recount=recount)
    product_ids = {product_id for _, product_id in page.records}
    numbers_by_product = {product_id: list_entry_numbers(product_id.split()) for product_id in product_ids}
    changed_numbers = await changed_drugs.select_changed(tx, set().union(*numbers_by_product.values()))
    keys = {key for key, product_id in page.records if numbers_by_product[product_id] & changed_numbers}
    return partial(_queue_drugs_patients, keys=keys, end=DrugRecount(recount.requests, page.month, page.last_key))


async def _queue_drugs_patients(tx: Transaction, keys: Iterable[str], end: DrugRecount) -> None:
    await changed_drugs.advance(tx, end)
    await catch_up.queue_patients(tx, keys)
