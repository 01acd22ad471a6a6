"""Let reviews, accesses and viewed alerts follow a patient whose name, birth date or sex was corrected (rules 29, 104, 105).

All three are stored under the patient key, which such a correction changes. For example, a pharmacy reports Jamie as a man, her
prescriber reads that report, and the pharmacy then revises the records. Once the last record has left the former key, whatever
was stored under it until then counts for the corrected key.

A record may be corrected several times. Each former key then leads straight to the current one, if every step can be followed.

The two keys are not merged, because the former spelling may be somebody else's real name. Nothing is copied either, so a
correction that is reversed leaves no trace. The search for duplicates calls this module for each range of records.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence, Set
from datetime import date
from itertools import product
from typing import Final, NamedTuple

from handlers.patients.keys import KEY_DIGITS, Person, is_animal, patient_key
from handlers.patients.model import PROBABLE_BITS, ComparisonResult, NameVariant, ValueFrequencies, compare
from handlers.patients.namesakes import ParsedRecord, collect_name_variants, find_connected_components, parse_record
from handlers.patients.persons import load_patients
from handlers.patients.value_frequencies import load_value_frequencies
from store.contract import Row, Transaction
from store.fill_rows import PATIENT_COLUMNS
from store.patients import alerts, patients, proposals
from store.reviews import corrections, treatments
from store.reviews.corrections import Correction, Prescription
from store.reviews.spans import Span

_MISSPELLED_LEVELS: Final = frozenset({"equal", "word", "nickname", "slip"})
"""First names that are only "similar", such as Brandon and Brendon, are more likely those of twins."""


class _Move(NamedTuple):
    """An earlier version of a record, and a current record of the same prescription under another key."""

    before: ParsedRecord
    after: ParsedRecord
    via: tuple[ParsedRecord, ...] = ()
    """The versions under other keys that came between the two, oldest first."""

    @property
    def prescription(self) -> Prescription:
        return _read_prescription(self.after.row)


class FormerKey(NamedTuple):
    """What a range of records has changed about one former key."""

    key: str
    corrections: Collection[Correction]
    """The corrections that replace the stored ones."""
    stale_keys: Set[str]
    """The keys that gain or lose reviews."""
    known_alerts: Sequence[alerts.Continuation] = ()


async def find_former_keys(tx: Transaction, span: Span, reported_keys: Set[str]) -> list[FormerKey]:
    """Return the former keys that a range of records concerns. ``reported_keys`` are those of its active records."""
    changed = await corrections.find_changed_prescriptions(tx, span)
    versions, stored = await _load_related(tx, changed, reported_keys)

    moves_by_key: dict[str, list[_Move]] = {correction.former_key: [] for correction in stored}
    for move in await _find_moves(tx, versions):
        moves_by_key.setdefault(move.before.key, []).append(move)
    left_at_by_key = _find_last_changes(versions)
    return [await _decide(tx, key, moves, left_at_by_key.get(key, "")) for key, moves in sorted(moves_by_key.items())]


async def store_former_keys(tx: Transaction, former_keys: Iterable[FormerKey]) -> None:
    """Store the corrections, and flag the patients whose reviews or alerts they change."""
    for former in former_keys:
        await corrections.replace(tx, former.key, former.corrections)
        await alerts.continue_alerts(tx, former.known_alerts)
        await treatments.mark_for_recount(tx, former.stale_keys)


async def _load_related(
    tx: Transaction, prescriptions: Set[Prescription], keys: Set[str]
) -> tuple[list[Row], list[Correction]]:
    """Return the versions of these prescriptions and the corrections of these keys, and all that either leads to."""
    versions = [*await corrections.load_versions(tx, prescriptions)]
    stored: list[Correction] = []
    loaded_keys: set[str] = set()
    while new_keys := {*keys, *map(_read_key, versions)} - loaded_keys:
        loaded_keys |= new_keys
        stored += await corrections.load_by_former_keys(tx, new_keys)
        missing = {correction.prescription for correction in stored} - set(map(_read_prescription, versions))
        versions += await corrections.load_versions(tx, missing)
    return versions, stored


def _read_key(row: Row) -> str:
    return patient_key(Person(*row[PATIENT_COLUMNS]))


def _read_prescription(row: Row) -> Prescription:
    return row["dispenser"], row["prescription_number"]


def _find_last_changes(versions: Iterable[Row]) -> dict[str, str]:
    """Return for each key when the last of these records under it was revised or voided."""
    oldest_first = sorted(versions, key=lambda row: row["superseded_at"])
    return {_read_key(row): row["superseded_at"] for row in oldest_first}


async def _find_moves(tx: Transaction, versions: Iterable[Row]) -> list[_Move]:
    """Return the corrections that changed a record's key, but not its person."""
    rows_by_prescription: dict[Prescription, list[Row]] = defaultdict(list)
    for row in versions:
        if not is_animal(row["species"]):
            rows_by_prescription[_read_prescription(row)].append(row)
    moves = [move for rows in rows_by_prescription.values() for move in _pair_versions(rows)]
    counts = await _load_counts(tx, [entry for move in moves for entry in (move.before, *move.via, move.after)])
    return [move for move in moves if _keeps_person(move, counts) and not await _passes_other_patient(tx, move)]


