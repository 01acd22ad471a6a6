"""Say whose records count together for e-mailed alerts (rule 29).

Persons under two keys are compared only if an open proposal names them. So the usual patient costs one index search, and what an
administrator declined or told apart stays apart. The search for duplicates marks both patients when it proposes them.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence, Set
from dataclasses import dataclass
from itertools import combinations

from handlers.patients.keys import KEY_DIGITS
from handlers.patients.model import Counts, Verdict, best_of
from handlers.patients.persons import Known, known_under
from handlers.patients.value_frequencies import read_counts
from store.contract import Transaction
from store.patients import proposals

_Links = Mapping[frozenset[int], Verdict]
"""The pairs that count together, each person by the place in a list."""


@dataclass(frozen=True, slots=True)
class Together:
    """Persons of whom every two count together. If ``is_doubtful``, an alert holds only "if these are one person"."""

    persons: Sequence[Known]
    is_doubtful: bool = False


async def counted_together(
    tx: Transaction, patient_ids: Collection[str], *, uniform: Collection[str] = ()
) -> list[Together]:
    """Return the groups of these patients and of their partners. Animals are left out.

    Each person is in exactly one group without doubt, mostly alone, and may also be in larger groups with doubt.

    ``uniform`` are those of the ids whose records all describe one person alike, as far as the caller needs them. Unless such a
    patient has a partner, nothing is read and no group is returned: the patient counts alone.
    """
    pairs = await proposals.open_pairs(tx, patient_ids)
    wanted = set(patient_ids).difference(uniform).union(*pairs)
    if not wanted:
        return []
    known = await known_under(tx, {patient_id[:KEY_DIGITS] for patient_id in wanted})
    if further := {person.decided_id for person in known}.difference(patient_ids):
        pairs |= await proposals.open_pairs(tx, further)  # a partner who also fits somebody else is no sure partner
        keys = {patient_id[:KEY_DIGITS] for pair in pairs for patient_id in pair}
        if keys.difference(person.decided_id[:KEY_DIGITS] for person in known):
            known = await known_under(tx, keys.union(patient_id[:KEY_DIGITS] for patient_id in wanted))
    persons = sorted((person for person in known if not person.is_animal), key=lambda person: person.patient_id)
    links = await _links(tx, persons, pairs)
    sure = _sure_groups(persons, links)
    doubtful = [group for group in _cliques(links) if group not in sure]
    return [
        Together([persons[place] for place in sorted(group)], is_doubtful)
        for groups, is_doubtful in ((sure, False), (doubtful, True))
        for group in groups
    ]


async def _links(tx: Transaction, persons: Sequence[Known], proposed: Set[tuple[str, str]]) -> _Links:
    places: dict[str, list[int]] = {}
    for place, person in enumerate(persons):
        places.setdefault(person.decided_id, []).append(place)
    pairs = [pair for namesakes in places.values() for pair in combinations(namesakes, 2)]
    pairs += [
        (place, other) for ids in proposed for place in places.get(ids[0], ()) for other in places.get(ids[1], ())
    ]
    forms, counts = {place: persons[place].forms for place in set().union(*pairs)}, Counts()
    await read_counts(tx, (form for some in forms.values() for form in some), counts)
    verdicts = {frozenset(pair): best_of(forms[pair[0]], forms[pair[1]], counts) for pair in pairs}
    return {pair: verdict for pair, verdict in verdicts.items() if verdict.counts_together}


def _sure_groups(persons: Sequence[Known], links: _Links) -> list[frozenset[int]]:
    """Return each person once. Results do not chain: who is the same as two different persons joins neither."""
    same = {place: {place} for place in range(len(persons))}
    for pair, verdict in links.items():
        if verdict.likeness == "same" and not any(persons[place].is_unclear for place in pair):
            for place in pair:
                same[place] |= pair
    groups = (group if all(same[member] == group for member in group) else {place} for place, group in same.items())
    return [*dict.fromkeys(map(frozenset, groups))]


def _cliques(links: _Links) -> list[frozenset[int]]:
    """Return groups that cover all links, each as large as it can be while every two of its persons are linked."""
    linked = sorted(set[int]().union(*links))
    groups: list[frozenset[int]] = []
    for pair in sorted(links, key=sorted):
        if not any(pair <= group for group in groups):
            grown = pair
            for place in linked:
                if all(frozenset((place, member)) in links for member in grown):
                    grown |= {place}
            groups.append(grown)
    return groups
