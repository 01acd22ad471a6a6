"""Collect what the projection has read, and sort it as the tables are sorted.

In a large store, each record changes other pages of the tables. Many sorted records share these pages, so fewer are written.
"""

from __future__ import annotations

import marshal
from collections.abc import Iterator
from dataclasses import dataclass, field
from operator import itemgetter
from typing import TypeVar

from handlers.patients.names import sounds_of
from handlers.patients.normalization import identity_in
from handlers.reviews.projection import record_in
from store.accounts.prescriber_numbers import NumberPair
from store.patients.identities import IdentityRow
from store.reviews.projection_progress import Page
from store.reviews.reviews import Review
from store.reviews.treatments import PatientRecord, RecordKey

T = TypeVar("T")
_SLICE_MIN = 500  # Rows in one transaction. On SQLite, histories wait for it.
_SLICE_MAX = 1250  # This holds the write lock for about 50 ms.
_FORMS_MAX = 2500  # A written form takes less than half the time of a record.
_SLICES = 16  # A large backlog gets larger transactions, because they need less time for each row.


@dataclass(slots=True)
class Backlog:
    """Records and reviews that were read, but not applied yet. Rows are packed, so that they need little memory."""

    upto: int
    """The last message that was read."""
    late: list[int] = field(default_factory=list)
    """Messages that may take effect later."""
    _new: list[tuple[str, bytes | Review]] = field(default_factory=list)
    _written: list[tuple[str, bytes]] = field(default_factory=list)
    _changed: dict[RecordKey, PatientRecord | None] = field(default_factory=dict)
    _number_pairs: set[NumberPair] = field(default_factory=set)

    def __len__(self) -> int:
        return len(self._new) + len(self._changed)

    def add(self, page: Page) -> None:
        """Add the next page."""
        self.upto = page.upto
        self.late += page.late
        self._new += [(one.patient_key, one) for one in page.reviews]
        for row in page.records:
            record, (state, revision, known_as) = record_in(row), row[-3:]
            if revision > 1:
                self._changed[record.key] = record if state == "active" else None
            elif state == "active":
                self._new.append((record.patient_key, marshal.dumps(record[:])))
            if state == "active" and (npi := row["prescriber_npi"]):
                self._number_pairs.add((record.prescriber, npi))
            if state == "active" and known_as != record.patient_key:
                one = identity_in(row, record.patient_key)
                self._written.append((one.born_on, marshal.dumps((*one, sounds_of(one.last_name, one.first_name)))))

    def list_number_pairs(self) -> list[NumberPair]:
        """Return each DEA number and NPI that an active record has together."""
        pairs = {(number, npi.strip()) for number, npi in self._number_pairs}
        return [
            (number, npi) for number, npi in pairs if npi not in ("", number)
        ]  # Without a DEA number, both are the NPI.

    def identities(self) -> Iterator[list[IdentityRow]]:
        """Yield the written forms of patients that may be new, for one transaction at a time."""
        for some in _slices(self._written, _FORMS_MAX):
            yield [marshal.loads(one) for one in some]  # noqa: S302 - packed by ``add``

    def new(self) -> Iterator[tuple[list[PatientRecord], list[Review]]]:
        """Yield the new records and reviews, for one transaction at a time."""
        for some in _slices(self._new, _SLICE_MAX):
            records = [PatientRecord._make(marshal.loads(one)) for one in some if isinstance(one, bytes)]  # noqa: S302 - packed by ``add``
            yield records, [one for one in some if not isinstance(one, bytes)]

    def changed(self) -> Iterator[dict[RecordKey, PatientRecord | None]]:
        """Yield the present state of changed records, for one transaction at a time. A voided record is None."""
        keys = sorted(self._changed)
        for start in range(0, len(keys), _SLICE_MIN):
            yield {key: self._changed[key] for key in keys[start : start + _SLICE_MIN]}


def _slices(items: list[tuple[str, T]], size_max: int) -> Iterator[list[T]]:
    """Yield the values in the order of their keys."""
    items.sort(key=itemgetter(0))
    size = min(max(len(items) // _SLICES, _SLICE_MIN), size_max)
    for start in range(0, len(items), size):
        yield [value for _, value in items[start : start + size]]
