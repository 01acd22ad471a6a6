"""Find the stored record that a revision or void refers to, although it writes the record key differently (rule 49).

A pharmacy may identify itself by another of its registered numbers, and its software may pad the prescription number with
leading zeros or drop them. The stored record keeps its key.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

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
    product_id: str = ""
    """The drug's code, which a void may leave empty."""


async def load_equivalent_keys(tx: Transaction, keys: Sequence[RecordKey]) -> dict[RecordKey, list[RecordKey]]:
    """Return the keys of the stored records that are equivalent to each of these keys, including the key itself."""
    equivalent_keys = defaultdict(list)
    for key, record in await _load_equivalents(tx, keys):
        equivalent_keys[key].append(_build_stored_key(record, key))
    return equivalent_keys


async def list_other_spellings(
    tx: Transaction, key: Mapping[str, Value], *, last_name: str, born_on: str
) -> list[EquivalentRecord]:
    """Return the stored records of the same patient whose keys are equivalent to ``key``, but not equal to it."""
    own = read_key_columns(key)
    return [
        record
        for _, record in await _load_equivalents(tx, [own])
        if _build_stored_key(record, own) != own and not is_other_patient(record, last_name, born_on)
    ]


async def load_active_equivalents(
    tx: Transaction, keys: Sequence[RecordKey]
) -> defaultdict[RecordKey, dict[RecordKey, EquivalentRecord]]:
    """Return for each of these keys the active records with an equivalent one, by their stored keys.

    A key with a record of its own has none, unless that record was imported and has moved to another of the pharmacy's numbers.
    """
    found = await _load_equivalents(tx, keys)
    keys_in_use = {key for key, record in found if _build_stored_key(record, key) == key}
    equivalents = defaultdict[RecordKey, dict[RecordKey, EquivalentRecord]](dict)
    for key, record in found:
        if record.state == "active" and key not in keys_in_use:
            equivalents[key][_build_stored_key(record, key)] = record
    return equivalents


async def load_voided_equivalents(tx: Transaction, keys: Sequence[RecordKey]) -> dict[RecordKey, EquivalentRecord]:
    """Return the record that a void with each of these keys has removed. One with the key itself takes precedence."""
    voided: dict[RecordKey, EquivalentRecord] = {}
    for key, record in await _load_equivalents(tx, keys):
        is_own = _build_stored_key(record, key) == key
        if record.state == "voided" and record.patient_born_on and (is_own or key not in voided):
            voided[key] = record
    return voided


def _build_stored_key(record: EquivalentRecord, equivalent_key: RecordKey) -> RecordKey:
    _dispenser, _prescription_number, filled_on, fill_number, quantity, partial_fill = equivalent_key
    return record.dispenser, record.prescription_number, filled_on, fill_number, quantity, partial_fill


def read_key_columns(key: Mapping[str, Any]) -> FillKey:
    """Return the key that a mapping from column name to value describes."""
    return FillKey._make(key[name] for name in FillKey._fields)


async def _load_equivalents(tx: Transaction, keys: Sequence[RecordKey]) -> list[tuple[RecordKey, EquivalentRecord]]:
    asked = [(*key, _list_paddings(FillKey._make(key).prescription_number), index) for index, key in enumerate(keys)]
    rows = await tx.rows("other_numbers.equivalents", asked=asked) if keys else ()
    return [(keys[index], EquivalentRecord(*values)) for index, *values in rows]


def _list_paddings(prescription_number: str) -> list[str]:
    """Return the number with each possible count of leading zeros. Only a number made of digits is ever padded."""
    if not prescription_number.isdecimal():
        return [prescription_number]
    digits = normalize_prescription_number(prescription_number) or "0"
    padded = {digits.zfill(length) for length in range(len(digits), _PADDED_LENGTH_MAX + 1)}
    return sorted(padded | {prescription_number})


class _Patient(NamedTuple):
    last_name: str
    born_on: str

    def differs_from(self, other: _Patient) -> bool:
        """Return whether both the name and the date of birth differ. A revision may correct one, and a void may omit both."""
        if not (self.born_on and other.born_on):
            return False
        return self.born_on != other.born_on and self.last_name.casefold() != other.last_name.casefold()


def is_other_patient(record: EquivalentRecord | StoredFill, last_name: str, born_on: str) -> bool:
    """Return whether a stored record is clearly not about this patient."""
    return _Patient(last_name, born_on).differs_from(_Patient(record.patient_last_name, record.patient_born_on))


def names_other_patient(content: Mapping[str, Any], other: Mapping[str, Any]) -> bool:
    """Return whether the columns of two versions are clearly about different patients."""
    return _read_patient(content).differs_from(_read_patient(other))


def _read_patient(content: Mapping[str, Any]) -> _Patient:
    return _Patient(content["patient_last_name"], content["patient_born_on"])
