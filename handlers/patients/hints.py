"""Find other patients who may be the same person as a patient whom a search found (rule 85).

These hints come from comparing the patients' records, not from what the user typed. For example, a search for Maria Garcia finds
only her, and a hint adds Maria Lopez, who has the same birth date and driver's license.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from handlers.patients._animal_hints import find_similar_animals
from handlers.patients._hint_candidates import load_possible_duplicates
from handlers.patients.candidates import Candidates
from handlers.patients.matches import Match, build_match
from handlers.patients.model import ComparisonResult, Likeness, NameVariant, compare_patients
from handlers.patients.namesakes import ParsedRecord, collect_name_variants, select_distinct_records
from handlers.patients.normalization import read_identity
from handlers.patients.persons import LoadedPatient, select_patient_records
from handlers.patients.value_frequencies import load_value_frequencies
from store.contract import Transaction
from store.patients import proposals
from store.patients.patients import KEY_DIGITS


class _OtherPerson(NamedTuple):
    patient: LoadedPatient
    entries: Sequence[ParsedRecord]
    """The patient's records, without those of the people who were searched for."""


@dataclass(frozen=True, slots=True)
class Hints:
    """Compares the patients of one search with each other, and adds those whom it loads to the search's cache."""

    _candidates: Candidates

    async def find_similar_patients(self, people: Collection[str], born_on: Iterable[str] = ()) -> list[Match]:
        """Return the patients who may be one of ``people`` under another ID. Weak matches come last.

        ``people`` are patient IDs. Pass their birth dates to include their records that are not indexed yet.
        """
        own_entries = await self._load_own_records(people, born_on)
        if not own_entries:
            return []
        own_patients = select_owners(self._candidates.known.values(), own_entries)
        proposed_ids = await self._load_proposed_partners(own_patients)
        if any(entry.traits.animal is not None for entry in own_entries):
            return await find_similar_animals(self._candidates, own_entries)

        own_variants = collect_name_variants(own_entries)
        matches = []
        for patient, entries in await self._load_other_people(own_entries, own_variants):
            entry_by_variant = {entry.form: entry for entry in select_distinct_records(entries)}
            verdict = compare_patients(own_variants, entry_by_variant, self._candidates.counts)
            if verdict.likeness != "none" or patient.decided_id in proposed_ids:
                likeness = await decide_likeness(self._candidates.tx, verdict, patient, own_patients)
                matches.append(_build_hint(patient, entry_by_variant, verdict, likeness))
        return sorted(matches, key=lambda match: (match.likeness == "weak", -match.points, match.patient_id))

    async def _load_own_records(self, patient_ids: Collection[str], born_on: Iterable[str]) -> Sequence[ParsedRecord]:
        candidates = self._candidates
        await candidates.unread.read(born_on)
        await candidates.load_patients(patient_id[:KEY_DIGITS] for patient_id in patient_ids)
        return select_patient_records(patient_ids, [*candidates.known.values()])

    async def _load_proposed_partners(self, patients: Sequence[LoadedPatient]) -> Collection[str]:
        """Load the other patients in these patients' open proposals, and return their IDs."""
        decided_ids = {patient.decided_id for patient in patients}
        partner_ids = await proposals.find_match_partners(self._candidates.tx, decided_ids)
        await self._candidates.load_patients(patient_id[:KEY_DIGITS] for patient_id in partner_ids)
        return partner_ids

    async def _load_other_people(
        self, own_entries: Sequence[ParsedRecord], own_variants: Collection[NameVariant]
    ) -> list[_OtherPerson]:
        """Return everyone whom the search has loaded or who is worth a comparison, and load how rare their details are."""
        candidates = self._candidates
        await load_possible_duplicates(candidates, own_entries, own_variants)
        others = _select_other_people(candidates.known.values(), own_entries)
        if others:
            other_entries = [entry for other in others for entry in other.entries]
            variants = collect_name_variants([*own_entries, *other_entries])
            await load_value_frequencies(candidates.tx, variants, candidates.counts)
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
        likeness = await decide_likeness(candidates.tx, verdict, patient, [candidates.known[nearest_id]])
        return replace(match, likeness=likeness, verdict=verdict)


def select_owners(patients: Iterable[LoadedPatient], entries: Iterable[ParsedRecord]) -> list[LoadedPatient]:
    """Return the patients who have any of these records."""
    fill_keys = {entry.record for entry in entries}
    return [patient for patient in patients if any(entry.record in fill_keys for entry in patient.entries)]


def _select_other_people(patients: Iterable[LoadedPatient], own_entries: Iterable[ParsedRecord]) -> list[_OtherPerson]:
    own_fill_keys = {entry.record for entry in own_entries}
    others = []
    for patient in patients:
        if patient.is_animal:
            continue
        if entries := [entry for entry in patient.entries if entry.record not in own_fill_keys]:
            others.append(_OtherPerson(patient, entries))
    return others


async def decide_likeness(
    tx: Transaction, verdict: ComparisonResult, person: LoadedPatient, others: Iterable[LoadedPatient]
) -> Likeness:
    """Return the likeness to show between a person and some others.

    It is "weak" if administrators have ruled out all of them, whatever the model says. Otherwise, it is at least "probable" if a
    shared prescription or a user's choice supports an open proposal.
    """
    is_witnessed = False
    for other in others:
        is_same_id = person.decided_id == other.decided_id
        pair_proposals = () if is_same_id else await proposals.load_by_patients(tx, person.decided_id, other.decided_id)
        if _share_key(person, other):
            pair_proposals = [proposal for proposal in pair_proposals if proposals.MOVED in proposal.evidence]
        is_pending = any(proposal.state == "open" for proposal in pair_proposals)  # New evidence can reopen a match.
        were_kept_apart = any([await proposals.was_declined(tx, proposal) for proposal in pair_proposals])
        if not is_pending and (were_kept_apart or _are_clearly_separated(verdict, person, other)):
            continue
        if verdict.is_probable:
            return verdict.likeness
        is_witnessed |= any(proposal.state == "open" and proposal.is_witnessed for proposal in pair_proposals)
    return "probable" if is_witnessed else "weak"


def _share_key(person: LoadedPatient, other: LoadedPatient) -> bool:
    return person.decided_id[:KEY_DIGITS] == other.decided_id[:KEY_DIGITS]


def _are_clearly_separated(verdict: ComparisonResult, person: LoadedPatient, other: LoadedPatient) -> bool:
    """Return whether an administrator has separated two people under one key, and that settles that they are different.

    It does not if either one's records fit several people, or if they look like one person who moved to another ZIP code.
    """
    if not _share_key(person, other) or person.decided_id == other.decided_id:
        return False
    has_moved = verdict.has_confirming_detail and "ZIP code" in verdict.differs
    return not (person.is_unclear or other.is_unclear or has_moved)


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
