"""Count how common names, streets and phones are, and read these counts for the model (rule 82).

Only the search for duplicates counts, so storing a record costs nothing. A count never falls.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from handlers.patients.keys import keyed_hash
from handlers.patients.model import Counts, Form
from store.contract import Transaction
from store.patients import value_counts
from store.patients.value_counts import Uncounted

_EVERYBODY: Final = ""
_HASH_DIGITS: Final = 16
"""Two values with one hash would only share their count."""


async def read_counts(tx: Transaction, forms: Iterable[Form], counts: Counts) -> None:
    """Add what ``counts`` lacks about these forms."""
    if lacking := {value for form in forms for value in form.values} - counts.keys_with.keys():
        hashes = {value: _hash(value) for value in lacking}
        stored = await value_counts.among(tx, [_EVERYBODY, *hashes.values()])
        counts.patients = stored.get(_EVERYBODY, 0)
        counts.keys_with |= {value: stored.get(hashed, 0) for value, hashed in hashes.items()}


async def uncounted_in(tx: Transaction, forms: Iterable[Form]) -> Uncounted:
    """Return the values of these forms that were not counted for their keys yet."""
    found: dict[tuple[str, str], list[str]] = {}
    for form in forms:
        last, first, *homes = map(_hash, form.values)
        found.setdefault((form.key, _EVERYBODY), [_EVERYBODY, last, first])
        found |= {(form.key, home): [home] for home in homes}
    done = await value_counts.counted(tx, {key for key, _ in found}) if found else set()
    return {row: hashes for row, hashes in found.items() if row not in done}


def _hash(value: tuple[str, str]) -> str:
    return keyed_hash("count", *value)[:_HASH_DIGITS]
