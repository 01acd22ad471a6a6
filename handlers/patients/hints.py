"""Find other patients who may be the same person as a patient whom a search found (rule 85).

These hints come from comparing the patients' records, not from what the user typed.

A patient's ``decided_id`` is their ID by administrators' decisions alone.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, replace

from handlers.patients.birth_dates import has_same_name, keys_to_compare
from handlers.patients.blocking_keys import hash_blocking_keys
from handlers.patients.candidates import Candidates, best_first, collect_identities
from handlers.patients.keys import KEY_DIGITS
from handlers.patients.matches import Match, build_match
from handlers.patients.matching import POINTS_MIN, Names, PatientQuery, is_similar_name, score_animal
from handlers.patients.model import ComparisonResult, Likeness, NameVariant, compare, compare_patients, may_reach
from handlers.patients.name_variants import build_index_variant
from handlers.patients.namesakes import ParsedRecord, collect_name_variants, parse_records, select_distinct_records
from handlers.patients.normalization import read_identity
from handlers.patients.persons import LoadedPatient, select_patient_records
from handlers.patients.value_frequencies import load_value_frequencies
from store.patients import blocking_keys, proposals
from store.patients.identities import Identity
from store.reviews.treatments import RecordKey


@dataclass(frozen=True, slots=True)
class Hints:
    """Compares the patients of one search with each other."""

    _candidates: Candidates
    """The search's cache. Its ``read`` loads the patients under some keys into its ``known`` dictionary."""

    async def beside(self, people: Collection[str], born_on: Iterable[str] = ()) -> list[Match]:
        """Return the patients who may be one of ``people`` under another ID (rule 85). Weak matches come last.

        ``people`` are patient IDs. Pass their birth dates to include their records that are not indexed yet.
        """
        own_entries = await self._load_own_records(people, born_on)
        if not own_entries:
            return []
        own_patients = self._find_patients_with(own_entries)
        proposed_ids = await self._load_proposed_partners(own_patients)
        if any(entry.traits.animal is not None for entry in own_entries):
            return await self._find_similar_animals(own_entries)

        own_variants = collect_name_variants(own_entries)
        matches = []
        for patient, entries in await self._load_other_people(own_entries, own_variants):
            entry_by_variant = {entry.form: entry for entry in select_distinct_records(entries)}
            verdict = compare_patients(own_variants, entry_by_variant, self._candidates.counts)
            # A patient in an open proposal is listed even without any likeness.
            if verdict.likeness != "none" or patient.decided_id in proposed_ids:
                likeness = await self._decide_likeness(verdict, patient, own_patients)
                matches.append(_build_hint(patient, entry_by_variant, verdict, likeness))
        return sorted(matches, key=lambda match: (match.likeness == "weak", -match.points, match.patient_id))

    async def _load_own_records(self, people: Collection[str], born_on: Iterable[str]) -> Sequence[ParsedRecord]:
        candidates = self._candidates
        await candidates.unread.read(born_on)  # This loads the records that are not indexed yet.
        await candidates.read(patient_id[:KEY_DIGITS] for patient_id in people)
        return select_patient_records(people, [*candidates.known.values()])

    def _find_patients_with(self, entries: Sequence[ParsedRecord]) -> list[LoadedPatient]:
        """Return the loaded patients who have any of these records."""
        fill_keys = {entry.record for entry in entries}
        loaded = self._candidates.known.values()
        return [patient for patient in loaded if any(entry.record in fill_keys for entry in patient.entries)]

    async def _load_proposed_partners(self, patients: Sequence[LoadedPatient]) -> Collection[str]:
        """Load the other patients in these patients' open proposals, and return their IDs."""
        decided_ids = {patient.decided_id for patient in patients}
        partner_ids = await proposals.find_match_partners(self._candidates.tx, decided_ids)
        await self._candidates.read(patient_id[:KEY_DIGITS] for patient_id in partner_ids)
        return partner_ids

    async def _load_other_people(
        self, own_entries: Sequence[ParsedRecord], own_variants: Collection[NameVariant]
    ) -> Sequence[tuple[LoadedPatient, Sequence[ParsedRecord]]]:
        """Return everyone who is worth a comparison, each with their records."""
        candidates = self._candidates
        await self._load_similar_people(own_entries, own_variants)
        await self._load_people_with_other_birth_dates(own_entries)
        others = self._list_other_people({entry.record for entry in own_entries})
        if others:
            # Rare names and addresses weigh more in a comparison, so their frequencies go into the cache too.
            other_entries = [entry for _, entries in others for entry in entries]
            variants = collect_name_variants([*own_entries, *other_entries])
            await load_value_frequencies(candidates.tx, variants, candidates.counts)
        return others

    def _list_other_people(self, own_fill_keys: Set[RecordKey]) -> list[tuple[LoadedPatient, list[ParsedRecord]]]:
        """Return each loaded person who has records other than these fills, with those records."""
        others = []
        for patient in self._candidates.known.values():
            if patient.is_animal:
                continue
            entries = [entry for entry in patient.entries if entry.record not in own_fill_keys]
            if entries:
                others.append((patient, entries))
        return others

    async def with_differences(self, listed: Sequence[Match]) -> list[Match]:
        """Compare each listed person with the most similar other one. Those without one keep their comparison with the query.

        Two namesakes fit the query equally well, so what helps the user is how they differ from each other.
        """
        candidates = self._candidates
        patients = (candidates.known[match.patient_id] for match in listed)
        variants_by_id = {patient.patient_id: patient.forms for patient in patients if not patient.is_animal}
        if len(variants_by_id) < 2:
            return [*listed]
        all_variants = (variant for variants in variants_by_id.values() for variant in variants)
        await load_value_frequencies(candidates.tx, all_variants, candidates.counts)
        return [await self._compare_with_nearest(match, variants_by_id) for match in listed]

    async def _compare_with_nearest(self, match: Match, variants_by_id: Mapping[str, set[NameVariant]]) -> Match:
        candidates = self._candidates
        own_variants = variants_by_id.get(match.patient_id)
        if not own_variants:  # This is an animal.
            return match
        verdicts = {
            patient_id: compare_patients(own_variants, variants, candidates.counts)
            for patient_id, variants in variants_by_id.items()
            if patient_id != match.patient_id
        }
        nearest_id = max(verdicts, key=lambda patient_id: verdicts[patient_id].rank)
        verdict = verdicts[nearest_id]
        if verdict.likeness == "none":
            return match
        patient = candidates.known[match.patient_id]
        likeness = await self._decide_likeness(verdict, patient, [candidates.known[nearest_id]])
        return replace(match, likeness=likeness, verdict=verdict)

    async def _decide_likeness(
        self, verdict: ComparisonResult, person: LoadedPatient, others: Iterable[LoadedPatient]
    ) -> Likeness:
        """Return the likeness to show between a person and some others. Human decisions and observations override the model."""
        likeness: Likeness = "weak"
        for other in others:
            pair_proposals: Sequence[proposals.Proposal] = ()
            if person.decided_id[:KEY_DIGITS] != other.decided_id[:KEY_DIGITS]:
                pair_proposals = await proposals.load_by_patients(
                    self._candidates.tx, person.decided_id, other.decided_id
                )
            elif person.decided_id != other.decided_id and _are_clearly_separated(verdict, person, other):
                continue
            if pair_proposals and all(proposal.state == "declined" for proposal in pair_proposals):
                continue
            if verdict.is_probable:
                return verdict.likeness
            # A proposal is witnessed if a shared prescription or a user's choice supports it.
            if any(proposal.state == "open" and proposal.is_witnessed for proposal in pair_proposals):
                likeness = "probable"
        return likeness

    async def _find_similar_animals(self, own_entries: Sequence[ParsedRecord]) -> list[Match]:
        """Return the animals that have a similar name and a similar owner."""
        own_identities = collect_identities(own_entries)
        own_fill_keys = {entry.record for entry in own_entries}
        queries = [
            PatientQuery(Names.written(identity.last_name, identity.first_name), identity.born_on, zip=identity.zip)
            for identity in own_identities
        ]
        scored = []
        for identity in await self._candidates.find_unloaded_candidates(own_identities, animals=True):
            best_score = max(score_animal(query, identity) for query in queries)
            scored.append((False, best_score, identity))  # False means that it is not an exact match.
        await self._candidates.read(
            identity.patient_key for _, score, identity in best_first(scored) if score >= POINTS_MIN
        )

        matches = []
        for patient in self._candidates.known.values():
            oldest_entry = patient.entries[0]
            if not patient.is_animal or oldest_entry.record in own_fill_keys:
                continue
            identities = collect_identities(patient.entries)
            score, best_identity = max(
                (score_animal(query, identity), identity) for identity in identities for query in queries
            )
            if score >= POINTS_MIN and any(_may_be_same_animal(oldest_entry, entry) for entry in own_entries):
                matches.append(build_match(patient, best_identity, score, is_exact=False))
        return sorted(matches, key=lambda match: -match.points)

    async def _load_people_with_other_birth_dates(self, own_entries: Sequence[ParsedRecord]) -> None:
        """Load the records of people who have the same names but another birth date."""
        candidates = self._candidates
        unindexed: set[Identity] = set()
        for own_identity in collect_identities(own_entries):
            similar_sounding = await candidates.find_unprojected_by_sound(
                own_identity.last_name, own_identity.first_name
            )
            unindexed.update(identity for identity in similar_sounding if has_same_name(identity, own_identity))
        # Records that are not indexed yet can be found only by birth date, so their reader needs the date of each key.
        candidates.unread.note({identity.patient_key: identity.born_on for identity in unindexed})
        await candidates.read(await keys_to_compare(candidates.tx, own_entries, unindexed))

    async def _load_similar_people(
        self, own_entries: Sequence[ParsedRecord], own_variants: Collection[NameVariant]
    ) -> None:
        """Load the records of people who share a blocking key, or whose index entry could be at least a weak match."""
        candidates = self._candidates
        # The index has no identity numbers, streets or phones to compare with.
        reduced_variants = {variant._replace(numbers=(), street="", phone="") for variant in own_variants}
        identities = await candidates.find_unloaded_candidates(collect_identities(own_entries), animals=False)
        await load_value_frequencies(candidates.tx, reduced_variants if identities else (), candidates.counts)
        scored = []
        for identity in identities:
            other_variant = build_index_variant(identity)
            for variant in reduced_variants:
                verdict = compare(variant, other_variant, candidates.counts)
                if may_reach(verdict, "weak"):
                    scored.append((False, verdict.stranger, identity))  # False means that it is not an exact match.
        linked_keys = await self._find_linked_patient_keys(own_entries)
        similar_keys = [identity.patient_key for _, _, identity in best_first(scored)]
        await candidates.read([*linked_keys, *similar_keys])

    async def _find_linked_patient_keys(self, own_entries: Sequence[ParsedRecord]) -> list[str]:
        """Return the patient keys that share a blocking key: the birth date together with a phone or identity number."""
        own_hashes = {hashed for entry in select_distinct_records(own_entries) for hashed in hash_blocking_keys(entry)}
        if not own_hashes:
            return []
        stored = await blocking_keys.load_holders(self._candidates.tx, own_hashes)
        patient_keys = [blocking_key.holder for blocking_key in stored]
        unindexed_entries = select_distinct_records(parse_records(self._candidates.unread.rows))
        return patient_keys + [entry.key for entry in unindexed_entries if own_hashes & hash_blocking_keys(entry)]


