"""Load, for one request, the records of some patients that the projection has not indexed yet (rule 90).

Such unprojected records can be found only by birth date. A patient key has one birth date, but does not reveal it, so the request
remembers the birth date of each key that it meets. No index leads from a key to its birth date: every new patient would pay for
it, and only the search for a merged key without fills would use it.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime
from itertools import product

from handlers.patients.keys import Person, patient_key
from store.contract import Row, Transaction
from store.dispensing.unprojected_patients import ReportedPatientValues
from store.history import fills
from store.patients import identities


@dataclass(slots=True)
class UnprojectedRecords:
    """The unprojected records of the birth dates that a request has needed so far.

    Call ``read`` before you query the projection's tables. Its first call fixes which messages count as unprojected, so that on
    PostgreSQL no record is lost if the projection moves on meanwhile.
    """

    tx: Transaction
    complete_to: datetime | None = None
    """Records that arrived after this time may be missing. It is None if none is missing."""
    _scope: fills.UnprojectedScope | None = None
    _rows_by_birth_date: dict[str, Sequence[Row]] = field(default_factory=dict)
    _birth_date_by_key: dict[str, str] = field(default_factory=dict)
    _looked_up_keys: set[str] = field(default_factory=set)
    """The keys whose birth date was looked up, even in vain."""

    @property
    def rows(self) -> list[Row]:
        """Return all records that were read."""
        return [row for rows in self._rows_by_birth_date.values() for row in rows]

    def get_by_birth_date(self, born_on: str) -> Sequence[Row]:
        """Return the records of a birth date that was read."""
        return self._rows_by_birth_date[born_on]

    def note(self, born_on: Mapping[str, str]) -> None:
        """Remember the birth dates of some patient keys, so that their records can be read by key."""
        self._birth_date_by_key |= born_on

    async def read(self, days: Iterable[str] = ()) -> bool:
        """Read the records of these birth dates. Return whether that added any."""
        scope = await self._load_scope()
        new_days = sorted(set(days) - self._rows_by_birth_date.keys())
        for day in new_days:
            rows = await fills.load_by_birth_date(self.tx, scope, day, from_on=date.min, to_on=date.max)
            self._rows_by_birth_date[day] = rows
        return any(self._rows_by_birth_date[day] for day in new_days)

    async def read_keys_with_known_birth_date(self, keys: Iterable[str]) -> bool:
        """Read the records of those keys that were passed to ``note``. Return whether that added any."""
        return await self.read(self._birth_date_by_key[key] for key in keys if key in self._birth_date_by_key)

    async def read_keys(self, keys: Collection[str]) -> bool:
        """Read the records of these keys, after looking up their birth dates if necessary. Return whether that added any."""
        if undated_keys := set(keys) - self._birth_date_by_key.keys() - self._looked_up_keys:
            self._looked_up_keys |= undated_keys
            await self._look_up_birth_dates(undated_keys)
        return await self.read_keys_with_known_birth_date(keys)

    async def load_patients_by_sound(self, sound: int) -> Sequence[ReportedPatientValues]:
        """Return all unprojected patients whose names have this phonetic number, and maybe others."""
        return await fills.load_patients_by_sound(self.tx, await self._load_scope(), sound)

    async def _load_scope(self) -> fills.UnprojectedScope:
        if self._scope is None:
            self._scope = await fills.find_unprojected_scope(self.tx)
            await self._mark_incomplete(from_seq=self._scope.missing)
        return self._scope

    async def _mark_incomplete(self, *, from_seq: int | None) -> None:
        """Remember that the records of this message and of later ones may be missing. None means that nothing is."""
        self.complete_to = await fills.received_at(self.tx, from_seq)

    async def _look_up_birth_dates(self, keys: Collection[str]) -> None:
        """Find the birth dates of keys that have no projected fill, by the cheaper way first."""
        scope = await self._load_scope()
        if not scope.spans:  # The projection is up to date.
            return
        await self._try_read_birth_dates(keys)
        if any(key not in self._birth_date_by_key for key in keys):
            await self._note_all_patients(scope)

    async def _try_read_birth_dates(self, keys: Iterable[str]) -> None:
        """Ask the search index for each key under each birth date at hand. It cannot be searched by key alone."""
        for key, born_on in product(keys, self._rows_by_birth_date):
            if await identities.is_indexed(self.tx, key, born_on=born_on):
                self._birth_date_by_key[key] = born_on

    async def _note_all_patients(self, scope: fills.UnprojectedScope) -> None:
        patients = await fills.load_all_patients(self.tx, scope)
        if patients is None:  # They could not all be listed.
            await self._mark_incomplete(from_seq=scope.first)
        else:
            self.note({patient_key(person): person.born_on for person in map(Person._make, patients)})
