"""Find the patients whom a user may mean, and those who may be the same (rules 82–87).

A search creates nobody and merges nobody.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime
from typing import Final

from handlers.patients.birth_dates import differ_in_birth_date, has_same_name, keys_to_compare
from handlers.patients.by_sound import sound_number
from handlers.patients.clues import clues_of
from handlers.patients.keys import KEY_DIGITS, Person, part_of, short_zip
from handlers.patients.matching import (
    POINTS_MIN,
    Names,
    Wanted,
    is_exact,
    is_similar_name,
    may_be_related,
    points,
    street_of,
)
from handlers.patients.names import generation_of, repaired, sounds_of
from handlers.patients.namesakes import (
    Entry,
    animal_in,
    differing,
    entries_in,
    evidence_of_namesakes,
    is_other_middle_name,
    middle_words,
)
from handlers.patients.persons import Known, entries_of, known_with
from handlers.patients.unread_records import Unread
from handlers.patients.written_forms import identity_in, identity_of
from messages.history import Animal, Criteria
from messages.history_report import ListedPerson
from store.contract import Row, Transaction
from store.patients import clues, identities, patients, proposals
from store.patients.identities import Identity

LISTED_MAX: Final = 10
_KEYS_MAX: Final = 2 * LISTED_MAX
"""The records of so many keys are read at once, the most similar first."""


@dataclass(frozen=True, slots=True)
class Match:
    """A patient who may be meant, with the written form that fits best, and the town of the newest fill."""

    patient_id: str
    identity: Identity
    points: float
    is_exact: bool
    town: str = ""
    middle_name: str = ""
    animal_name: str | None = None

    def shown(self, no: int) -> ListedPerson:
        """Return what the user sees of this patient."""
        one = self.identity
        return ListedPerson(
            no=no,
            last_name=one.last_name,
            first_name=one.first_name,
            date_of_birth=date.fromisoformat(one.born_on),
            gender=one.gender,
            town=self.town,
            is_exact=self.is_exact,
            middle_name=self.middle_name,
            animal_name=self.animal_name,
        )


@dataclass(slots=True)
class Search:
    """One search. It reads the candidates of a birth date and the records of a key only once."""

    tx: Transaction
    known: dict[str, Known] = field(default_factory=dict)
    """The patients whose records were read, by id."""
    _keys: set[str] = field(default_factory=set)
    _unread: Unread = field(init=False)
    _forms: dict[tuple[str, bool], set[Identity]] = field(default_factory=dict)
    _alike: dict[str, set[Identity]] = field(default_factory=dict)
    """The written forms in the newest records, by the sound of their names."""

    def __post_init__(self) -> None:
        """Begin without any unread record."""
        self._unread = Unread(self.tx)

    @property
    def complete_to(self) -> datetime | None:
        """Return None if all records were covered so far. Otherwise, those that came after this moment may be missing."""
        return self._unread.complete_to

    @property
    def is_complete(self) -> bool:
        """Return whether all records were covered so far. If not, the patient may be missing from what was found."""
        return self.complete_to is None

    async def under_names(self, names: Sequence[Criteria], animal: Animal | None) -> list[Match]:
        """Return the persons or animals that fit any of these names, each with its best match."""
        found: list[Match] = []
        for criteria in names:
            found += await (self.persons(criteria) if animal is None else self.animals(criteria, animal))
        best: dict[str, Match] = {}
        for one in _in_order(found):
            best.setdefault(one.patient_id, one)
        return [*best.values()]

    async def persons(self, criteria: Criteria) -> list[Match]:
        """Return the persons who fit, the exact ones first, then the most similar."""
        wanted = _wanted(criteria)
        forms = await self._candidates(criteria.last_name, criteria.first_name, wanted.born_on, wanted.zip)
        scored = [(is_exact(wanted, one), points(wanted, one), one) for one in forms]
        await self._read(one.patient_key for exact, score, one in _best(scored) if exact or score >= POINTS_MIN)
        middle, found = middle_words(criteria.middle_name or ""), []
        for one in self.known.values():
            written = _forms_of(one.entries)
            exact, score, form = max((is_exact(wanted, form), points(wanted, form), form) for form in written)
            if not one.is_animal and (exact or score >= POINTS_MIN):
                had_zip = not wanted.zip or any(wanted.zip == form.zip for form in written)
                found.append(_match(one, form, score, is_exact=exact and had_zip and _may_have(middle, one)))
        found += await self._merged_with([(score, one) for exact, score, one in scored if exact], found)
        return _in_order(found)

    async def _merged_with(self, forms: Sequence[tuple[float, Identity]], found: Sequence[Match]) -> list[Match]:
        """Return the patients who were merged with these written forms, if those have no fills of their own anymore."""
        with_fills = {entry.key for one in self.known.values() for entry in one.entries}
        scores = {(one.patient_key, one.zip): score for score, one in forms if one.patient_key not in with_fills}
        by_id = {whose: scores[form] for form, whose in (await persons_of(self.tx, scores)).items()}
        return [
            _match(one, identity_in(one.entries[-1].row), by_id[one.decided_id], is_exact=False)
            for one in self.known.values()
            if one.decided_id in by_id and not one.is_animal and all(one.patient_id != it.patient_id for it in found)
        ]

    async def animals(self, owner: Criteria, animal: Animal) -> list[Match]:
        """Return the animals that fit. A record has the first name and the birth date of the owner or of the animal.

        The sex and the ZIP code exclude none.
        """
        days = {day.isoformat() for day in (owner.date_of_birth, animal.date_of_birth) if day}
        asked = [(name, day) for name in filter(None, (owner.first_name, animal.name)) for day in sorted(days)]
        wanted = [Wanted(Names.written(owner.last_name, name), day) for name, day in asked]
        forms = {one for name, day in asked for one in await self._candidates(owner.last_name, name, day, animals=True)}
        scored = [(False, max(points(one, form) for one in wanted), form) for form in forms]
        await self._read(one.patient_key for _, score, one in _best(scored) if score >= POINTS_MIN)
        found = []
        for one in (one for one in self.known.values() if one.is_animal):
            name = one.entries[0].traits.animal
            exact, score, form = max(
                (is_exact(each, written), points(each, written), form)
                for form in _forms_of(one.entries)
                for written in (form, form._replace(first_name=name or form.first_name))
                for each in wanted
            )
            is_named = not animal.name or middle_words(animal.name) == middle_words(name or form.first_name)
            if exact or score >= POINTS_MIN:
                found.append(_match(one, form, score, is_exact=exact and is_named))
        return _in_order(found)

    async def beside(self, people: Collection[str], born_on: Iterable[str] = ()) -> list[Match]:
        """Return who may be one of these patients under another id, judged by their own records (rule 85)."""
        await self._unread.read(born_on)
        await self._read(one[:KEY_DIGITS] for one in people)
        own = entries_of(people, [*self.known.values()])
        forms, records, marks = _forms_of(own), {one.record for one in own}, _marks(own)
        are_animals = any(one.traits.animal is not None for one in own)
        decided = {one.decided_id for one in self.known.values() if one.entries[0].record in records}
        proposed = await proposals.proposed_with(self.tx, decided)
        await self._read(one[:KEY_DIGITS] for one in proposed)
        await self._read_related(forms, marks, animals=are_animals)
        if not are_animals:
            await self._read_other_birth_dates(own)
        wanted = [Wanted(Names.written(one.last_name, one.first_name), one.born_on, "", one.zip) for one in forms]
        keys, found = {one.key for one in own}, []
        for one in self.known.values():
            if one.is_animal != are_animals or one.entries[0].record in records or not wanted:
                continue
            score, form = max((points(each, form), form) for form in _forms_of(one.entries) for each in wanted)
            if one.is_animal:
                is_linked = score >= POINTS_MIN and any(_may_be_one_animal(one.entries[0], other) for other in own)
            else:
                is_linked = one.decided_id in proposed or form.patient_key in keys or bool(marks & _marks(one.entries))
                is_linked = is_linked or differ_in_birth_date(own, one.entries)
            if is_linked or (score >= POINTS_MIN and not one.is_animal):
                found.append((is_linked, score, _match(one, form, score, is_exact=False)))
        return [match for *_, match in sorted(found, key=lambda one: one[:2], reverse=True)]

    def all_records_of(self, people: Sequence[str]) -> Sequence[Row] | None:
        """Return all records of these patients, if this search has read them. A report need not read them again."""
        if not self.is_complete or any(one not in self.known for one in people):
            return None
        return [*{one.record: one.row for one in entries_of(people, [*self.known.values()])}.values()]

    def is_one_person(self, found: Sequence[Match]) -> bool:
        """Tell whether two exact matches differ only in that the records of one lack the sex.

        They also have a ZIP code in common, and a street, a phone number or an identity number.
        """
        if len(found) != 2 or sum(one.identity.gender in ("F", "M") for one in found) != 1:
            return False
        one, other = (self.known[match.patient_id] for match in found)
        return (
            all(len(each.patient_id) == KEY_DIGITS and not each.is_animal for each in (one, other))
            and not evidence_of_namesakes([*one.entries, *other.entries])
            and bool({entry.zip for entry in one.entries} & {entry.zip for entry in other.entries})
            and bool(_marks(one.entries) & _marks(other.entries))
        )

    async def _candidates(
        self, last_name: str, first_name: str, born_on: str, zip_code: str = "", *, animals: bool = False
    ) -> set[Identity]:
        """Return the written forms with this birth date or this sound, also those in the newest records."""
        await self._unread.read([born_on])  # first, because the projection may move on
        alike = await self._unread_alike(last_name, first_name)
        found = await identities.candidates(
            self.tx, born_on=born_on, sounds=sounds_of(last_name, first_name), zip_code=zip_code, is_animal=animals
        )
        new = [*map(identity_in, self._unread.of_day(born_on))]
        new += [one for one in alike if identities.is_near(one, born_on=born_on, zip_code=zip_code)]
        forms = self._forms[born_on, animals] = {*found, *(one for one in new if one.is_animal == animals)}
        self._unread.note({one.patient_key: one.born_on for one in forms})
        return forms

    async def _unread_alike(self, last_name: str, first_name: str) -> set[Identity]:
        """Return the written forms in the newest records whose names sound like these."""
        sounds = sounds_of(last_name, first_name)
        if sounds not in self._alike:
            written = await self._unread.of_sound(sound_number(last_name, first_name))
            self._alike[sounds] = {identity_of(Person._make(one)) for one in written if sounds_of(*one[:2]) == sounds}
        return self._alike[sounds]

    async def _read(self, keys: Iterable[str]) -> None:
        if new := [key for key in dict.fromkeys(keys) if key not in self._keys][:_KEYS_MAX]:
            self._keys.update(new)
            self.known |= {one.patient_id: one for one in await known_with(self._unread, new)}

    async def _read_other_birth_dates(self, own: Sequence[Entry]) -> None:
        """Add those who differ only in the birth date. Others of that name are dropped again: a parent would be named too."""
        unread: set[Identity] = set()
        for form in _forms_of(own):
            unread.update(
                one for one in await self._unread_alike(form.last_name, form.first_name) if has_same_name(one, form)
            )
        self._unread.note({one.patient_key: one.born_on for one in unread})
        keys = [key for key in await keys_to_compare(self.tx, own, unread) if key not in self._keys][:_KEYS_MAX]
        read = await known_with(self._unread, keys)
        self.known = {one.patient_id: one for one in read if differ_in_birth_date(own, one.entries)} | self.known

    async def _read_related(self, forms: Collection[Identity], marks: set[str], *, animals: bool) -> None:
        """Read the records of those with the same birth date who have a clue, a name or the ZIP code in common."""
        scored = []
        for one in forms:
            if (one.born_on, animals) not in self._forms:
                await self._candidates(one.last_name, one.first_name, one.born_on, one.zip, animals=animals)
            wanted = Wanted(Names.written(one.last_name, one.first_name), one.born_on, "", one.zip)
            others = (other for other in self._forms[one.born_on, animals] if other.patient_key not in self._keys)
            scored += [(False, points(wanted, other), other) for other in others if may_be_related(wanted, other)]
        own_clues = {mark for mark in marks if " " not in mark}
        holders = [one.holder for one in await clues.holders(self.tx, own_clues)] if own_clues else []
        new = differing(entries_in(self._unread.rows)) if own_clues else ()
        holders += [one.key for one in new if own_clues & clues_of(one)]
        await self._read([*holders, *(one.patient_key for *_, one in _best(scored))])


def _wanted(criteria: Criteria) -> Wanted:
    names = Names.written(criteria.last_name, criteria.first_name)
    return Wanted(names, criteria.date_of_birth.isoformat(), criteria.gender or "", short_zip(criteria.zip or ""))


def _best(scored: Iterable[tuple[bool, float, Identity]]) -> list[tuple[bool, float, Identity]]:
    return sorted(scored, reverse=True)


def _in_order(found: Iterable[Match]) -> list[Match]:
    return sorted(found, key=lambda one: (not one.is_exact, -one.points, one.middle_name, one.animal_name or ""))


def _forms_of(entries: Iterable[Entry]) -> set[Identity]:
    return {identity_in(one.row, one.key) for one in differing(entries)}


def _may_have(middle: Sequence[str], one: Known) -> bool:
    """Tell whether the records are surely those of one person, and this may be that person's middle name."""
    written = {entry.traits.middle for entry in one.entries} - {()}
    full = {words for words in written if any(len(word) > 1 for word in words)} or written
    return not one.is_unclear and (not full or not all(is_other_middle_name(middle, words) for words in full))


