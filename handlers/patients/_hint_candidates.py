"""Choose whose records to load when a search looks for a patient under other IDs (rule 85).

For example, Maria Garcia may also be the Maria Lopez who has her birth date and phone number, the Marie Garcia who has her birth
date, or the Maria Garcia in her ZIP code who was born a day later. ``hints.py`` compares them once their records are loaded.
"""

from collections.abc import Collection, Sequence

from handlers.patients.birth_dates import has_same_name, keys_to_compare
from handlers.patients.blocking_keys import hash_blocking_keys
from handlers.patients.candidates import Candidates, collect_identities
from handlers.patients.model import NameVariant, compare, may_reach
from handlers.patients.name_variants import build_index_variant
from handlers.patients.namesakes import ParsedRecord, parse_records, select_distinct_records
from handlers.patients.value_frequencies import load_value_frequencies
from store.patients import blocking_keys
from store.patients.identities import Identity


async def load_possible_duplicates(
    candidates: Candidates, own_entries: Sequence[ParsedRecord], own_variants: Collection[NameVariant]
) -> None:
    """Add to ``candidates.known`` the people who may be the patient with these records and name variants."""
    similar_keys = await _find_similar_keys(candidates, own_entries, own_variants)
    linked_keys = await _find_linked_keys(candidates, own_entries)
    await candidates.load_patients([*linked_keys, *similar_keys])

    unprojected = await _find_unprojected_with_same_name(candidates, own_entries)
    candidates.note_birth_dates(unprojected)
    keys_with_other_birth_date = await keys_to_compare(candidates.tx, own_entries, unprojected)
    await candidates.load_patients(keys_with_other_birth_date)


async def _find_similar_keys(
    candidates: Candidates, own_entries: Sequence[ParsedRecord], own_variants: Collection[NameVariant]
) -> list[str]:
    """Return the keys of the index entries that could be at least a weak match, the most similar first."""
    # The index has no identity numbers, streets or phones to compare with.
    reduced_variants = {variant._replace(numbers=(), street="", phone="") for variant in own_variants}
    identities = await candidates.find_unloaded_candidates(collect_identities(own_entries), animals=False)
    if identities:
        await load_value_frequencies(candidates.tx, reduced_variants, candidates.counts)
    scored = []
    for identity in identities:
        other_variant = build_index_variant(identity)
        for variant in reduced_variants:
            verdict = compare(variant, other_variant, candidates.counts)
            if may_reach(verdict, "weak"):
                scored.append((verdict.stranger, identity))
    return [identity.patient_key for _score, identity in sorted(scored, reverse=True)]


async def _find_linked_keys(candidates: Candidates, own_entries: Sequence[ParsedRecord]) -> list[str]:
    """Return the keys of the people who have the patient's birth date together with their phone or identity number."""
    own_hashes = {hashed for entry in select_distinct_records(own_entries) for hashed in hash_blocking_keys(entry)}
    if not own_hashes:
        return []
    stored = await blocking_keys.load_holders(candidates.tx, own_hashes)
    projected_keys = [blocking_key.holder for blocking_key in stored]
    unprojected_entries = select_distinct_records(parse_records(candidates.unread.rows))
    return projected_keys + [entry.key for entry in unprojected_entries if own_hashes & hash_blocking_keys(entry)]


async def _find_unprojected_with_same_name(
    candidates: Candidates, own_entries: Sequence[ParsedRecord]
) -> set[Identity]:
    """Return the people in unprojected records who have one of the patient's names, but another birth date."""
    same_name: set[Identity] = set()
    for own in collect_identities(own_entries):
        similar_sounding = await candidates.find_unprojected_by_sound(own.last_name, own.first_name)
        same_name.update(other for other in similar_sounding if has_same_name(other, own))
    return same_name
