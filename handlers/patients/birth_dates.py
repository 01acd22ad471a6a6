"""Find a person under another birth date, by the names with a ZIP code, an identity number or a phone (rule 85)."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from handlers.patients.blocking_keys import clues_of, phone_of
from handlers.patients.names import sounds_of
from handlers.patients.namesakes import Entry, differing
from handlers.patients.normalization import identity_in
from store.contract import Transaction
from store.patients import blocking_keys, identities
from store.patients.identities import Identity

_FORMS_MAX: Final = 200
"""So many people of one name are considered, those with the patient's ZIP code first."""
_FEW: Final = 2


async def keys_to_compare(tx: Transaction, own: Sequence[Entry], unread: Collection[Identity] = ()) -> list[str]:
    """Return the keys of people with the patient's names whose records are worth reading.

    These are all who have the ZIP code or a rare name. Of the others, the stored clues tell who has one of the patient's numbers.
    ``unread`` has people of these names in the newest records. Their clues are not stored yet, so they come last.
    """
    telling = [one for one in differing(own) if one.traits.numbers or phone_of(one)]
    forms, found = {identity_in(one.row, one.key) for one in differing(own)}, set[Identity]()
    for form in forms:
        sounds = sounds_of(form.last_name, form.first_name)
        found.update(await identities.same_name(tx, form, sounds=sounds, most=_FORMS_MAX))
    found.update(unread)
    zips = {one.zip for one in forms}
    near = {one.patient_key for one in found if one.zip in zips or (telling and len(found) <= _FEW)}
    far = {one.patient_key: one.born_on for one in found if one.patient_key not in near}
    wanted = {clue for born_on in set(far.values()) for one in telling for clue in clues_of(one, born_on)}
    holders = {one.holder for one in await blocking_keys.holders(tx, wanted)} if wanted else set()
    unknown = {one.patient_key for one in unread if telling} & far.keys() - holders
    return [*sorted(holders & far.keys()), *sorted(near), *sorted(unknown)]


def has_same_name(one: Identity, form: Identity) -> bool:
    """Tell whether ``keys_to_compare`` finds a written form for a patient's form, once the projection has stored it."""
    return identities.is_namesake(one, form)
