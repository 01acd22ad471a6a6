"""Find one person's records under different names, and different people's records under one name (rules 82, 85, 117).

A blocking key is a keyed hash of a birth date together with an identity number or a phone number. It is stored with its holder,
which is the patient key of a record that had it. Two holders of one blocking key are worth comparing: for example, a woman who
changed her last name but kept her phone number.

The same table also lists the traits (middle name, suffix and identity numbers) under each patient key, to detect namesakes. So
a ``BlockingKey`` row is one of two kinds::

                    clue            holder
    a number        blocking key    patient key
    some traits     patient key     the patient ID made from that key and the traits
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Set
from dataclasses import dataclass, field
from typing import Final

from handlers.patients.id_numbers import find_new_holders
from handlers.patients.keys import Person, keyed_hash, patient_key
from handlers.patients.name_variants import normalize_phone
from handlers.patients.namesakes import ParsedRecord, Traits, parse_distinct_records
from handlers.patients.persons import load_patients
from handlers.patients.value_frequencies import find_uncounted_values
from store.contract import Transaction
from store.fill_rows import read_fill_patient
from store.patients import blocking_keys, identities, similar_names
from store.patients.blocking_keys import BlockingKey
from store.patients.patients import KEY_DIGITS
from store.patients.value_counts import Uncounted
from store.reviews.spans import Span

_HOLDERS_MAX: Final = 5
"""If more people with one birth date share a number, the number is a placeholder."""
_PHONE_FIELD: Final = "PAT17"

type KeyAndZip = tuple[str, str]
"""A patient key and a ZIP code. Together they identify one person."""
type _RowsByClue = Mapping[str, list[BlockingKey]]


@dataclass(frozen=True, slots=True)
class BlockingKeyScan:
    """The result of scanning some records for blocking keys."""

    clues: Set[BlockingKey] = frozenset()
    """The rows that are not stored yet."""
    pairs: Set[tuple[KeyAndZip, KeyAndZip]] = frozenset()
    """The pairs of people who share one of these new blocking keys."""
    namesakes: Iterable[tuple[str, Set[str]]] = ()
    """The patient IDs that seem to cover several people, each with the evidence."""
    earlier_pairs: Set[tuple[KeyAndZip, KeyAndZip]] = frozenset()
    """The pairs that already shared a blocking key before these records arrived, or that differ only in a missing sex."""
    uncounted: Uncounted = field(default_factory=dict)
    """The names, streets and phones that must still be added to the frequency counts."""
    people: Set[KeyAndZip] = frozenset()
    """The people whose records were scanned."""
    number_holders: Set[str] = frozenset()
    """The patient keys whose ID number these records give to another patient key."""


def hash_blocking_keys(entry: ParsedRecord, born_on: str = "") -> set[str]:
    """Return the blocking keys of a record, or those that it would have with another birth date."""
    hashes = hash_identity_numbers(entry, born_on)
    if phone := read_phone(entry):
        hashes.add(_hash_with_birth_date(entry, born_on, "phone", phone))
    return hashes


def read_phone(entry: ParsedRecord) -> str:
    """Return the digits of a record's phone number, or an empty string for a placeholder."""
    return normalize_phone(entry.original(_PHONE_FIELD))


def hash_identity_numbers(entry: ParsedRecord, born_on: str = "") -> set[str]:
    """Return a blocking key for each identity number. Many records lack the issuer, so it counts only if it is the pharmacy."""
    hashes = set()
    for number in entry.traits.numbers:
        issuer = number.issuer if number.issuer == entry.row["dispenser"] else ""
        hashes.add(_hash_with_birth_date(entry, born_on, number.kind, issuer, number.text))
    return hashes


def _hash_with_birth_date(entry: ParsedRecord, born_on: str, *values: str) -> str:
    return keyed_hash(born_on or entry.row["patient_born_on"], *values)[:KEY_DIGITS]


