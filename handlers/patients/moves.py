"""Find the separated namesakes who may have moved (rule 118).

A separation gives each ZIP code or street its own patient, including those that appear later. So if John Paul Smith moves, his
new fills look like a third John Smith's. An administrator then gets a possible match with each namesake whom they fit.
"""

from collections.abc import Iterable, Sequence
from itertools import permutations, product

from handlers.patients.model import ValueFrequencies, compare
from handlers.patients.namesakes import ParsedRecord, parse_record, select_distinct_records
from handlers.patients.persons import LoadedPatient, load_patients
from store.contract import Transaction
from store.patients import patients
from store.patients.patients import KEY_DIGITS
from store.reviews import corrections


async def find_possible_moves(tx: Transaction, keys: Iterable[str]) -> set[tuple[str, str]]:
    """Return the pairs of a patient at a place that is new since a separation, and another who may be that person."""
    pairs = set()
    for key in await _select_separated(tx, keys):
        people = [person for person in await load_patients(tx, [key]) if not person.is_animal]
        entries = select_distinct_records(entry for person in people for entry in person.entries)
        divided_ids = await _select_separated(tx, (patient_id for entry in entries for patient_id in entry.ids))
        for separated_id in (key, *divided_ids):
            pairs |= await _pair_newcomers(tx, separated_id, people)
    return pairs


async def _select_separated(tx: Transaction, patient_ids: Iterable[str]) -> list[str]:
    separations = await patients.load_split_keys(tx, patient_ids)
    return [patient_id for patient_id, is_separated in separations.items() if is_separated]


async def _pair_newcomers(tx: Transaction, separated_id: str, people: Sequence[LoadedPatient]) -> set[tuple[str, str]]:
    """Return the possible moves after one separation. The places are ZIP codes for a key, and streets for a longer ID."""
    is_key = len(separated_id) == KEY_DIGITS

    def list_places(entries: Iterable[ParsedRecord]) -> set[str]:
        return {entry.zip if is_key else entry.build_street_id(separated_id) for entry in entries}

    seen_places = list_places(await _load_seen_records(tx, separated_id, people))
    pairs = set()
    for person, other in permutations(people, 2):
        places = list_places(person.entries)
        is_concerned = is_key or person.decided_id in places
        is_new = is_concerned and places.isdisjoint(seen_places | list_places(other.entries))
        verdicts = (compare(*variants, ValueFrequencies()) for variants in product(person.forms, other.forms))
        if is_new and not any(verdict.is_contradicted for verdict in verdicts):
            pairs.add((person.decided_id, other.decided_id))
    return pairs


async def _load_seen_records(tx: Transaction, separated_id: str, people: Sequence[LoadedPatient]) -> list[ParsedRecord]:
    """Return the records as they were when an administrator separated the ID."""
    decisions = await patients.load_decisions(tx, [separated_id])
    separated_seq = max(past.seq for past in decisions if past.act == "told_apart")
    rows = [entry.row for person in people for entry in person.entries]
    versions = await corrections.load_versions(tx, {(row["dispenser"], row["prescription_number"]) for row in rows})
    return [parse_record(row) for row in versions if row["seq"] < separated_seq]
