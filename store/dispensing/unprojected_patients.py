"""Store the patients of a message by the sound of their names, until the projection has read it (rule 90).

Many patients share a row, because a row for each would make storing a file much slower.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping, Sequence
from typing import Final

from store.contract import Transaction

_LAST: Final = 2**31 - 1
"""Greater than the number of any sound. The migration and the statements have it, too."""
_SOUNDS_A_ROW: Final = 24  # Such a row fits into a page, and PostgreSQL does not compress it.
_as_json: Final = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode

Written = Sequence[str]
"""Last name, first name, birth date, sex, ZIP code and species, as a record has them."""
Packed = Sequence[tuple[int, str]]
"""The rows of one message: the greatest sound of each, and its patients."""


def pack(by_sound: Mapping[int, Sequence[Written]]) -> Packed:
    """Return the rows for the patients of one message."""
    sounds, rows = sorted(by_sound), []
    for start in range(0, len(sounds), _SOUNDS_A_ROW):
        some = sounds[start : start + _SOUNDS_A_ROW]
        persons = _as_json({sound: by_sound[sound] for sound in some})
        rows.append((_LAST if some[-1] == sounds[-1] else some[-1], persons))
    return rows


async def add(tx: Transaction, packed: Packed, *, seq: int) -> None:
    """Store the patients of a message, in the transaction that stores its records."""
    await tx.insert_all("unread.add", [(seq, *row) for row in packed])


async def messages(tx: Transaction, *, most: int) -> list[int]:
    """Return the messages whose patients are stored, oldest first."""
    return [row["seq"] for row in await tx.rows("unread.messages", most=most)]


async def inner_rows(tx: Transaction, *, after: int, upto: int) -> list[tuple[int, int]]:
    """Return message and sound of each row that may be deleted while its message still counts as unread."""
    return [(seq, sound) for seq, sound in await tx.rows("unread.inner_rows", after=after, upto=upto)]


async def drop_rows(tx: Transaction, rows: Sequence[tuple[int, int]]) -> None:
    """Delete rows. A search must find their patients among the written forms by now."""
    await tx.insert_all("unread.drop_row", rows)


async def of_sound(tx: Transaction, seqs: Collection[int], sound: int) -> list[Written]:
    """Return the patients of these messages whose names have this sound."""
    rows = await tx.rows("unread.of_sound", seqs=json.dumps(sorted(seqs)), sound=sound, pattern=f'%"{sound}":%')
    return [one for row in rows for one in json.loads(row["persons"]).get(str(sound), ())]
