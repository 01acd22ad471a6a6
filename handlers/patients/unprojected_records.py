"""Load, for one request, the records of some patients that still await projection (rule 90).

Records that the projection has not reached are called unread, and can only be found by birth date. A key has one birth
date, but does not reveal it. No index leads from a key to its birth date: every new patient would pay for it, and only
the search for a merged key without fills would use it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime

from handlers.patients.keys import Person, patient_key
from store.contract import Row, Transaction
from store.dispensing.unprojected_patients import ReportedPatientValues
from store.history import fills
from store.patients import identities


@dataclass(slots=True)
class UnprojectedRecords:
    """The unread records of the birth dates that a request has needed so far.

    Call ``read`` before you read the projection's tables. It notes which messages are unread, so that on PostgreSQL no record is
    lost if the projection moves on meanwhile.
    """

    tx: Transaction
    complete_to: datetime | None = None
    """If it is set, records that came after it may be missing."""
    _searched: fills.UnprojectedScope | None = None
    """The unread messages that this request searches."""
    _by_day: dict[str, Sequence[Row]] = field(default_factory=dict)
    """The loaded records, by birth date."""
    _born_on: dict[str, str] = field(default_factory=dict)
    """The birth date of each key that was met."""
    _sought: set[str] = field(default_factory=set)
    """The keys whose birth date was looked for."""

    @property
    def rows(self) -> list[Row]:
        """Return all records that were read."""
        return [row for rows in self._by_day.values() for row in rows]

    def of_day(self, born_on: str) -> Sequence[Row]:
        """Return the records of a birth date that was read."""
        return self._by_day[born_on]

    def note(self, born_on: Mapping[str, str]) -> None:
        """Remember the birth dates of some keys."""
        self._born_on |= born_on

    async def read(self, days: Iterable[str] = ()) -> bool:
        """Read the records of these birth dates. Return whether that added any."""
        searched = await self._load_unread_messages()
        new_days = sorted(set(days) - self._by_day.keys())
        for day in new_days:
            self._by_day[day] = await fills.load_by_birth_date(self.tx, searched, day, from_on=date.min, to_on=date.max)
        return any(self._by_day[day] for day in new_days)

    async def read_noted(self, keys: Iterable[str]) -> bool:
        """Read the records of those keys whose birth date is known. Return whether that added any."""
        return await self.read(self._born_on[key] for key in keys if key in self._born_on)

    async def read_keys(self, keys: Collection[str]) -> bool:
        """Read the records of these keys, or set ``complete_to``. Return whether that added any."""
        if undated := set(keys) - self._born_on.keys() - self._sought:
            self._sought |= undated
            await self._find_birth_dates(undated)
        return await self.read_noted(keys)

    async def of_sound(self, sound: int) -> Sequence[ReportedPatientValues]:
        """Return all patients whose names have this sound, and maybe others."""
        return await fills.load_patients_by_sound(self.tx, await self._load_unread_messages(), sound)

    async def _load_unread_messages(self) -> fills.UnprojectedScope:
        if self._searched is None:
            self._searched = await fills.find_unprojected_scope(self.tx)
            # ``missing`` is the first message that the search leaves out, or None if it covers everything.
            self.complete_to = await fills.received_at(self.tx, self._searched.missing)
        return self._searched

    async def _find_birth_dates(self, keys: Collection[str]) -> None:
        """Look for keys that have no fill in the projection: among the birth dates at hand, then among all unread patients."""
        searched = await self._load_unread_messages()
        if not searched.spans:  # No message is unread.
            return
        for key in keys:
            for day in self._by_day:
                # The patient search index can confirm a key under a given birth date, but cannot be searched by key alone.
                if await identities.is_indexed(self.tx, key, born_on=day):
                    self._born_on[key] = day
        if all(key in self._born_on for key in keys):
            return
        unread_patients = await fills.load_all_patients(self.tx, searched)
        if unread_patients is None:  # They could not all be listed, so the result may be incomplete.
            # ``first`` is the oldest unread message.
            self.complete_to = await fills.received_at(self.tx, searched.first)
        else:
            self.note({patient_key(person): person.born_on for person in map(Person._make, unread_patients)})
