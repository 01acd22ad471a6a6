"""Find and score the animals whom a search may mean.

A record may have the first name and birth date of either the owner or the animal, so every combination is tried.
"""

from collections.abc import Sequence

from handlers.patients.candidates import Candidates, collect_identities
from handlers.patients.matches import Match, build_match
from handlers.patients.matching import POINTS_MIN, Names, PatientQuery, is_exact_match, score_animal
from handlers.patients.namesakes import middle_words
from handlers.patients.persons import LoadedPatient
from messages.history import Animal, Criteria
from store.patients.identities import Identity


async def load_animal_candidates(candidates: Candidates, owner: Criteria, animal: Animal) -> list[PatientQuery]:
    """Load the records of the animals that may match, and return one query for each combination."""
    birth_dates = sorted({day.isoformat() for day in (owner.date_of_birth, animal.date_of_birth) if day})
    first_names = [name for name in (owner.first_name, animal.name) if name]
    queries = []
    identities: set[Identity] = set()
    for first_name in first_names:
        for born_on in birth_dates:
            queries.append(PatientQuery(Names.written(owner.last_name, first_name), born_on))
            identities |= await candidates.find(owner.last_name, first_name, born_on, animals=True)
    await candidates.load_matching_animals(identities, queries)
    return queries


def match_animal(patient: LoadedPatient, queries: Sequence[PatientQuery], requested: Animal) -> Match | None:
    """Return an animal's best match with any of the queries, or None if it is too dissimilar to list."""
    animal_name = patient.entries[0].traits.animal
    scored = []
    for identity in collect_identities(patient.entries):
        with_animal_name = identity._replace(first_name=animal_name or identity.first_name)
        for spelling in (identity, with_animal_name):
            scored += [(is_exact_match(query, spelling), score_animal(query, spelling), identity) for query in queries]
    exact, score, identity = max(scored)
    if not exact and score < POINTS_MIN:
        return None
    recorded_name = animal_name or identity.first_name
    has_requested_name = not requested.name or middle_words(requested.name) == middle_words(recorded_name)
    return build_match(patient, identity, score, is_exact=exact and has_requested_name)
