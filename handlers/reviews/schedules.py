"""Find the schedule of each record, which decides whether it raises a duty to review (rules 51–53)."""

from __future__ import annotations

from collections.abc import Iterable

from handlers.reviews.treatments import SCHEDULES
from store.contract import Transaction
from store.dispensing.drugs import by_ndc
from store.reviews.treatments import PatientRecord

Supplied = tuple[str, PatientRecord, str]
"""A patient, a record of a scheduled drug, and the strictest schedule in it."""


async def with_schedules(tx: Transaction, records: Iterable[tuple[str, PatientRecord]]) -> list[Supplied]:
    """Return the records that raise duties, with their schedules."""
    having_duty = [one for one in records if one[1].has_duty]
    products = {product: product.split() for product in {record.product_id for _, record in having_duty}}
    drugs = await by_ndc(tx, {ndc for ndcs in products.values() for ndc in ndcs}) or {}
    schedules = {
        product: _strictest(drugs[ndc].schedule for ndc in ndcs if ndc in drugs) for product, ndcs in products.items()
    }
    return [(patient, record, found) for patient, record in having_duty if (found := schedules[record.product_id])]


def _strictest(schedules: Iterable[str]) -> str:
    return min(SCHEDULES.intersection(schedules), default="")  # as texts too, II, III, IV and V are in this order
