"""Find the animals that may be the same as one that a search found: those with a similar name and owner (rule 85)."""

from collections.abc import Iterable, Sequence

from handlers.patients.candidates import Candidates, collect_identities
from handlers.patients.matches import Match, build_match
from handlers.patients.matching import POINTS_MIN, Names, PatientQuery, is_similar_name, score_animal
from handlers.patients.namesakes import ParsedRecord
from handlers.patients.persons import LoadedPatient


async def find_similar_animals(candidates: Candidates, own_entries: Sequence[ParsedRecord]) -> list[Match]:
    """Load and return the other animals that resemble the one with these records, the most similar first."""
    own_identities = collect_identities(own_entries)
    queries = [
        PatientQuery(Names.written(identity.last_name, identity.first_name), identity.born_on, zip=identity.zip)
        for identity in own_identities
    ]
    unloaded = await candidates.find_unloaded_candidates(own_identities, animals=True)
    await candidates.load_matching_animals(unloaded, queries)

    matches = []
    for animal in _select_other_animals(candidates.known.values(), own_entries):
        identities = collect_identities(animal.entries)
        score, best_identity = max(
            (score_animal(query, identity), identity) for identity in identities for query in queries
        )
        if score >= POINTS_MIN:
            matches.append(build_match(animal, best_identity, score, is_exact=False))
    return sorted(matches, key=lambda match: -match.points)


def _select_other_animals(
    patients: Iterable[LoadedPatient], own_entries: Sequence[ParsedRecord]
) -> list[LoadedPatient]:
    """Return the animals whose own name fits that in ``own_entries``, except the one to which those belong."""
    own_fill_keys = {entry.record for entry in own_entries}
    others = []
    for patient in patients:
        oldest_entry = patient.entries[0]  # All records of an animal have the same name.
        is_other_animal = patient.is_animal and oldest_entry.record not in own_fill_keys
        if is_other_animal and any(_may_be_same_animal(oldest_entry, entry) for entry in own_entries):
            others.append(patient)
    return others


def _may_be_same_animal(entry: ParsedRecord, other: ParsedRecord) -> bool:
    """Return whether two animals have similar names, or one of them has no name."""
    name = entry.traits.animal
    other_name = other.traits.animal
    return not name or not other_name or is_similar_name(name, other_name)
