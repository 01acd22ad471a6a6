"""Count how common names, streets and phones are, and load these counts for the matching model (rule 82).

A count is the number of patient keys that have a value, and is stored under a hash of the value. Only the search for
duplicates counts, so storing a record costs nothing extra. A count never decreases.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from handlers.patients.keys import keyed_hash
from handlers.patients.model import NameVariant, ValueFrequencies
from store.contract import Transaction
from store.patients import value_counts
from store.patients.value_counts import Uncounted

_EVERYBODY: Final = ""
"""The stand-in for a hash under which the total number of patient keys is stored."""
_HASH_DIGITS: Final = 16
"""Two values with one hash would only share their count."""


async def load_value_frequencies(tx: Transaction, forms: Iterable[NameVariant], counts: ValueFrequencies) -> None:
    """Load into ``counts`` the frequencies that it lacks for these variants."""
    if missing := {value for form in forms for value in form.values} - counts.keys_with.keys():
        hashes = {value: _hash(value) for value in missing}
        stored = await value_counts.load_counts(tx, [_EVERYBODY, *hashes.values()])
        counts.patients = stored.get(_EVERYBODY, 0)
        counts.keys_with |= {value: stored.get(hashed, 0) for value, hashed in hashes.items()}


async def find_uncounted_values(tx: Transaction, forms: Iterable[NameVariant]) -> Uncounted:
    """Return the values of these forms that were not counted for their keys yet."""
    variants = list(forms)
    counted_rows = await value_counts.load_counted_values(tx, {form.key for form in variants}) if variants else set()
    hashes_by_row: dict[tuple[str, str], list[str]] = {}
    for form in variants:
        last, first, *homes = form.values
        if (form.key, _EVERYBODY) not in counted_rows:  # Most records are of a counted patient, and hashing is slow.
            hashes_by_row.setdefault((form.key, _EVERYBODY), [_EVERYBODY, _hash(last), _hash(first)])
        hashes_by_row |= {(form.key, home): [home] for home in map(_hash, homes)}
    return {row: hashes for row, hashes in hashes_by_row.items() if row not in counted_rows}


def _hash(value: tuple[str, str]) -> str:
    return keyed_hash("count", *value)[:_HASH_DIGITS]
