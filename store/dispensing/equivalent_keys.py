"""Find the stored record that a revision or void refers to, although it writes the record key differently (rule 49).

A pharmacy may identify itself by another of its registered numbers, and its software may pad the prescription number with
leading zeros or drop them. The stored record keeps its key.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from store.contract import Transaction, Value
from store.dispensing.number_holders import StoredFill
from store.fill_rows import FillKey, RecordKey, normalize_prescription_number

_PADDED_LENGTH_MAX: Final = 25
"""The maximum length of a prescription number (field DSP02) in ASAP, the format in which pharmacies report."""


@dataclass(frozen=True, slots=True)
class EquivalentRecord:
    """A stored record whose key differs from a given key at most in the pharmacy's number and in leading zeros."""

    dispenser: str
    """The pharmacy's number in the stored key."""
    prescription_number: str
    """The prescription number in the stored key."""
    state: str
    """Either ``active`` or ``voided``."""
    patient_last_name: str
    """The patient's last name, which a void may leave empty."""
    patient_born_on: str
    """The patient's date of birth, which a void may leave empty."""


async def load_equivalent_keys(tx: Transaction, keys: Sequence[RecordKey]) -> dict[RecordKey, list[RecordKey]]:
    """Return the keys of the stored records that are equivalent to each of these keys, including the key itself."""
    equivalent_keys = defaultdict(list)
    for key, record in await _load_all_equivalents(tx, keys):
        equivalent_keys[key].append((record.dispenser, record.prescription_number, *key[2:]))
    return equivalent_keys


async def list_other_spellings(
    tx: Transaction, key: Mapping[str, Value], *, last_name: str, born_on: str
) -> list[EquivalentRecord]:
    """Return the stored records of the same patient whose keys are equivalent to ``key``, but not equal to it."""
    return [
        record
        for record in await _load_equivalents(tx, key)
        if not _has_key(record, key) and not is_other_patient(record, last_name, born_on)
    ]


def _has_key(record: EquivalentRecord, key: Mapping[str, Value]) -> bool:
    return (record.dispenser, record.prescription_number) == (key["dispenser"], key["prescription_number"])


async def _load_equivalents(tx: Transaction, key: Mapping[str, Value]) -> list[EquivalentRecord]:
    return [record for _key, record in await _load_all_equivalents(tx, [read_key_columns(key)])]


def read_key_columns(key: Mapping[str, Any]) -> FillKey:
    """Return the key that a mapping from column name to value describes."""
    return FillKey._make(key[name] for name in FillKey._fields)


async def _load_all_equivalents(tx: Transaction, keys: Sequence[RecordKey]) -> list[tuple[RecordKey, EquivalentRecord]]:
    asked = [(*key, _list_spellings(key[1]), index) for index, key in enumerate(keys)]
    rows = await tx.rows("other_numbers.equivalents", asked=json.dumps(asked)) if keys else ()
    return [(keys[index], EquivalentRecord(*values)) for index, *values in rows]


def _list_spellings(prescription_number: str) -> list[str]:
    """Return the number with each possible count of leading zeros. Only a number made of digits is ever padded."""
    if not prescription_number.isdecimal():
        return [prescription_number]
    digits = normalize_prescription_number(prescription_number) or "0"
    padded = {digits.zfill(length) for length in range(len(digits), _PADDED_LENGTH_MAX + 1)}
    return sorted(padded | {prescription_number})


def is_other_patient(record: EquivalentRecord | StoredFill, last_name: str, born_on: str) -> bool:
    """Return whether both the name and the date of birth differ. A revision may correct one of them."""
    return _differ_in_both(last_name, born_on, record.patient_last_name, record.patient_born_on)


def names_other_patient(content: Mapping[str, Any], other: Mapping[str, Any]) -> bool:
    """Compare the columns of two versions as ``is_other_patient`` does."""
    return _differ_in_both(*_get_patient(content), *_get_patient(other))


def _get_patient(content: Mapping[str, Any]) -> tuple[str, str]:
    return content["patient_last_name"], content["patient_born_on"]


def _differ_in_both(last_name: str, born_on: str, other_last_name: str, other_born_on: str) -> bool:
    if not (born_on and other_born_on):
        return False
    return born_on != other_born_on and last_name.casefold() != other_last_name.casefold()
