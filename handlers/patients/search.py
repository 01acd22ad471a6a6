"""Find the patients whom a user may mean (rules 82–87). A search creates nobody and merges nobody."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Final

from handlers.patients.candidates import Candidates, best_first, identities_in
from handlers.patients.hints import Hints
from handlers.patients.keys import KEY_DIGITS, part_of, short_zip
from handlers.patients.matches import Match, match_of
from handlers.patients.matching import POINTS_MIN, Names, Wanted, animal_points, is_exact
from handlers.patients.model import LISTED_BITS, Form, compare, is_other_middle_name
from handlers.patients.name_variants import form_of_identity, form_of_names
from handlers.patients.names import generation_of
from handlers.patients.namesakes import Entry, differing, middle_words
from handlers.patients.normalization import identity_in
from handlers.patients.persons import Known, entries_of
from handlers.patients.unprojected_records import Unread
from handlers.patients.value_frequencies import read_counts
from messages.history import Animal, Criteria
from store.contract import Row, Transaction
from store.patients import patients
from store.patients.identities import Identity

_MIDDLE_NAME_BITS: Final = 5
"""So much can a typed middle name add, which the index does not have."""


@dataclass(slots=True)
class Search:
    """One search. It reads the candidates of a birth date and the records of a key only once."""

    tx: Transaction
    known: dict[str, Known] = field(default_factory=dict)
    """The patients whose records were read, by id."""
    _candidates: Candidates = field(init=False)

    def __post_init__(self) -> None:
        """Begin without any unread record."""
        self._candidates = Candidates(self.tx, self.known, Unread(self.tx))

    @property
    def complete_to(self) -> datetime | None:
        """Return None if all records were covered so far. Otherwise, those that came after this moment may be missing."""
        return self._candidates.unread.complete_to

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
        wanted, middle = _wanted(criteria), middle_words(criteria.middle_name or "")
        typed = form_of_names(criteria.last_name, criteria.first_name, wanted.born_on, wanted.gender, wanted.zip)
        typed = typed._replace(middle=middle, generation=generation_of(criteria.last_name))
        forms = await self._candidates.around(criteria.last_name, criteria.first_name, wanted.born_on, wanted.zip)
        if not all(is_exact(wanted, one) for one in forms):
            await read_counts(self.tx, [typed], self._candidates.counts)
        verdicts = ((compare(typed, form_of_identity(one), self._candidates.counts), one) for one in forms)
        scored = [
            (found.levels[0] != "other" and is_exact(wanted, one), found.stranger, one) for found, one in verdicts
        ]
        bits_min = LISTED_BITS - (_MIDDLE_NAME_BITS if middle else 0)
        await self._candidates.read(
            one.patient_key for exact, score, one in best_first(scored) if exact or score >= bits_min
        )
        people = [(one, _as_searched(one.entries)) for one in self.known.values() if not one.is_animal]
        spelled = (
            form for _, written in people for form in written if (form.last, form.first) != (typed.last, typed.first)
        )
        await read_counts(self.tx, spelled, self._candidates.counts)
        found = []
        for one, written in people:
            verdict = max(
                (compare(typed, form, self._candidates.counts) for form in written),
                key=lambda verdict: (is_exact(wanted, written[verdict.forms[1]]), verdict.stranger, verdict.forms),
            )
            identity = written[verdict.forms[1]]
            if (exact := is_exact(wanted, identity)) or verdict.stranger >= LISTED_BITS:
                had_zip = not wanted.zip or any(wanted.zip == form.zip for form in written)
                match = match_of(one, identity, verdict.stranger, is_exact=exact and had_zip and _may_have(middle, one))
                found.append(replace(match, verdict=verdict))
        found += await self._merged_with([(score, one) for exact, score, one in scored if exact], found)
        return _in_order(found)

    async def _merged_with(self, forms: Sequence[tuple[float, Identity]], found: Sequence[Match]) -> list[Match]:
        """Return the patients who were merged with these written forms, if those have no fills of their own anymore."""
        with_fills = {entry.key for one in self.known.values() for entry in one.entries}
        scores = {(one.patient_key, one.zip): score for score, one in forms if one.patient_key not in with_fills}
        by_id = {whose: scores[form] for form, whose in (await persons_of(self.tx, scores)).items()}
        return [
            match_of(one, identity_in(one.entries[-1].row), by_id[one.decided_id], is_exact=False)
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
        forms = {
            one
            for name, day in asked
            for one in await self._candidates.around(owner.last_name, name, day, animals=True)
        }
        scored = [(False, max(animal_points(one, form) for one in wanted), form) for form in forms]
        await self._candidates.read(one.patient_key for _, score, one in best_first(scored) if score >= POINTS_MIN)
        found = []
        for one in (one for one in self.known.values() if one.is_animal):
            name = one.entries[0].traits.animal
            exact, score, form = max(
                (is_exact(each, written), animal_points(each, written), form)
                for form in identities_in(one.entries)
                for written in (form, form._replace(first_name=name or form.first_name))
                for each in wanted
            )
            is_named = not animal.name or middle_words(animal.name) == middle_words(name or form.first_name)
            if exact or score >= POINTS_MIN:
                found.append(match_of(one, form, score, is_exact=exact and is_named))
        return _in_order(found)

    async def beside(self, people: Collection[str], born_on: Iterable[str] = ()) -> list[Match]:
        """Return who may be one of these patients under another id (``Hints.beside``)."""
        return await Hints(self._candidates).beside(people, born_on)

    async def with_differences(self, listed: Sequence[Match]) -> list[Match]:
        """Return a list whose persons are compared with each other (``Hints.with_differences``)."""
        return await Hints(self._candidates).with_differences(listed)

    def all_records_of(self, people: Sequence[str]) -> Sequence[Row] | None:
        """Return all records of these patients, if this search has read them. A report need not read them again."""
        if not self.is_complete or any(one not in self.known for one in people):
            return None
        return [*{one.record: one.row for one in entries_of(people, [*self.known.values()])}.values()]

    def differ_only_in_sex(self, found: Sequence[Match]) -> bool:
        """Tell whether two exact matches are the same by the model, and have two keys only because one lacks the sex.

        They also have a ZIP code in common, and a street, a phone number or an identity number.
        """
        if len(found) != 2 or sum(one.identity.gender in ("F", "M") for one in found) != 1:
            return False
        one, other = (self.known[match.patient_id] for match in found)
        if any(len(each.patient_id) != KEY_DIGITS or each.is_animal for each in (one, other)):
            return False
        verdicts = [compare(form, its, self._candidates.counts) for form in one.forms for its in other.forms]
        same = [verdict for verdict in verdicts if verdict.likeness == "same"]
        agreeing = {fact for verdict in same for fact in verdict.agrees}
        return (
            all(verdict in same for verdict in verdicts if verdict.is_contradicted)
            and "ZIP code" in agreeing
            and not agreeing.isdisjoint({"street", "phone", "identity number"})
        )

    is_one_person = differ_only_in_sex
    """The released name."""


def _wanted(criteria: Criteria) -> Wanted:
    names = Names.written(criteria.last_name, criteria.first_name)
    return Wanted(names, criteria.date_of_birth.isoformat(), criteria.gender or "", short_zip(criteria.zip or ""))


def _in_order(found: Iterable[Match]) -> list[Match]:
    return sorted(found, key=lambda one: (not one.is_exact, -one.points, one.middle_name, one.animal_name or ""))


def _as_searched(entries: Iterable[Entry]) -> Mapping[Form, Identity]:
    """Return the forms of some records without what a user cannot type, each with its entry in the index."""
    written = {(entry.row[6:11], entry.traits): entry for entry in differing(entries)}
    return {entry.form._replace(street="", phone=""): identity_in(entry.row, entry.key) for entry in written.values()}


def _may_have(middle: Sequence[str], one: Known) -> bool:
    """Tell whether the records are surely those of one person, and this may be that person's middle name."""
    written = {entry.traits.middle for entry in one.entries} - {()}
    full = {words for words in written if any(len(word) > 1 for word in words)} or written
    return not one.is_unclear and (not full or not all(is_other_middle_name(middle, words) for words in full))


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