def _build_hint(
    patient: LoadedPatient,
    entry_by_variant: Mapping[NameVariant, ParsedRecord],
    verdict: ComparisonResult,
    likeness: Likeness,
) -> Match:
    """Return the match that shows a patient under the name variant that fits best."""
    _own_variant, best_variant = verdict.forms
    entry = entry_by_variant[best_variant]
    match = build_match(patient, read_identity(entry.row, entry.key), verdict.bits, is_exact=False)
    return replace(match, likeness=likeness, verdict=verdict)


def _are_clearly_separated(verdict: ComparisonResult, person: LoadedPatient, other: LoadedPatient) -> bool:
    """Return whether an administrator's separation of two people under one key settles that they are different.

    It does not if either one's records fit several people, or if they look like one person who moved to another ZIP code.
    """
    # A confirming detail is an identity number, address or phone that confirms the names and birth date.
    has_moved = verdict.has_confirming_detail and "ZIP code" in verdict.differs
    return not (person.is_unclear or other.is_unclear or has_moved)


def _may_be_same_animal(entry: ParsedRecord, other: ParsedRecord) -> bool:
    """Return whether two animals have similar names, or one of them has no name."""
    name = entry.traits.animal
    other_name = other.traits.animal
    return not name or not other_name or is_similar_name(name, other_name)
