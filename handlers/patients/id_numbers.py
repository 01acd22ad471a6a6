"""Recognize filler ID numbers, which pharmacies enter for patients who show no ID (rule 117).

Fillers cannot be listed, so a number is judged by who has it. The search for duplicates stores the patient keys that have each
number, as blocking keys without a birth date. Those are never used to find pairs.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from handlers.patients.keys import keyed_hash
from handlers.patients.model import NameVariant, ValueFrequencies, compare
from handlers.patients.namesakes import PHARMACY_NUMBER_TYPE, Number, ParsedRecord, parse_distinct_records
from store.contract import Transaction
from store.history import fills
from store.patients import blocking_keys
from store.patients.blocking_keys import BlockingKey
from store.patients.patients import KEY_DIGITS

_HOLDERS_MAX: Final = 12
"""No family has more patient keys with one number. One more is stored to show that, and the others are not."""
_STRANGERS_MAX: Final = 1
"""One stranger with a patient's number is a pharmacy's slip, or a caregiver's ID."""


class NewHolders(NamedTuple):
    """What some records add to the stored holders of ID numbers."""

    blocking_keys: set[BlockingKey]
    earlier_keys: set[str]
    """The patient keys that had one of these numbers already. Their number may now be a filler."""


async def find_new_holders(tx: Transaction, entries: Iterable[ParsedRecord]) -> NewHolders:
    """Return the holders in these records that must still be stored."""
    seen = {(_hash_number(number), entry.key) for entry in entries for number in entry.traits.numbers}
    holders = await _load_holders(tx, {number_hash for number_hash, _key in seen})
    new = NewHolders(set(), set())
    for number_hash, patient_key in sorted(seen):
        holder_keys = holders[number_hash]
        if patient_key not in holder_keys and len(holder_keys) <= _HOLDERS_MAX:
            new.blocking_keys.add(BlockingKey(clue=number_hash, holder=patient_key, zip=""))
            new.earlier_keys.update(holder_keys)
            holder_keys.add(patient_key)
    return new


async def drop_filler_numbers(
    tx: Transaction, variants: Collection[NameVariant], *, related: Collection[NameVariant] = ()
) -> set[NameVariant]:
    """Return one person's name variants without their fillers. ``related`` has more variants that may be this person's."""
    fillers = await _find_filler_numbers(tx, {*variants, *related})
    return {
        variant._replace(numbers=tuple(number for number in variant.numbers if number not in fillers))
        for variant in variants
    }


async def _find_filler_numbers(tx: Transaction, variants: Collection[NameVariant]) -> set[Number]:
    hashes = {Number(*number): _hash_number(Number(*number)) for variant in variants for number in variant.numbers}
    holders = await _load_holders(tx, hashes.values())
    birth_dates = {text for variant in variants for text in _spell_birth_date(variant.born_on)}
    fillers = set()
    for number, number_hash in hashes.items():
        is_obvious = number.text in birth_dates or len(holders[number_hash]) > _HOLDERS_MAX
        if is_obvious or await _is_shared_by_strangers(tx, number_hash, holders[number_hash], variants):
            fillers.add(number)
    return fillers


async def _is_shared_by_strangers(
    tx: Transaction, number_hash: str, holder_keys: set[str], own_variants: Collection[NameVariant]
) -> bool:
    """Return whether the current records of several unrelated adults have a number. A child's may have a parent's."""
    other_keys = holder_keys - {variant.key for variant in own_variants}
    if len(other_keys) <= _STRANGERS_MAX:
        return False
    entries = parse_distinct_records(await fills.load_all_by_patient_keys(tx, other_keys))
    others = {entry.form for entry in entries if number_hash in map(_hash_number, entry.traits.numbers)}
    return len(_list_unrelated_adults(others, own_variants)) > _STRANGERS_MAX


def _list_unrelated_adults(variants: Iterable[NameVariant], own_variants: Collection[NameVariant]) -> list[NameVariant]:
    """Return one adult from each family other than the patient's own."""
    strangers: list[NameVariant] = []
    for variant in sorted(variants):
        if not variant.is_child and not any(_are_related(variant, known) for known in (*own_variants, *strangers)):
            strangers.append(variant)
    return strangers


def _are_related(variant: NameVariant, other: NameVariant) -> bool:
    """Return whether two records may describe one person, or members of one family."""
    if variant.key == other.key:
        return True
    verdict = compare(variant, other, ValueFrequencies())
    levels = verdict.field_levels
    has_related_last_name = levels.last_name != "other"
    shares_home = "phone" in verdict.agrees or {"street", "ZIP code"} <= set(verdict.agrees)
    may_be_same_person = levels.first_name == levels.birth_date == "equal"
    return has_related_last_name and (shares_home or may_be_same_person)


def _spell_birth_date(born_on: str) -> set[str]:
    """Return the usual ways to type a date, normalized as ID numbers are."""
    year, month, day = born_on.split("-")
    days = (month + day, day + month, month.lstrip("0") + day.lstrip("0"))
    spellings = [
        text for own_day in days for own_year in (year, year[2:]) for text in (own_day + own_year, own_year + own_day)
    ]
    return {text.lstrip("0") for text in spellings}


async def _load_holders(tx: Transaction, hashes: Collection[str]) -> defaultdict[str, set[str]]:
    holders: defaultdict[str, set[str]] = defaultdict(set)
    for stored in await blocking_keys.load_holders(tx, hashes) if hashes else ():
        holders[stored.clue].add(stored.holder)
    return holders


def _hash_number(number: Number) -> str:
    """Ignore the type and the issuer, which vary for one filler. Only a pharmacy's own numbers repeat elsewhere by right."""
    pharmacy = number.issuer if number.kind == PHARMACY_NUMBER_TYPE else ""
    return keyed_hash("number", pharmacy, number.text)[:KEY_DIGITS]
