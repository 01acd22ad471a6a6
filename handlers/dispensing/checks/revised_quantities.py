"""Warn a pharmacy when a revision leaves two records of one fill active (check R32, rule 49).

The quantity is part of a record's key, so a revision with another quantity is stored beside the record that it corrects.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from itertools import batched, chain
from typing import Final

from handlers.dispensing.checks.register_checks import REPORTED_TWICE
from handlers.dispensing.checks.superseding import ComparedRecord, load_revised_fills
from messages.asap.validation_errors import Finding
from store.contract import Transaction
from store.dispensing import dispensations, drugs, stored_fills
from store.dispensing.dispensations import Content
from store.dispensing.drugs import Drug
from store.dispensing.record_batch import BATCH_RECORDS
from store.fill_rows import FillKey, RecordKey

_QUANTITIES_NAMED_MAX: Final = 3
"""A warning stays short, however many records a pharmacy has sent for one fill."""


async def find_duplicates(
    tx: Transaction, seqs: Collection[int], revised: Collection[RecordKey]
) -> dict[RecordKey, Finding]:
    """Return check R32's finding for the new records of some messages, and for the revisions with these keys."""
    findings = dict.fromkeys(await dispensations.find_possible_repeats(tx, seqs), REPORTED_TWICE)
    return findings | await find_revised_quantities(tx, {*findings, *revised})


async def find_revised_quantities(tx: Transaction, identities: Collection[RecordKey]) -> dict[RecordKey, Finding]:
    """Return a finding for each of these record keys that is active beside another quantity of the same fill and drug."""
    pages = [
        await stored_fills.load_active_quantities(tx, page) for page in batched(identities, BATCH_RECORDS, strict=False)
    ]
    fills = [records for records in chain(*pages) if len(records) > 1]
    if not fills:
        return {}
    products = {record.content.product_id for records in fills for record in records}
    drug_table = await drugs.load_by_ndc(tx, products) or {}  # A site need not have a drug table.
    revised = {record.key: fill for fill in await load_revised_fills(tx, fills) for record in fill}
    findings = {}
    for records in fills:
        medicines = {record.content.identity: _identify_medicine(record.content, drug_table) for record in records}
        counts = Counter(medicines.values())
        for key, medicine in medicines.items():
            if key in identities and counts[medicine] > 1:
                findings[key] = _advise(revised.get(key, ()), alike_count=counts[medicine])
    return findings


def _advise(revised_fill: Sequence[ComparedRecord], alike_count: int) -> Finding:
    """Name the quantities to void if the newest record is a revision of all others. Otherwise the pharmacy must choose."""
    if len(revised_fill) < alike_count or not all(
        revised_fill[-1].version.revises(one.version) for one in revised_fill[:-1]
    ):
        return REPORTED_TWICE  # This is the general form of check R32, which names no quantity.
    *older, newest = (FillKey._make(record.key).quantity for record in revised_fill)
    return Finding("R32.revised", "DSP09", found=" or ".join(older[:_QUANTITIES_NAMED_MAX]), expected=newest)


def _identify_medicine(content: Content, drug_table: Mapping[str, Drug]) -> tuple[str, str]:
    """Return the ingredient and form, of any manufacturer and strength; otherwise the product numbers."""
    drug = drug_table.get(content.product_id)
    if drug is None or not drug.composition.ingredient:
        return content.product_id, content.ingredients
    return drug.composition.ingredient, drug.composition.form
