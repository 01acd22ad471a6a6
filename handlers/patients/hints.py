"""Find who may be the same patient as one who was found, by their records alone (rule 85)."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace

from handlers.patients.birth_dates import has_same_name, keys_to_compare
from handlers.patients.blocking_keys import clues_of
from handlers.patients.candidates import Candidates, best_first, identities_in
from handlers.patients.keys import KEY_DIGITS
from handlers.patients.matches import Match, match_of
from handlers.patients.matching import POINTS_MIN, Names, Wanted, animal_points, is_similar_name
from handlers.patients.model import Form, Likeness, Verdict, best_of, compare, may_reach
from handlers.patients.name_variants import form_of_identity
from handlers.patients.namesakes import Entry, differing, entries_in, forms_in
from handlers.patients.normalization import identity_in
from handlers.patients.persons import Known, entries_of
from handlers.patients.value_frequencies import read_counts
from store.patients import blocking_keys, proposals
from store.patients.identities import Identity


@dataclass(frozen=True, slots=True)
class Hints:
    """Compares the patients of one search with each other. What the user typed has no part in it."""

    _candidates: Candidates

    async def beside(self, people: Collection[str], born_on: Iterable[str] = ()) -> list[Match]:
        """Return who may be one of these patients under another id, judged by their own records (rule 85). Weak ones are last."""
        await self._candidates.unread.read(born_on)
        await self._candidates.read(one[:KEY_DIGITS] for one in people)
        own = entries_of(people, [*self._candidates.known.values()])
        if not own:
            return []
        records = {one.record for one in own}
        selves = [
            one for one in self._candidates.known.values() if any(entry.record in records for entry in one.entries)
        ]
        proposed = await proposals.proposed_with(self._candidates.tx, {one.decided_id for one in selves})
        await self._candidates.read(one[:KEY_DIGITS] for one in proposed)
        if any(one.traits.animal is not None for one in own):
            return await self._animals_beside(own)
        forms = forms_in(own)
        await self._read_related(own, forms)
        await self._read_other_birth_dates(own)
        others = [
            (one, unreleased)
            for one in self._candidates.known.values()
            if not one.is_animal and (unreleased := [entry for entry in one.entries if entry.record not in records])
        ]
        if others:
            await read_counts(
                self._candidates.tx,
                forms_in([*own, *(entry for _, some in others for entry in some)]),
                self._candidates.counts,
            )
        found = []
        for one, entries in others:
            written = {entry.form: entry for entry in differing(entries)}
            verdict = best_of(forms, written, self._candidates.counts)
            if verdict.likeness != "none" or one.decided_id in proposed:
                entry = written[verdict.forms[1]]
                match = match_of(one, identity_in(entry.row, entry.key), verdict.bits, is_exact=False)
                found.append(replace(match, likeness=await self._likeness(verdict, one, selves), verdict=verdict))
        return sorted(found, key=lambda match: (match.likeness == "weak", -match.points, match.patient_id))

    async def with_differences(self, listed: Sequence[Match]) -> list[Match]:
        """Return a list in which each person is compared with the most alike other one. The rest keep the comparison as typed.

        Two namesakes fit the typed facts equally well. What helps the user is how they differ from each other.
        """
        people = (self._candidates.known[match.patient_id] for match in listed)
        forms = {person.patient_id: person.forms for person in people if not person.is_animal}
        if len(forms) < 2:
            return [*listed]
        await read_counts(
            self._candidates.tx, (form for some in forms.values() for form in some), self._candidates.counts
        )
        compared = []
        for match in listed:
            own = forms.get(match.patient_id)
            others = {patient_id: some for patient_id, some in forms.items() if own and some is not own}
            verdicts = {
                patient_id: best_of(own or (), some, self._candidates.counts) for patient_id, some in others.items()
            }
            nearest = max(verdicts, key=lambda patient_id: verdicts[patient_id].rank, default=None)
            if nearest is None or verdicts[nearest].likeness == "none":
                compared.append(match)
            else:
                likeness = await self._likeness(
                    verdicts[nearest], self._candidates.known[match.patient_id], [self._candidates.known[nearest]]
                )
                compared.append(replace(match, likeness=likeness, verdict=verdicts[nearest]))
        return compared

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
                stored = await proposals.about(self._candidates.tx, person.decided_id, other.decided_id)
            if stored and all(proposal.state == "declined" for proposal in stored):
                continue
            if verdict.is_probable:
                return verdict.likeness
            if any(proposal.state == "open" and proposal.is_witnessed for proposal in stored):
                likeness = "probable"
        return likeness

    async def _animals_beside(self, own: Sequence[Entry]) -> list[Match]:
        """Return the animals of a similar name whose owners are similar."""
        forms, records = identities_in(own), {one.record for one in own}
        wanted = [Wanted(Names.written(one.last_name, one.first_name), one.born_on, "", one.zip) for one in forms]
        near = await self._candidates.near(forms, animals=True)
        scored = [(False, max(animal_points(each, form) for each in wanted), form) for form in near]
        await self._candidates.read(one.patient_key for _, score, one in best_first(scored) if score >= POINTS_MIN)
        found = []
        for one in self._candidates.known.values():
            if one.is_animal and one.entries[0].record not in records:
                score, form = max(
                    (animal_points(each, form), form) for form in identities_in(one.entries) for each in wanted
                )
                if score >= POINTS_MIN and any(_may_be_one_animal(one.entries[0], other) for other in own):
                    found.append(match_of(one, form, score, is_exact=False))
        return sorted(found, key=lambda match: -match.points)

    async def _read_other_birth_dates(self, own: Sequence[Entry]) -> None:
        """Read the records of those who have the names, and another birth date."""
        unread: set[Identity] = set()
        for form in identities_in(own):
            unread.update(
                one
                for one in await self._candidates.unread_alike(form.last_name, form.first_name)
                if has_same_name(one, form)
            )
        self._candidates.unread.note({one.patient_key: one.born_on for one in unread})
        await self._candidates.read(await keys_to_compare(self._candidates.tx, own, unread))

    async def _read_related(self, own: Sequence[Entry], forms: Collection[Form]) -> None:
        """Read the records of those who have a clue in common, or whose entry in the index may lead to a hint."""
        plain = {form._replace(numbers=(), street="", phone="") for form in forms}  # the index has none to compare
        near = {one: form_of_identity(one) for one in await self._candidates.near(identities_in(own), animals=False)}
        await read_counts(self._candidates.tx, plain if near else (), self._candidates.counts)
        verdicts = (
            (one, compare(form, other, self._candidates.counts)) for one, other in near.items() for form in plain
        )
        scored = [(False, verdict.stranger, one) for one, verdict in verdicts if may_reach(verdict, "weak")]
        own_clues = {clue for one in differing(own) for clue in clues_of(one)}
        holders = (
            [one.holder for one in await blocking_keys.holders(self._candidates.tx, own_clues)] if own_clues else []
        )
        new = differing(entries_in(self._candidates.unread.rows)) if own_clues else ()
        holders += [one.key for one in new if own_clues & clues_of(one)]
        await self._candidates.read([*holders, *(one.patient_key for *_, one in best_first(scored))])


def _may_be_one_animal(one: Entry, other: Entry) -> bool:
    """Tell whether two animals of similar owners have a similar name, or one has none."""
    names = one.traits.animal or "", other.traits.animal or ""
    return not all(names) or is_similar_name(*names)
