"""Find a person under another birth date, by the names together with a ZIP code, identity number or phone (rule 85)."""

from __future__ import annotations

from collections.abc import Collection, Sequence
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
    """Return the patient keys of people who have the names in the ``own`` records, and whose records are worth loading.

    These are all who have the same ZIP code or a rare name. For the others, blocking keys show who has one of the patient's
    numbers. ``unread`` holds people with these names in records that are not indexed yet. They have no blocking keys, so those
    with neither the ZIP code nor a rare name come last.
    """
    # This keeps one record for each distinct set of patient details, as they were submitted.
    distinct_entries = select_distinct_records(own)
    entries_with_numbers = [entry for entry in distinct_entries if entry.traits.numbers or read_phone(entry)]
    own_identities = {read_identity(entry.row, entry.key) for entry in distinct_entries}
    same_name: set[Identity] = set()
    for identity in own_identities:
        # The index is searched by the phonetic codes of both names.
        sounds = encode_name_sounds(identity.last_name, identity.first_name)
        # This finds only people who were born on another day.
        same_name.update(await identities.load_namesakes(tx, identity, sounds=sounds, limit=_SAME_NAME_MAX))
    same_name.update(unread)

    own_zips = {identity.zip for identity in own_identities}
    # A rare name is worth loading without a matching ZIP code, but only if the patient has a number that could confirm it.
    load_all = bool(entries_with_numbers) and len(same_name) <= _RARE_NAME_MAX
    likely_keys = {identity.patient_key for identity in same_name if load_all or identity.zip in own_zips}
    other_birth_dates = {
        identity.patient_key: identity.born_on for identity in same_name if identity.patient_key not in likely_keys
    }
    holders = await _find_number_holders(tx, entries_with_numbers, set(other_birth_dates.values()))
    confirmed_keys = holders & other_birth_dates.keys()
    unindexed_keys = {identity.patient_key for identity in unread} if entries_with_numbers else set()
    unchecked_keys = (unindexed_keys & other_birth_dates.keys()) - holders
    return [*sorted(confirmed_keys), *sorted(likely_keys), *sorted(unchecked_keys)]


async def _find_number_holders(
    tx: Transaction, entries: Sequence[ParsedRecord], birth_dates: Collection[str]
) -> set[str]:
    """Return the patient keys that have a phone or identity number of these records under one of the birth dates."""
    hashes = {hashed for born_on in birth_dates for entry in entries for hashed in hash_blocking_keys(entry, born_on)}
    if not hashes:
        return set()
    return {blocking_key.holder for blocking_key in await blocking_keys.load_holders(tx, hashes)}


def has_same_name(one: Identity, form: Identity) -> bool:
    """Return whether the index lookup by name would find ``one`` for the patient's entry ``form``, once it is indexed."""
    return identities.is_namesake_variant(one, form)
