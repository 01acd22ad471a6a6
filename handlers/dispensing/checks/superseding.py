"""Decide whether a revision supersedes a record with another quantity (rules 49, 51, 93).

The quantity is part of a record's key, so both records stay active until the pharmacy voids one. The same holds if the revision
only writes the prescription number differently, such as 7001 for 007001, or names the pharmacy by another of its numbers.
Patient reports, alerts, warnings and open errors all ask here.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable
from typing import Final, NamedTuple, Protocol

from handlers.drugs.derived_fields import complete_drug
from handlers.patients.keys import Person, patient_key
from handlers.patients.originals import read_original
from store.contract import Transaction
from store.dispensing.dispensations import Content
from store.dispensing.drugs import Drug, DrugLookup, look_up_drugs
from store.dispensing.repeats import RecordVersion
from store.dispensing.stored_fills import StoredVersion
from store.fill_rows import RecordKey, normalize_prescription_number

REVISION_CODES: Final = ("01", "REVISE")
"""DSP01 of a revision, in a file and in JSON."""


class _Comparable(Protocol):
    """What is compared of two records. A report's ``Supply`` defines these values."""

    @property
    def key(self) -> RecordKey: ...
    @property
    def pharmacy(self) -> str: ...
    @property
    def version(self) -> RecordVersion: ...
    @property
    def product(self) -> str: ...
    @property
    def drugs(self) -> tuple[Drug, ...]: ...
    @property
    def has_strength(self) -> bool: ...


class ComparedRecord(NamedTuple):
    """A stored record as a ``_Comparable``."""

    key: RecordKey
    version: RecordVersion
    product: str
    drugs: tuple[Drug, ...]
    has_strength: bool
    pharmacy: str = ""
    """Only the records of one pharmacy are compared."""


def find_revised_fills[Record: _Comparable](records: Collection[Record]) -> list[list[Record]]:
    """Return each set of one patient's records of the same fill that includes a revision, the oldest record first."""
    if not any(record.version.is_revision for record in records):
        return []
    records_by_fill: dict[tuple[object, ...], list[Record]] = defaultdict(list)
    for record in records:
        _, number, filled_on, fill_number, _, partial_fill = record.key
        fill = (record.pharmacy, normalize_prescription_number(number), filled_on, fill_number, partial_fill)
        records_by_fill[fill, _identify_drug(record)].append(record)
    return [
        sorted(same_fill, key=lambda record: record.version.order)
        for same_fill in records_by_fill.values()
        if len(same_fill) > 1 and any(record.version.is_revision for record in same_fill)
    ]


def find_superseded[Record: _Comparable](revised_fills: Iterable[list[Record]]) -> dict[RecordKey, RecordKey]:
    """Return the key of each superseded record, with that of its revision.

    If a fill has more than two records, it is unclear which one was revised, so none is superseded.
    """
    superseded = {}
    for *older, newest in revised_fills:
        if len(older) == 1 and newest.version.revises(older[0].version):
            superseded[older[0].key] = newest.key
    return superseded


async def load_revised_fills(tx: Transaction, fills: Iterable[Collection[StoredVersion]]) -> list[list[ComparedRecord]]:
    """Return what ``find_revised_fills`` finds among the active records of some stored fills."""
    active = (tuple(record for record in fill if record.is_active) for fill in fills)
    several = [fill for fill in dict.fromkeys(active) if len(fill) > 1]
    if not several:
        return []
    drug_table = await look_up_drugs(tx, {record.content.product_id for fill in several for record in fill})
    by_patient = defaultdict(list)
    for index, fill in enumerate(several):
        for record in fill:
            by_patient[index, patient_key(Person(*record.patient))].append(_describe(record.content, drug_table))
    return [revised for records in by_patient.values() for revised in find_revised_fills(records)]


def _describe(content: Content, drug_table: DrugLookup) -> ComparedRecord:
    is_revision = read_original(content.original)("DSP01") in REVISION_CODES
    version = RecordVersion(content.reported_at, is_revision, is_first=content.revision == 1)
    drug = drug_table.monitored.get(content.product_id)
    drugs = (complete_drug(drug),) if drug else ()
    has_strength = any(drug.composition.ingredient and drug.composition.strength for drug in drugs)
    return ComparedRecord(content.identity, version, content.ingredients or content.product_id, drugs, has_strength)


def _identify_drug(record: _Comparable) -> object:
    """Return the ingredient, strength, form and release, so that the manufacturer may differ; otherwise the product numbers."""
    if not record.has_strength:
        return record.product
    drug = record.drugs[0]
    ingredient, strength, form = drug.composition
    return ingredient, drug.amounts or strength, form, drug.release
