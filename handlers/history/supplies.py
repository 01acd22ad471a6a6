"""Collect the dispensed supplies of a patient, with all that is known about each (rules 88 to 90)."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date, datetime
from typing import Final

from handlers.history.originals import Original, read_original
from handlers.outcomes import Refuse
from handlers.policy import Policy
from handlers.reviews.clinical_alerts import Supply, in_sequence
from handlers.reviews.patient_identity import KEY_DIGITS, PatientLookup, concerned_by
from handlers.reviews.projection import record_in
from store.contract import Row, Transaction
from store.dispensing import drugs
from store.dispensing.drugs import UNKNOWN, Drug
from store.history import fills
from store.reviews import patients
from store.reviews.treatments import PatientRecord, RecordKey

FILLS_MAX: Final = 2000
_UNLISTED: Final = Drug("", "", "", "", "any_supply", for_animals=True)


@dataclass(frozen=True, slots=True)
class Dispensed:
    """One supply: its record, its text as it was sent, and its monitored drugs. A compound has several."""

    record: PatientRecord
    row: Row
    original: Original
    drugs: tuple[Drug, ...]
    supply: Supply


@dataclass(frozen=True, slots=True)
class Dispensings:
    """The supplies of a patient, newest first. Records that came after ``complete_to`` may be missing."""

    supplies: Sequence[Dispensed]
    complete_to: datetime | None


async def dispensed_to(
    tx: Transaction, people: Collection[str], *, born_on: Collection[str], from_on: date, to_on: date, policy: Policy
) -> Dispensings:
    """Return all supplies of these patient ids that were filled between two days.

    Records that arrived a moment ago are searched by birth date: ``born_on``, and those in older records.

    Raises:
        Refuse: There are more than ``FILLS_MAX``.
    """
    whose = await _whose(tx, people)
    keys = whose.by_key(dict.fromkeys(people, ""))
    unread = await fills.unread(tx, born_on, from_on=from_on, to_on=to_on)
    known = await fills.of_keys(tx, keys, from_on=from_on, to_on=to_on, most=FILLS_MAX + 1)
    if others := {row["patient_born_on"] for row in known or await fills.newest(tx, keys)}.difference(born_on):
        return await dispensed_to(
            tx, people, born_on=others.union(born_on), from_on=from_on, to_on=to_on, policy=policy
        )
    records = [(record_in(row), row) for row in (*known, *unread.rows)]
    found = {record.key: (record, row) for record, row in records if whose.owner_of(record) in people}
    if len(found) > FILLS_MAX:
        raise Refuse(
            "too_many_fills", f"There are more than {FILLS_MAX:,} fills. Ask for a shorter period.", field="period"
        )
    newest_first = sorted(found.values(), key=lambda one: (one[0].filled_on, one[0].key), reverse=True)
    known_drugs = await _drugs_of(tx, [record for record, _ in newest_first])
    return Dispensings(_with_drugs(newest_first, known_drugs, policy), unread.complete_to)


async def dispensed_by(tx: Transaction, rows: Sequence[Row], policy: Policy) -> list[Dispensed]:
    """Return the supplies in these records, in the same order, whoever the patients are."""
    found = [(record_in(row), row) for row in rows]
    known_drugs = await _drugs_of(tx, [record for record, _ in found])
    by_patient: dict[str, list[tuple[PatientRecord, Row]]] = {}
    for one in found:
        by_patient.setdefault(one[0].patient_key, []).append(one)
    supplies = {one.record.key: one for group in by_patient.values() for one in _with_drugs(group, known_drugs, policy)}
    return [supplies[record.key] for record, _ in found]


async def _whose(tx: Transaction, people: Collection[str]) -> PatientLookup:
    """Return whose records are whose. Most people were never merged with others or told apart from them."""
    keys = {one[:KEY_DIGITS] for one in people}
    if any(one not in keys for one in people) or await patients.merged_or_told_apart(tx, keys):
        return await concerned_by(tx, keys)
    return PatientLookup.each_alone(keys)


async def _drugs_of(tx: Transaction, records: Sequence[PatientRecord]) -> Mapping[RecordKey, tuple[Drug, ...]]:
    known = await drugs.by_ndc(tx, {product for record in records for product in record.products}) or {}
    return {record.key: tuple(known[product] for product in record.products if product in known) for record in records}


def _with_drugs(
    found: Sequence[tuple[PatientRecord, Row]], drugs_of: Mapping[RecordKey, tuple[Drug, ...]], policy: Policy
) -> list[Dispensed]:
    """Return the supplies of one patient. An early refill starts when the earlier supply ends."""
    supplies = in_sequence([_supply(record, drugs_of[record.key]) for record, _ in found], policy)
    used = {supply.key: supply for supply in supplies}
    return [
        Dispensed(record, row, read_original(row["original"]), drugs_of[record.key], used[record.key])
        for record, row in found
    ]


def _supply(record: PatientRecord, of: Iterable[Drug]) -> Supply:
    """Return the supply for the clinical rules. How much of an opioid one unit of a compound has is unknown."""
    parts = tuple(of) if len(record.products) == 1 else tuple(replace(one, composition=UNKNOWN) for one in of)
    filled_on = date.fromisoformat(record.filled_on)
    return Supply(
        record.key,
        record.prescriber,
        filled_on,
        filled_on,
        record.days_supply,
        parts or (_UNLISTED,),
        record.product_id,
    )
