"""Find the schedule of each record, which decides whether it raises a duty to review (rules 51–53)."""

from __future__ import annotations

from collections.abc import Iterable

from handlers.drugs.products import completed
from handlers.patients.originals import read_original
from handlers.reviews.attribution import attribute_records
from handlers.reviews.supply import stated_schedules
from handlers.reviews.treatments import SCHEDULES
from store.contract import Transaction
from store.dispensing import drugs
from store.reviews import supplies
from store.reviews.treatments import PatientRecord

Supplied = tuple[str, PatientRecord, str]
"""A patient, a record of a scheduled drug, and the strictest schedule in it."""


async def with_schedules(tx: Transaction, records: Iterable[tuple[str, PatientRecord]]) -> list[Supplied]:
    """Return the records that raise duties, with their schedules, and with one number for each prescriber.

    If the drug table lacks a drug, the schedule counts that the record gives. Without any table, no record raises a duty.
    """
    having_duty = [one for one in records if one[1].has_duty]
    products = {product: product.split() for product in {record.product_id for _, record in having_duty}}
    if not products:
        return []
    known = await drugs.knowledge_of(tx, {ndc for ndcs in products.values() for ndc in ndcs})
    if not known.monitored and await drugs.by_ndc(tx, ()) is None:
        return []
    listed = {
        product: _strictest(completed(known.monitored[ndc]).schedule for ndc in ndcs if ndc in known.monitored)
        for product, ndcs in products.items()
    }
    unknown = {product for product, ndcs in products.items() if not all(ndc in known for ndc in ndcs)}
    texts = await supplies.originals(tx, [record.key for _, record in having_duty if record.product_id in unknown])
    counted = await attribute_records(tx, [record for _, record in having_duty])
    found = []
    for (patient, _), record in zip(having_duty, counted, strict=True):
        schedule = listed[record.product_id]
        if texts and (text := texts.get(record.key)):
            schedule = _strictest({schedule, *stated_schedules(record, text, read_original(text), known)})
        if schedule:
            found.append((patient, record, schedule))
    return found


def _strictest(schedules: Iterable[str]) -> str:
    return min(SCHEDULES.intersection(schedules), default="")  # as texts too, II, III, IV and V are in this order
