"""Read the patients whom one search must compare, each only once."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from handlers.patients.keys import Person
from handlers.patients.model import Counts
from handlers.patients.names import sounds_of
from handlers.patients.namesakes import Entry, differing
from handlers.patients.normalization import identity_in, identity_of
from handlers.patients.persons import Known, known_with
from handlers.patients.phonetic_index import sound_number
from handlers.patients.unprojected_records import Unread
from store.contract import Transaction
from store.patients import identities
from store.patients.identities import Identity

LISTED_MAX: Final = 10
_KEYS_MAX: Final = 2 * LISTED_MAX
"""The records of so many keys are read at once, the most similar first."""


@dataclass(slots=True)
class Candidates:
    """What one search has read so far. ``known`` has the patients whose records were read, by id."""

    tx: Transaction
    known: dict[str, Known]
    unread: Unread
    counts: Counts = field(default_factory=Counts)
    _keys: set[str] = field(default_factory=set)
    _forms: dict[tuple[str, bool], set[Identity]] = field(default_factory=dict)
    _alike: dict[str, set[Identity]] = field(default_factory=dict)
    """The written forms in the newest records, by the sound of their names."""

    async def around(
        self, last_name: str, first_name: str, born_on: str, zip_code: str = "", *, animals: bool = False
    ) -> set[Identity]:
        """Return the written forms with this birth date or this sound, also those in the newest records."""
        await self.unread.read([born_on])  # first, because the projection may move on
        alike = await self.unread_alike(last_name, first_name)
        found = await identities.candidates(
            self.tx, born_on=born_on, sounds=sounds_of(last_name, first_name), zip_code=zip_code, is_animal=animals
        )
        new = [*map(identity_in, self.unread.of_day(born_on))]
        new += [one for one in alike if identities.is_near(one, born_on=born_on, zip_code=zip_code)]
        forms = self._forms[born_on, animals] = {*found, *(one for one in new if one.is_animal == animals)}
        self.unread.note({one.patient_key: one.born_on for one in forms})
        return forms

    async def unread_alike(self, last_name: str, first_name: str) -> set[Identity]:
        """Return the written forms in the newest records whose names sound like these."""
        sounds = sounds_of(last_name, first_name)
        if sounds not in self._alike:
            written = await self.unread.of_sound(sound_number(last_name, first_name))
            self._alike[sounds] = {identity_of(Person._make(one)) for one in written if sounds_of(*one[:2]) == sounds}
        return self._alike[sounds]

    async def read(self, keys: Iterable[str]) -> None:
        """Read the records under the first of these keys that are new."""
        if new := [key for key in dict.fromkeys(keys) if key not in self._keys][:_KEYS_MAX]:
            self._keys.update(new)
            self.known |= {one.patient_id: one for one in await known_with(self.unread, new)}

    async def near(self, forms: Iterable[Identity], *, animals: bool) -> set[Identity]:
        """Return the candidates of these written forms whose records are not read yet."""
        near = set()
        for one in forms:
            if (one.born_on, animals) not in self._forms:
                await self.around(one.last_name, one.first_name, one.born_on, one.zip, animals=animals)
            near |= self._forms[one.born_on, animals]
        return {one for one in near if one.patient_key not in self._keys}


def best_first(scored: Iterable[tuple[bool, float, Identity]]) -> list[tuple[bool, float, Identity]]:
    """Order written forms: the exact ones first, then by their score."""
    return sorted(scored, reverse=True)


def identities_in(entries: Iterable[Entry]) -> set[Identity]:
    """Return the written forms of some records, as the index has them."""
    return {identity_in(one.row, one.key) for one in differing(entries)}