def _marks(entries: Iterable[Entry]) -> set[str]:
    """Return what two records of one person may have in common besides the names: clues, and the street with the birth date."""
    marks = set()
    for one in differing(entries):
        marks |= clues_of(one)
        if street := street_of(one.original("PAT12")):
            marks.add(f"{one.row['patient_born_on']} {one.zip[:3]} {street}")
    return marks


def _may_be_one_animal(one: Entry, other: Entry) -> bool:
    """Tell whether two animals of similar owners have a similar name, or one has none."""
    names = one.traits.animal or "", other.traits.animal or ""
    return not all(names) or is_similar_name(*names)


def _match(one: Known, form: Identity, score: float, *, is_exact: bool) -> Match:
    newest = one.entries[-1]
    middle = max(differing(reversed(one.entries)), key=lambda entry: len("".join(entry.traits.middle)))
    if newest.traits.generation and not generation_of(form.last_name):  # it may be all that differs in a list
        form = form._replace(last_name=f"{form.last_name} {newest.original('PAT11').upper()}".strip())
    return Match(
        one.patient_id,
        form,
        score,
        is_exact,
        repaired(newest.original("PAT14")),
        repaired(middle.original("PAT09")).upper() if middle.traits.middle else "",
        animal_in(newest.row["species"], newest.original),
    )


async def persons_of(tx: Transaction, forms: Iterable[tuple[str, str]]) -> Mapping[tuple[str, str], str]:
    """Return the present patient id of each patient key and ZIP code."""
    ids = {(key, zip_code): key for key, zip_code in forms}
    shared = await patients.merged_or_told_apart(tx, {key for key, _ in ids}) if ids else set()
    apart = await patients.told_apart(tx, shared) if shared else {}
    for key, zip_code in ids:
        if key in shared:
            one = key + part_of(key, zip_code) if apart.get(key) else key
            ids[key, zip_code] = await patients.patient_of(tx, one)
    return ids
