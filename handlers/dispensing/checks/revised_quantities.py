"""Warn a pharmacy when a revision leaves two records of one fill active (check R32, rule 49).

The quantity is part of a record's key, so a revision with another quantity is stored beside the record that it corrects.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Final

from handlers.dispensing.checks.register_checks import REPORTED_TWICE
from handlers.patients.keys import Person, patient_key
from messages.asap.validation_errors import Finding
from store.contract import Transaction
from store.dispensing import dispensations, drugs, repeats
from store.dispensing.drugs import Amount, Drug
from store.dispensing.record_batch import BATCH_RECORDS
from store.dispensing.repeats import ActiveRecord
from store.fill_rows import RecordKey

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
    records_by_fill = await _load_fills_with_several_records(tx, list(identities))
    if not records_by_fill:
        return {}
    products = {record.product_id for records in records_by_fill for record in records}
    drug_table = await drugs.load_by_ndc(tx, products) or {}  # A site need not have a drug table.
    findings = {}
    for records in records_by_fill:
        for record in records:
            if record.identity in identities and (finding := _check_record(record, records, drug_table)):
                findings[record.identity] = finding
    return findings


async def _load_fills_with_several_records(tx: Transaction, keys: Sequence[RecordKey]) -> list[list[ActiveRecord]]:
    """Return the active records of these keys' fills, for each fill that has more than one."""
    records_by_fill: list[list[ActiveRecord]] = []
    for start in range(0, len(keys), BATCH_RECORDS):
        page = await repeats.load_active_by_fill(tx, keys[start : start + BATCH_RECORDS])
        records_by_fill += (records for records in page if len(records) > 1)
    return records_by_fill


def _check_record(
    record: ActiveRecord, records: Sequence[ActiveRecord], drug_table: Mapping[str, Drug]
) -> Finding | None:
    """Name the quantities to void if the newest record is a revision of the others. Otherwise the pharmacy must choose."""
    medicine = _identify_medicine(record, drug_table)
    alike = [other for other in records if _identify_medicine(other, drug_table) == medicine]
    *older, newest = sorted(alike, key=lambda other: other.version.order)  # The order in which the sender created them.
    if not older:
        return None
    if not all(_is_revision_of(newest, other, drug_table) for other in older):
        return REPORTED_TWICE  # This is the general form of check R32, which names no quantity.
    quantities = [other.quantity for other in older[:_QUANTITIES_NAMED_MAX]]
    # The warning points to the quantity (DSP09).
    return Finding("R32.revised", "DSP09", found=" or ".join(quantities), expected=newest.quantity)


def _is_revision_of(newer: ActiveRecord, older: ActiveRecord, drug_table: Mapping[str, Drug]) -> bool:
    return (
        newer.version.revises(older.version)
        and _find_strength(newer, drug_table) == _find_strength(older, drug_table)
        and patient_key(Person(*newer.patient)) == patient_key(Person(*older.patient))
    )


def _identify_medicine(record: ActiveRecord, drug_table: Mapping[str, Drug]) -> tuple[str, str]:
    """Return the ingredient and form, of any manufacturer and strength; otherwise the product numbers."""
    drug = drug_table.get(record.product_id)
    if drug is None or not drug.composition.ingredient:
        return record.product_id, record.ingredients
    return drug.composition.ingredient, drug.composition.form


def _find_strength(record: ActiveRecord, drug_table: Mapping[str, Drug]) -> tuple[Amount, ...] | str | None:
    """Return the strength as numbers if it is understood, or else as text. It is None for an unknown drug."""
    drug = drug_table.get(record.product_id)
    return None if drug is None else drug.amounts or drug.composition.strength