def _pair_versions(rows: Sequence[Row]) -> Iterator[_Move]:
    """Pair each earlier version of one prescription number with each current record under another key."""
    earlier = sorted((row for row in rows if row["superseded_at"]), key=lambda row: row["version_no"])
    current = [row for row in rows if not row["superseded_at"]]
    for (index, before), after in product(enumerate(earlier), current):
        if _share_date(before, after) and _read_key(before) != _read_key(after):
            later = [row for row in earlier[index + 1 :] if _is_same_fill(before, row)]
            via = _drop_reversed([before, *later, after])[1:-1]
            yield _Move(parse_record(before), parse_record(after), tuple(map(parse_record, via)))


def _share_date(row: Row, other: Row) -> bool:
    """Return whether two records of one number are of one prescription. A pharmacy may use the number again."""
    return any(row[column] == other[column] for column in ("written_on", "filled_on"))


def _is_same_fill(row: Row, other: Row) -> bool:
    return _share_date(row, other) and any(row[column] == other[column] for column in ("fill_number", "filled_on"))


def _drop_reversed(versions: Iterable[Row]) -> list[Row]:
    """Leave out the changes that were taken back. For example, the keys A, B, C, B, D become A, B, D."""
    kept: list[Row] = []
    for row in versions:
        keys = [*map(_read_key, kept)]
        if _read_key(row) in keys:
            del kept[keys.index(_read_key(row)) :]
        kept.append(row)
    return kept


async def _load_counts(tx: Transaction, entries: Collection[ParsedRecord]) -> ValueFrequencies:
    counts = ValueFrequencies()
    if entries:
        await load_value_frequencies(tx, collect_name_variants(entries), counts)
    return counts


def _keeps_person(move: _Move, counts: ValueFrequencies) -> bool:
    """Return whether corrections of one person link all versions of a move, and do not add up to somebody else."""

    def are_linked(variant: NameVariant, other: NameVariant) -> bool:
        return _is_one_person(compare(variant, other, counts))

    earlier = [version.form for version in (move.before, *move.via)]
    people = find_connected_components([*earlier, move.after.form], are_linked)
    return len(people) == 1 and all(_fits_result(variant, move, counts) for variant in earlier)


def _fits_result(variant: NameVariant, move: _Move, counts: ValueFrequencies) -> bool:
    """Return whether a spelling is close enough to the one at which a move ends. Several steps may change more than one."""
    verdict = compare(variant, move.after.form, counts)
    return _is_one_person(verdict) or (bool(move.via) and _may_be_one_person(verdict))


def _is_one_person(verdict: ComparisonResult) -> bool:
    """Return whether two records probably describe one person, and do not differ as those of twins do."""
    last, first, birth, sex, _middle, _suffix, number = verdict.levels
    if _has_other_details(verdict) or not verdict.is_probable:
        return False
    differences = [last != "equal", first != "equal", birth != "equal", sex == "other"]
    return number == "equal" or (sum(differences) <= 1 and first in _MISSPELLED_LEVELS)


def _may_be_one_person(verdict: ComparisonResult) -> bool:
    """Return whether two records that differ in several fields are neither strangers, twins, nor parent and child."""
    last, first, birth, sex, _middle, _suffix, _number = verdict.levels
    has_other_name_and_birth = last not in _MISSPELLED_LEVELS and birth not in ("equal", "slip")
    are_strangers = verdict.stranger < PROBABLE_BITS or has_other_name_and_birth
    are_twins = first not in _MISSPELLED_LEVELS or (first != "equal" and sex == "other")
    return not (are_strangers or are_twins or birth == "generation" or _has_other_details(verdict))


def _has_other_details(verdict: ComparisonResult) -> bool:
    _last, _first, _birth, _sex, middle, _suffix, _number = verdict.levels
    return verdict.is_contradicted or middle == "slip" or "identity number" in verdict.differs


async def _passes_other_patient(tx: Transaction, move: _Move) -> bool:
    """Return whether a key on the way may be somebody else's, such as that of a twin who has her own records."""
    for index, version in enumerate(move.via):
        if not await _have_one_successor(tx, move.before.key, [_Move(move.before, version)]):
            return True
        patient_ids = await patients.find_patient_ids(tx, {version.key, move.after.key})
        is_merged = len(set(patient_ids.values())) == 1
        rest = _Move(version, move.after, move.via[index + 1 :])
        if not is_merged and not await _find_followed_until(tx, version.key, [rest], version.row["superseded_at"]):
            return True
    return False


