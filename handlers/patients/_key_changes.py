"""Find the corrections that moved a prescription from one patient key to another, from the versions of its records.

For example, a pharmacy reports a fill for Jon Smith, revises it to Jhon Smith, and then to John Smith. That gives two changes:
from Jon to John by way of Jhon, and from Jhon to John.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import product
from typing import NamedTuple

from handlers.patients.keys import Person, patient_key
from handlers.patients.namesakes import ParsedRecord, parse_record
from store.contract import Row
from store.fill_rows import PATIENT_COLUMNS
from store.reviews.corrections import Prescription


class KeyChange(NamedTuple):
    """An earlier version of a record, and a current record of the same prescription under another key."""

    before: ParsedRecord
    after: ParsedRecord
    via: tuple[ParsedRecord, ...] = ()
    """The versions under other keys that came between the two, oldest first."""

    @property
    def prescription(self) -> Prescription:
        return read_prescription(self.after.row)


def read_key(row: Row) -> str:
    return patient_key(Person(*row[PATIENT_COLUMNS]))


def read_prescription(row: Row) -> Prescription:
    return row["dispenser"], row["prescription_number"]


def pair_versions(rows: Sequence[Row]) -> Iterator[KeyChange]:
    """Pair each earlier version of one prescription number with each current record under another key."""
    earlier = sorted((row for row in rows if row["superseded_at"]), key=lambda row: row["version_no"])
    current = [row for row in rows if not row["superseded_at"]]
    for (index, before), after in product(enumerate(earlier), current):
        if _share_date(before, after) and read_key(before) != read_key(after):
            later = [row for row in earlier[index + 1 :] if _is_same_fill(before, row)]
            via = _drop_reversed([before, *later, after])[1:-1]
            yield KeyChange(parse_record(before), parse_record(after), tuple(map(parse_record, via)))


def _share_date(row: Row, other: Row) -> bool:
    """Return whether two records of one number are of one prescription. A pharmacy may use the number again."""
    return any(row[column] == other[column] for column in ("written_on", "filled_on"))


def _is_same_fill(row: Row, other: Row) -> bool:
    return _share_date(row, other) and any(row[column] == other[column] for column in ("fill_number", "filled_on"))


def _drop_reversed(versions: Iterable[Row]) -> list[Row]:
    """Leave out the changes that were taken back. For example, the keys A, B, C, B, D become A, B, D."""
    kept: list[Row] = []
    for row in versions:
        keys = [*map(read_key, kept)]
        if read_key(row) in keys:
            del kept[keys.index(read_key(row)) :]
        kept.append(row)
    return kept
