"""Find the patients whom a user may mean, and those who may be the same (rules 82–87).

A search creates nobody and merges nobody.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import date, datetime
from typing import Final

from handlers.patients.birth_dates import has_same_name, keys_to_compare
from handlers.patients.by_sound import sound_number
from handlers.patients.clues import clues_of
from handlers.patients.forms import form_of_identity, form_of_names
from handlers.patients.keys import KEY_DIGITS, Person, part_of, short_zip
from handlers.patients.matching import (
    POINTS_MIN,
    Names,
    Wanted,
    animal_points,
    is_exact,
    is_similar_name,
)
from handlers.patients.model import (
    LISTED_BITS,
    Counts,
    Form,
    Likeness,
    Verdict,
    best_of,
    compare,
    is_other_middle_name,
    may_reach,
)
from handlers.patients.names import generation_of, repaired, sounds_of
from handlers.patients.namesakes import (
    Entry,
    animal_in,
    differing,
    entries_in,
    forms_in,
    middle_words,
)
from handlers.patients.persons import Known, entries_of, known_with
from handlers.patients.rarity import read_counts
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
_MIDDLE_NAME_BITS: Final = 5
"""So much can a typed middle name add, which the index does not have."""


@dataclass(frozen=True, slots=True)
class Match:
    """A patient who may be meant, with the written form that fits best, and the town of the newest fill.

    ``points`` are bits for a person. ``verdict`` says what agrees and what differs.
    """

    patient_id: str
    identity: Identity
    points: float
    is_exact: bool
    town: str = ""
    middle_name: str = ""
    animal_name: str | None = None
    likeness: Likeness | None = None
    verdict: Verdict | None = None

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
            likeness=self.likeness,
            agrees=None if self.verdict is None else self.verdict.agrees,
            differs=None if self.verdict is None else self.verdict.differs,
        )


@dataclass(slots=True)
class Search:
    """One search. It reads the candidates of a birth date and the records of a key only once."""

    tx: Transaction
    known: dict[str, Known] = field(default_factory=dict)
    """The patients whose records were read, by id."""
    _keys: set[str] = field(default_factory=set)
    _unread: Unread = field(init=False)
    _counts: Counts = field(default_factory=Counts)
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
        wanted, middle = _wanted(criteria), middle_words(criteria.middle_name or "")
        typed = form_of_names(criteria.last_name, criteria.first_name, wanted.born_on, wanted.gender, wanted.zip)
        typed = typed._replace(middle=middle, generation=generation_of(criteria.last_name))
        forms = await self._candidates(criteria.last_name, criteria.first_name, wanted.born_on, wanted.zip)
        if not all(is_exact(wanted, one) for one in forms):
            await read_counts(self.tx, [typed], self._counts)
        verdicts = ((compare(typed, form_of_identity(one), self._counts), one) for one in forms)
        scored = [
            (found.levels[0] != "other" and is_exact(wanted, one), found.stranger, one) for found, one in verdicts
        ]
        bits_min = LISTED_BITS - (_MIDDLE_NAME_BITS if middle else 0)
        await self._read(one.patient_key for exact, score, one in _best(scored) if exact or score >= bits_min)
        people = [(one, _as_searched(one.entries)) for one in self.known.values() if not one.is_animal]
        spelled = (
            form for _, written in people for form in written if (form.last, form.first) != (typed.last, typed.first)
        )
        await read_counts(self.tx, spelled, self._counts)
        found = []
        for one, written in people:
            verdict = max(
                (compare(typed, form, self._counts) for form in written),
                key=lambda verdict: (is_exact(wanted, written[verdict.forms[1]]), verdict.stranger, verdict.forms),
            )
            identity = written[verdict.forms[1]]
            if (exact := is_exact(wanted, identity)) or verdict.stranger >= LISTED_BITS:
                had_zip = not wanted.zip or any(wanted.zip == form.zip for form in written)
                match = _match(one, identity, verdict.stranger, is_exact=exact and had_zip and _may_have(middle, one))
                found.append(replace(match, verdict=verdict))
        found += await self._merged_with([(score, one) for exact, score, one in scored if exact], found)
        return _in_order(found)

    async def with_differences(self, listed: Sequence[Match]) -> list[Match]:
        """Return a list in which each person is compared with the most alike other one. The rest keep the comparison as typed.

        Two namesakes fit the typed facts equally well. What helps the user is how they differ from each other.
        """
        people = (self.known[match.patient_id] for match in listed)
        forms = {person.patient_id: person.forms for person in people if not person.is_animal}
        if len(forms) < 2:
            return [*listed]
        await read_counts(self.tx, (form for some in forms.values() for form in some), self._counts)
        compared = []
        for match in listed:
            own = forms.get(match.patient_id)
            others = {patient_id: some for patient_id, some in forms.items() if own and some is not own}
            verdicts = {patient_id: best_of(own or (), some, self._counts) for patient_id, some in others.items()}
            nearest = max(verdicts, key=lambda patient_id: verdicts[patient_id].rank, default=None)
            if nearest is None or verdicts[nearest].likeness == "none":
                compared.append(match)
            else:
                likeness = await self._likeness(verdicts[nearest], self.known[match.patient_id], [self.known[nearest]])
                compared.append(replace(match, likeness=likeness, verdict=verdicts[nearest]))
        return compared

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
        scored = [(False, max(animal_points(one, form) for one in wanted), form) for form in forms]
        await self._read(one.patient_key for _, score, one in _best(scored) if score >= POINTS_MIN)
        found = []
        for one in (one for one in self.known.values() if one.is_animal):
            name = one.entries[0].traits.animal
            exact, score, form = max(
                (is_exact(each, written), animal_points(each, written), form)
                for form in _forms_of(one.entries)
                for written in (form, form._replace(first_name=name or form.first_name))
                for each in wanted
            )
            is_named = not animal.name or middle_words(animal.name) == middle_words(name or form.first_name)
            if exact or score >= POINTS_MIN:
                found.append(_match(one, form, score, is_exact=exact and is_named))
        return _in_order(found)

    async def beside(self, people: Collection[str], born_on: Iterable[str] = ()) -> list[Match]:
        """Return who may be one of these patients under another id, judged by their own records (rule 85). Weak ones are last."""
        await self._unread.read(born_on)
        await self._read(one[:KEY_DIGITS] for one in people)
        own = entries_of(people, [*self.known.values()])
        if not own:
            return []
        records = {one.record for one in own}
        selves = [one for one in self.known.values() if any(entry.record in records for entry in one.entries)]
        proposed = await proposals.proposed_with(self.tx, {one.decided_id for one in selves})
        await self._read(one[:KEY_DIGITS] for one in proposed)
        if any(one.traits.animal is not None for one in own):
            return await self._animals_beside(own)
        forms = forms_in(own)
        await self._read_related(own, forms)
        await self._read_other_birth_dates(own)
        others = [
            (one, unreleased)
            for one in self.known.values()
            if not one.is_animal and (unreleased := [entry for entry in one.entries if entry.record not in records])
        ]
        if others:
            await read_counts(self.tx, forms_in([*own, *(entry for _, some in others for entry in some)]), self._counts)
        found = []
        for one, entries in others:
            written = {entry.form: entry for entry in differing(entries)}
            verdict = best_of(forms, written, self._counts)
            if verdict.likeness != "none" or one.decided_id in proposed:
                entry = written[verdict.forms[1]]
                match = _match(one, identity_in(entry.row, entry.key), verdict.bits, is_exact=False)
                found.append(replace(match, likeness=await self._likeness(verdict, one, selves), verdict=verdict))
        return sorted(found, key=lambda match: (match.likeness == "weak", -match.points, match.patient_id))

    async def _likeness(self, verdict: Verdict, person: Known, others: Iterable[Known]) -> Likeness:
        """Return how a person is named beside some others. What people have decided or seen beats the model."""
        likeness: Likeness = "weak"
        for other in others:
            if person.decided_id == other.decided_id:
                stored: Sequence[proposals.Proposal] = ()
            elif person.decided_id[:KEY_DIGITS] == other.decided_id[:KEY_DIGITS]:  # told apart
                has_moved = verdict.has_second_fact and "ZIP code" in verdict.differs
                if not (person.is_unclear or other.is_unclear or has_moved):
                    continue
                stored = ()
            else:
                stored = await proposals.about(self.tx, person.decided_id, other.decided_id)
            if stored and all(proposal.state == "declined" for proposal in stored):
                continue
            if verdict.is_probable:
                return verdict.likeness
            if any(proposal.state == "open" and proposal.is_witnessed for proposal in stored):
                likeness = "probable"
        return likeness

    async def _animals_beside(self, own: Sequence[Entry]) -> list[Match]:
        """Return the animals of a similar name whose owners are similar."""
        forms, records = _forms_of(own), {one.record for one in own}
        wanted = [Wanted(Names.written(one.last_name, one.first_name), one.born_on, "", one.zip) for one in forms]
        near = await self._near(forms, animals=True)
        scored = [(False, max(animal_points(each, form) for each in wanted), form) for form in near]
        await self._read(one.patient_key for _, score, one in _best(scored) if score >= POINTS_MIN)
        found = []
        for one in self.known.values():
            if one.is_animal and one.entries[0].record not in records:
                score, form = max(
                    (animal_points(each, form), form) for form in _forms_of(one.entries) for each in wanted
                )
                if score >= POINTS_MIN and any(_may_be_one_animal(one.entries[0], other) for other in own):
                    found.append(_match(one, form, score, is_exact=False))
        return sorted(found, key=lambda match: -match.points)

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
        verdicts = [compare(form, its, self._counts) for form in one.forms for its in other.forms]
        same = [verdict for verdict in verdicts if verdict.likeness == "same"]
        agreeing = {fact for verdict in same for fact in verdict.agrees}
        return (
            all(verdict in same for verdict in verdicts if verdict.is_contradicted)
            and "ZIP code" in agreeing
            and not agreeing.isdisjoint({"street", "phone", "identity number"})
        )

    is_one_person = differ_only_in_sex
    """The released name."""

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
        """Read the records of those who have the names, and another birth date."""
        unread: set[Identity] = set()
        for form in _forms_of(own):
            unread.update(
                one for one in await self._unread_alike(form.last_name, form.first_name) if has_same_name(one, form)
            )
        self._unread.note({one.patient_key: one.born_on for one in unread})
        await self._read(await keys_to_compare(self.tx, own, unread))

    async def _near(self, forms: Iterable[Identity], *, animals: bool) -> set[Identity]:
        """Return the candidates of these written forms whose records are not read yet."""
        near = set()
        for one in forms:
            if (one.born_on, animals) not in self._forms:
                await self._candidates(one.last_name, one.first_name, one.born_on, one.zip, animals=animals)
            near |= self._forms[one.born_on, animals]
        return {one for one in near if one.patient_key not in self._keys}

    async def _read_related(self, own: Sequence[Entry], forms: Collection[Form]) -> None:
        """Read the records of those who have a clue in common, or whose entry in the index may lead to a hint."""
        plain = {form._replace(numbers=(), street="", phone="") for form in forms}  # the index has none to compare
        near = {one: form_of_identity(one) for one in await self._near(_forms_of(own), animals=False)}
        await read_counts(self.tx, plain if near else (), self._counts)
        verdicts = ((one, compare(form, other, self._counts)) for one, other in near.items() for form in plain)
        scored = [(False, verdict.stranger, one) for one, verdict in verdicts if may_reach(verdict, "weak")]
        own_clues = {clue for one in differing(own) for clue in clues_of(one)}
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


def _as_searched(entries: Iterable[Entry]) -> Mapping[Form, Identity]:
    """Return the forms of some records without what a user cannot type, each with its entry in the index."""
    written = {(entry.row[6:11], entry.traits): entry for entry in differing(entries)}
    return {entry.form._replace(street="", phone=""): identity_in(entry.row, entry.key) for entry in written.values()}


def _may_have(middle: Sequence[str], one: Known) -> bool:
    """Tell whether the records are surely those of one person, and this may be that person's middle name."""
    written = {entry.traits.middle for entry in one.entries} - {()}
    full = {words for words in written if any(len(word) > 1 for word in words)} or written
    return not one.is_unclear and (not full or not all(is_other_middle_name(middle, words) for words in full))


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