async def _decide(tx: Transaction, key: str, moves: Sequence[_Move], left_at: str) -> FormerKey:
    """Decide whether what is stored under a former key follows its prescriptions. Its last record left at ``left_at``."""
    stored = await corrections.load_by_former_keys(tx, [key])
    followed_before = {correction.patient_key for correction in stored if correction.followed_until}
    followed_until = await _find_followed_until(tx, key, moves, left_at)
    followed = {move.after.key for move in moves} if followed_until else set()
    is_vacant = bool(followed) and not await _load_records(tx, key)
    known_alerts = await _find_known_alerts(tx, key, moves) if is_vacant else []
    return FormerKey(key, _build_corrections(moves, followed_until), followed_before | followed, known_alerts)


async def _find_followed_until(tx: Transaction, key: str, moves: Sequence[_Move], left_at: str) -> str:
    """Return the time up to which whatever was stored under a key follows these moves, or "" if nothing does."""
    if not await _have_one_successor(tx, key, moves):
        return ""
    stored = await corrections.load_by_former_keys(tx, [key])
    followed_until = max((correction.followed_until for correction in stored), default="")
    current_records = await _load_records(tx, key)
    if not current_records:
        return max(followed_until, left_at)
    # The same typo in a later fill changes nothing, but somebody else's record does.
    return followed_until if followed_until and await _fit_successor(tx, current_records, moves) else ""


async def _load_records(tx: Transaction, key: str) -> list[ParsedRecord]:
    return [entry for patient in await load_patients(tx, [key]) for entry in patient.entries if entry.key == key]


async def _have_one_successor(tx: Transaction, key: str, moves: Sequence[_Move]) -> bool:
    """Return whether a key's prescriptions all went to one patient, from whom no administrator has told it apart."""
    patient_ids = set((await patients.find_patient_ids(tx, {move.after.key for move in moves})).values())
    if len(patient_ids) != 1 or any((await patients.load_split_keys(tx, [key])).values()):
        return False
    (patient_id,) = patient_ids
    matches = await proposals.load_by_patients(tx, await patients.find_patient_id(tx, key), patient_id)
    return not any([await proposals.was_declined(tx, match) for match in matches])


async def _fit_successor(tx: Transaction, records: Collection[ParsedRecord], moves: Sequence[_Move]) -> bool:
    """Return whether each of these records describes the person to whom the prescriptions went."""
    counts = await _load_counts(tx, [*records, *(move.after for move in moves)])
    variants = collect_name_variants(records)
    return all(any(_fits_result(variant, move, counts) for move in moves) for variant in variants)


def _build_corrections(moves: Iterable[_Move], followed_until: str) -> list[Correction]:
    former_parts: dict[tuple[str, Prescription, str], set[str]] = defaultdict(set)
    for move in moves:
        parts = {former_id[KEY_DIGITS:] for former_id in move.before.ids}
        former_parts[move.before.key, move.prescription, move.after.id_by_home] |= parts
    return [
        Correction(
            key, *prescription, new_id[:KEY_DIGITS], new_id[KEY_DIGITS:], " ".join(sorted(parts)), followed_until
        )
        for (key, prescription, new_id), parts in former_parts.items()
    ]


async def _find_known_alerts(tx: Transaction, key: str, moves: Sequence[_Move]) -> list[alerts.Continuation]:
    """Return the corrected patient's new alerts that the prescriber knew under the former key, with the same fills."""
    corrected_records = {move.after.record for move in moves}
    known_alerts = []
    for patient in await load_patients(tx, {move.after.key for move in moves}):
        if corrected_records.isdisjoint(entry.record for entry in patient.entries):
            continue
        continuations = await alerts.find_continuations(tx, [key], [patient.decided_id])
        if continuations:
            added = await _select_added_records(tx, patient.entries, moves)
            known_alerts += [alert for alert in continuations if not any(_may_count(entry, alert) for entry in added)]
    return known_alerts


async def _select_added_records(
    tx: Transaction, records: Iterable[ParsedRecord], moves: Collection[_Move]
) -> list[ParsedRecord]:
    """Return the corrected patient's records that the former key's alerts did not count. They did count "same" records."""
    moved = {move.prescription for move in moves}
    others = [entry for entry in records if _read_prescription(entry.row) not in moved]
    earlier = [move.before for move in moves]
    counts = await _load_counts(tx, [*others, *earlier])
    variants = collect_name_variants(earlier)
    return [
        entry
        for entry in others
        if all(compare(entry.form, variant, counts).likeness != "same" for variant in variants)
    ]


def _may_count(entry: ParsedRecord, alert: alerts.Continuation) -> bool:
    filled_on: str = entry.row["filled_on"]
    days_supply: int = entry.row["days_supply"]
    days_until_alert = (date.fromisoformat(alert.crossing.raised_on) - date.fromisoformat(filled_on)).days
    return filled_on <= alert.current.last_on and days_until_alert < days_supply
