"""Store how to reach the pharmacies that report: name, phone and address from their newest file or record.

Only pharmacies have such a table, because a file gives their details once. A patient report reads the details of prescribers and
patients from the records as they were sent, so storing a record costs nothing extra.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping, Sequence
from functools import lru_cache
from typing import NamedTuple

from store.contract import Transaction
from store.dispensing.extracts import is_imported


class Registrant(NamedTuple):
    """The particulars of a pharmacy. ``number`` is the one by which its records are known (rule 48)."""

    number: str
    dea: str
    npi: str
    name: str
    phone: str
    address: str


def registrant_of(pha: Sequence[str]) -> Registrant:
    """Return the particulars in a PHA segment. ``pha[4]`` is PHA04."""
    npi, ncpdp, dea, name, street, street_2, town, state, zip_code, phone = (text.strip() for text in pha[1:11])
    dea = dea.upper()
    return Registrant(
        dea or npi or ncpdp, dea, npi, name, phone, written_address(street, street_2, town, f"{state} {zip_code}")
    )


@lru_cache(maxsize=4096)
def written_address(*parts: str) -> str:
    """Return an address on one line: 12 Elm Street, Hartford, CT 06103."""
    return ", ".join(part.strip() for part in parts if part.strip())


async def among(tx: Transaction, numbers: Collection[str]) -> Mapping[str, Registrant]:
    """Return the known pharmacies with these numbers."""
    return {number: one for number, (one, _) in (await _known(tx, numbers)).items()}


async def update(tx: Transaction, given: Collection[tuple[Registrant, str, int]]) -> None:
    """Store new or newer particulars, each with the time and the message that brought them.

    Most files say the same as the last one, and then nothing is written.
    """
    named = {one.number: (one, said_at, seq) for one, said_at, seq in given if one.name or one.phone}
    known = await _known(tx, named) if named else {}
    changed = [
        (*one, said_at, seq)
        for number, (one, said_at, seq) in sorted(named.items())
        if number not in known or _replaces(one, said_at, *known[number])
    ]
    if changed:
        await tx.insert_all("registrants.put", changed)


def _replaces(one: Registrant, said_at: str, known: Registrant, known_at: str) -> bool:
    # Imported particulars get the newer time even if they are equal. Otherwise an extract in between would replace them.
    return known_at <= said_at if known != one else is_imported(known_at) and known_at < said_at


async def _known(tx: Transaction, numbers: Collection[str]) -> dict[str, tuple[Registrant, str]]:
    rows = await tx.rows("registrants.among", numbers=json.dumps(sorted(numbers)))
    return {
        row["number"]: (
            Registrant(row["number"], row["dea"], row["npi"], row["name"], row["phone"], row["address"]),
            row["said_at"],
        )
        for row in rows
    }
