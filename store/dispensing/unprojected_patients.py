"""Index the patients of a message by the sound of their names, until the projection has read the message (rule 90).

Until the projection catches up, a search finds new patients in this table.

Many patients share a row, because one row for each would make storing a file much slower. A row is a JSON object from sound
to patients, and is stored under its greatest sound. A message's last row has a fixed, maximal sound instead. As long as
that row exists, the message counts as awaiting projection.
"""

import json
from collections.abc import Collection, Mapping, Sequence
from itertools import batched
from typing import Final

from store.contract import Transaction

_LAST_ROW_SOUND: Final = 2**31 - 1
"""Greater than any real sound. The migration and the SQL statements contain the same number."""
_SOUNDS_A_ROW: Final = 24  # A row with this many sounds fits into a database page, and PostgreSQL does not compress it.
_encode_json: Final = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode

type ReportedPatientValues = Sequence[str]
"""Last name, first name, birth date, sex, ZIP code and species, as a record has them."""
type PackedRows = Sequence[tuple[int, str]]
"""The rows of one message: the greatest sound of each, and its patients."""


def pack(by_sound: Mapping[int, Sequence[ReportedPatientValues]]) -> PackedRows:
    """Group the patients of one message into rows."""
    sounds = sorted(by_sound)
    rows = []
    for row_sounds in batched(sounds, _SOUNDS_A_ROW):
        patients_json = _encode_json({sound: by_sound[sound] for sound in row_sounds})
        is_last_row = row_sounds[-1] == sounds[-1]
        rows.append((_LAST_ROW_SOUND if is_last_row else row_sounds[-1], patients_json))
    return rows


async def add(tx: Transaction, packed: PackedRows, *, seq: int) -> None:
    """Store the patients of a message, in the transaction that stores its records."""
    await tx.insert_all("unread.add", [(seq, *row) for row in packed])


async def load_message_seqs(tx: Transaction, *, limit: int) -> list[int]:
    """Return the sequence numbers of the messages that have patients in this table, oldest first."""
    return [row["seq"] for row in await tx.rows("unread.messages", limit=limit)]


async def load_deletable_rows(tx: Transaction, *, after: int, upto: int) -> list[tuple[int, int]]:
    """Return the sequence number and the sound of all rows in a range of messages, except each message's last row.

    These rows can be deleted while their message still counts as awaiting projection.
    """
    return [(seq, sound) for seq, sound in await tx.rows("unread.inner_rows", after=after, upto=upto)]


async def drop_rows(tx: Transaction, rows: Sequence[tuple[int, int]]) -> None:
    """Delete rows, each given by sequence number and sound. Their patients must be in the patient index by now."""
    await tx.insert_all("unread.drop_row", rows)


async def load_by_sound(tx: Transaction, seqs: Collection[int], sound: int) -> list[ReportedPatientValues]:
    """Return the patients of these messages whose names have this sound."""
    rows = await tx.rows("unread.of_sound", seqs=sorted(seqs), sound=sound, pattern=f'%"{sound}":%')
    return [patient for row in rows for patient in json.loads(row["persons"]).get(str(sound), ())]
