"""Find the separated namesakes who may have moved (rule 118).

A separation gives each ZIP code its own patient, including ZIP codes that appear later. So if John Paul Smith moves, his new
fills look like a third John Smith's. An administrator then gets a possible match with each namesake whom they fit.
"""

from collections.abc import Iterable, Sequence
from itertools import permutations, product

from handlers.patients.model import ValueFrequencies, compare
from handlers.patients.namesakes import parse_record
from handlers.patients.persons import LoadedPatient, load_patients
from store.contract import Transaction
from store.patients import patients
from store.reviews import corrections


async def find_possible_moves(tx: Transaction, keys: Iterable[str]) -> set[tuple[str, str]]:
    """Return the pairs of a patient at a ZIP code that is new since a key's separation, and another who may be that person."""
    pairs = set()
    for key, is_separated in (await patients.load_split_keys(tx, keys)).items():
        people = [person for person in await load_patients(tx, [key]) if not person.is_animal] if is_separated else []
        seen_zips = await _load_seen_zips(tx, key, people) if people else set()
        for person, other in permutations(people, 2):
            is_new = _list_zips(person).isdisjoint(seen_zips | _list_zips(other))
            verdicts = (compare(*variants, ValueFrequencies()) for variants in product(person.forms, other.forms))
            if is_new and not any(verdict.is_contradicted for verdict in verdicts):
                pairs.add((person.decided_id, other.decided_id))
    return pairs


def _list_zips(person: LoadedPatient) -> set[str]:
    return {entry.zip for entry in person.entries}


async def _load_seen_zips(tx: Transaction, key: str, people: Sequence[LoadedPatient]) -> set[str]:
    """Return the ZIP codes that the records had when an administrator separated the key."""
    separated_seq = max(past.seq for past in await patients.load_decisions(tx, [key]) if past.act == "told_apart")
    rows = [entry.row for person in people for entry in person.entries]
    versions = await corrections.load_versions(tx, {(row["dispenser"], row["prescription_number"]) for row in rows})
    return {parse_record(row).zip for row in versions if row["seq"] < separated_seq}