async def scan_for_blocking_keys(tx: Transaction, span: Span) -> BlockingKeyScan:
    """Compare the blocking keys of a range of records with all those that are stored. This writes nothing."""
    records = await blocking_keys.load_span_records(tx, span)
    human_entries = [entry for entry in parse_distinct_records(records) if entry.traits.animal is None]
    scanned_rows = _build_rows(human_entries)
    stored_rows = await _load_rows_with_same_clue(tx, scanned_rows)
    new_rows = scanned_rows - stored_rows
    rows_by_clue = _group_by_clue(scanned_rows | stored_rows)

    namesakes = await _find_namesakes(tx, new_rows, rows_by_clue)
    new_holders = await find_new_holders(tx, human_entries)
    uncounted = await find_uncounted_values(tx, (entry.form for entry in human_entries))
    return BlockingKeyScan(
        clues=new_rows | new_holders.blocking_keys,
        pairs=_pair_holders(new_rows, rows_by_clue),
        namesakes=namesakes,
        earlier_pairs=_pair_holders(scanned_rows - new_rows, rows_by_clue) | await _pair_by_sex(tx, human_entries),
        uncounted=uncounted,
        people={(entry.key, entry.zip) for entry in human_entries},
        number_holders=new_holders.earlier_keys,
    )


async def _pair_by_sex(tx: Transaction, entries: Collection[ParsedRecord]) -> set[tuple[KeyAndZip, KeyAndZip]]:
    """Pair each person with the indexed keys that differ only in having a sex, or in lacking it.

    The search index keeps a key whose fills were all voided, so its next fill is no new entry that would be compared.
    """
    links = await similar_names.load_links(tx, {entry.key for entry in entries})  # Few keys have a namesake.
    linked_keys = {link.patient_key for link in links}
    entry_by_other_key = {}
    for entry in (entry for entry in entries if entry.key in linked_keys):
        person = Person(*read_fill_patient(entry.row))
        for sex in "U" if person.gender in ("F", "M") else "FM":
            entry_by_other_key[patient_key(person._replace(gender=sex))] = entry
    birth_dates = {key: entry.row["patient_born_on"] for key, entry in entry_by_other_key.items()}
    indexed = await identities.select_indexed(tx, birth_dates) if birth_dates else set()
    return {((entry.key, entry.zip), (key, entry.zip)) for key, entry in entry_by_other_key.items() if key in indexed}


def _build_rows(entries: Iterable[ParsedRecord]) -> set[BlockingKey]:
    rows = set()
    no_traits = Traits()
    for entry in entries:
        for hashed in hash_blocking_keys(entry):
            rows.add(BlockingKey(clue=hashed, holder=entry.key, zip=entry.zip))
        if entry.traits != no_traits:
            rows.add(BlockingKey(clue=entry.key, holder=entry.traits.build_patient_id(entry.key), zip=""))
    return rows


def _is_traits_row(row: BlockingKey) -> bool:
    """Return whether the clue is a patient key. The holder is then a patient ID, which begins with that key."""
    return row.holder.startswith(row.clue)


async def _load_rows_with_same_clue(tx: Transaction, rows: Set[BlockingKey]) -> set[BlockingKey]:
    return set(await blocking_keys.load_holders(tx, {row.clue for row in rows})) if rows else set()


def _group_by_clue(rows: Iterable[BlockingKey]) -> _RowsByClue:
    rows_by_clue = defaultdict(list)
    for row in rows:
        rows_by_clue[row.clue].append(row)
    return rows_by_clue


async def _find_namesakes(
    tx: Transaction, new_rows: Iterable[BlockingKey], rows_by_clue: _RowsByClue
) -> list[tuple[str, Set[str]]]:
    """Return each patient ID that has gained other traits and seems to cover several people, with the evidence."""
    keys_with_new_traits = {row.clue for row in new_rows if _is_traits_row(row)}
    keys_with_several_traits = {key for key in keys_with_new_traits if len(rows_by_clue[key]) > 1}
    patients = await load_patients(tx, keys_with_several_traits)
    return [(patient.decided_id, patient.evidence) for patient in patients if patient.evidence]


def _pair_holders(rows: Iterable[BlockingKey], rows_by_clue: _RowsByClue) -> set[tuple[KeyAndZip, KeyAndZip]]:
    """Pair the holder of each number in these rows with every other holder of the same number."""
    pairs = set()
    for row in rows:
        sharing = rows_by_clue[row.clue]
        if len(sharing) == 1 or _is_traits_row(row) or _is_placeholder(sharing):
            continue
        for other in sharing:
            if other.holder != row.holder:
                pairs.add(((row.holder, row.zip), (other.holder, other.zip)))
    return pairs


def _is_placeholder(rows_of_number: Iterable[BlockingKey]) -> bool:
    return len({row.holder for row in rows_of_number}) > _HOLDERS_MAX
