"""Find a person under another birth date, by the names together with a ZIP code, identity number or phone (rule 85)."""

from collections.abc import Collection, Iterable, Sequence
from typing import Final

from handlers.patients.blocking_keys import hash_blocking_keys, read_phone
from handlers.patients.names import encode_name_sounds
from handlers.patients.namesakes import ParsedRecord, select_distinct_records
from handlers.patients.normalization import read_identity
from store.contract import Transaction
from store.patients import blocking_keys, identities
from store.patients.identities import Identity

_SAME_NAME_MAX: Final = 200
"""At most this many people with one name are considered, those in the patient's ZIP code first."""
_RARE_NAME_MAX: Final = 2
"""A name is rare if at most this many index entries are found for it."""


async def keys_to_compare(tx: Transaction, own: Sequence[ParsedRecord], unread: Collection[Identity] = ()) -> list[str]:
    """Return the keys of the people who have the names in the ``own`` records and another birth date, and may be that patient.

    ``unread`` holds such people from unprojected records. The caller loads only the first keys, so the order is:

    1. People elsewhere who have one of the patient's phone or identity numbers.
    2. People in the patient's ZIP code, or everyone if the name is rare and the patient has a number that could confirm it.
    3. Unprojected people elsewhere, whose numbers are unknown until their records are loaded.
    """
    entries = select_distinct_records(own)
    entries_with_numbers = [entry for entry in entries if entry.traits.numbers or read_phone(entry)]
    own_identities = {read_identity(entry.row, entry.key) for entry in entries}
    same_name = await _load_people_with_same_name(tx, own_identities) | set(unread)

    own_zips = {identity.zip for identity in own_identities}
    nearby_keys = {person.patient_key for person in same_name if person.zip in own_zips}
    if not entries_with_numbers:
        return sorted(nearby_keys)
    if len(same_name) <= _RARE_NAME_MAX:
        return sorted({person.patient_key for person in same_name})

    elsewhere = {person.patient_key: person.born_on for person in same_name if person.patient_key not in nearby_keys}
    number_holders = await _find_number_holders(tx, entries_with_numbers, set(elsewhere.values()))
    confirmed_keys = number_holders & elsewhere.keys()
    unchecked_keys = {person.patient_key for person in unread} - nearby_keys - confirmed_keys
    return [*sorted(confirmed_keys), *sorted(nearby_keys), *sorted(unchecked_keys)]


async def _load_people_with_same_name(tx: Transaction, own_identities: Iterable[Identity]) -> set[Identity]:
    """Return the index entries that have the names of one of these, but another birth date."""
    same_name: set[Identity] = set()
    for identity in own_identities:
        sounds = encode_name_sounds(identity.last_name, identity.first_name)
        same_name.update(await identities.load_namesakes(tx, identity, sounds=sounds, limit=_SAME_NAME_MAX))
    return same_name


async def _find_number_holders(
    tx: Transaction, entries: Sequence[ParsedRecord], birth_dates: Collection[str]
) -> set[str]:
    """Return the patient keys that have a phone or identity number of these records under one of the birth dates."""
    hashes = {hashed for born_on in birth_dates for entry in entries for hashed in hash_blocking_keys(entry, born_on)}
    if not hashes:
        return set()
    return {blocking_key.holder for blocking_key in await blocking_keys.load_holders(tx, hashes)}


def has_same_name(candidate: Identity, patient: Identity) -> bool:
    """Return whether ``_load_people_with_same_name`` will find an unprojected candidate for a patient, once it is indexed."""
    return identities.is_namesake_variant(candidate, patient)
