"""Apply a new record after the void that it replaces, although it stands before that void in its submission (rule 49).

An ASAP file groups records by patient, so the correction of a wrong patient can have its two records in either order. If the
void describes the stored record and not the new one, the meaning is clear. Otherwise the submission's order holds, so that a
record that is sent and then voided stays void.

Software that repeats earlier days sends a fill for Ann, its revision to Bob, and Bob's void again. Ann's record then looks like
a replacement, and only the stored history shows that it is a repetition.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import date
from itertools import chain, dropwhile, groupby, pairwise, zip_longest
from operator import attrgetter
from typing import Final, NamedTuple

from handlers.dispensing._comparison import VERSIONS_COMPARED_MAX, SentRecord, identify_fill, identify_part
from handlers.dispensing.apply_checks import StoredRun, list_records
from handlers.dispensing.differing import MINOR_FIELDS, list_differing_fields
from handlers.dispensing.record_dates import read_record_day
from handlers.patients.originals import read_original
from store.contract import Transaction
from store.dispensing import stored_fills
from store.dispensing.dispensations import Content
from store.dispensing.record_batch import BATCH_RECORDS
from store.dispensing.stored_fills import StoredVersion
from store.fill_rows import RecordKey

_DETAILS: Final = (
    "PAT03", "PAT09", "PAT11", "PAT12", "PAT13", "PAT14", "PAT15", "PAT16", "PAT17", "PAT19",
    "DSP04", "DSP11", "DSP12", "DSP17", "PRE05", "PRE06",
)  # fmt: skip
"""Further fields that a pharmacy may correct: the patient's ID, names and address, the date sold, and so on."""
_LATEST_VERSIONS_MAX: Final = 200
"""This covers a correction that is repeated every night for a month. One file may give a record 50,000 versions."""


class _Void(NamedTuple):
    """A void that follows a new record with its key."""

    record: SentRecord
    earlier: Sequence[SentRecord]
    """The records with its key since the previous such void."""
    following: SentRecord | None
    """The next record with its key."""

    def prefers_any(self, versions: Iterable[Content], *, to: Content) -> bool:
        """Return whether the void describes one of these versions, and does so better than it describes another record."""
        void = self.record.content
        meant = (version for version in versions if MINOR_FIELDS.issuperset(list_differing_fields(void, version)))
        return any(_is_closer(void, version, to) for version in meant)


async def order_replacements(tx: Transaction, runs: list[StoredRun]) -> list[StoredRun]:
    """Return the runs in the order in which they must take effect."""
    if not {"new", "void"} <= {run.status for run in runs}:
        return runs
    candidates = list(_find_voids_after_new_records(runs))
    void_lines: dict[int, int] = {}  # By the line of each record that must follow that void.
    for start in range(0, len(candidates), BATCH_RECORDS):
        void_lines |= await _select_replacements(tx, candidates[start : start + BATCH_RECORDS])
    return _move_after_voids(runs, void_lines) if void_lines else runs


def _find_voids_after_new_records(runs: Sequence[StoredRun]) -> Iterator[_Void]:
    voided_fills = {identify_fill(content) for run in runs if run.status == "void" for content in run.contents}
    records_by_key = defaultdict(list)
    for record in list_records(runs, only_fills=voided_fills):
        records_by_key[identify_fill(record.content), identify_part(record.content)].append(record)
    for records in records_by_key.values():
        earlier = []
        for record, following in zip_longest(records, records[1:]):
            if record.status != "void":
                earlier.append(record)
            elif any(other.status == "new" for other in earlier):
                yield _Void(record, earlier, following)
                earlier = []


async def _select_replacements(tx: Transaction, voids: Sequence[_Void]) -> dict[int, int]:
    fills = await stored_fills.load_fills(tx, {void.record.content.identity for void in voids})
    histories = await stored_fills.load_histories(tx, (record for records in fills.values() for record in records))
    void_lines: dict[int, int] = {}
    for void in voids:
        content = void.record.content
        own_histories = {
            record.content.identity: histories[record.content.identity][-_LATEST_VERSIONS_MAX:]
            for record in fills[content.identity]
            if identify_part(record.content) == identify_part(content)
        }
        void_lines.update((record.line, void.record.line) for record in _list_replacements(void, own_histories))
    return void_lines


def _list_replacements(void: _Void, histories: Mapping[RecordKey, Sequence[StoredVersion]]) -> list[SentRecord]:
    """Return the first new record that a void is not meant for, and the records like it that follow."""
    # Earlier versions count too, because the pharmacy may send the same correction again.
    versions = {
        version.content.original: version.content for version in chain(*histories.values()) if version.is_active
    }
    others = [record for record in void.earlier if void.prefers_any(versions.values(), to=record.content)]
    for index, record in enumerate(others[:VERSIONS_COMPARED_MAX]):
        if record.status == "new" and not _is_repetition(record, void, histories.get(record.content.identity, ())):
            return others[index:]
    return []


def _is_repetition(new: SentRecord, void: _Void, history: Sequence[StoredVersion]) -> bool:
    """Return whether a new record only repeats a step that led to the void, and so must stay before it."""
    periods = _split_at_voids(history)
    period = next((period for period in reversed(periods) if _list_since(new.content, period)), None)
    if period is None:
        return False
    since = _list_since(new.content, period)
    last = history[-1]
    is_voided = period is periods[-1] and not last.is_active
    if is_voided and (since[0].seq == last.seq or void.prefers_any([last.content], to=new.content)):
        return True  # It came together with the last void, or the version that was voided had superseded it.
    if period is not periods[-1] and void.following and _repeats(void.following, periods[-1][0]):
        return True  # The void's real replacement follows it.
    return _is_corrected_before_void(new, void, history, since)


def _is_corrected_before_void(
    new: SentRecord, void: _Void, history: Sequence[StoredVersion], since: Sequence[StoredVersion]
) -> bool:
    """Return whether the submission itself goes on to correct a new record. ``since`` begins with its stored version."""
    for record in void.earlier[-VERSIONS_COMPARED_MAX:]:
        if record.line < new.line or not void.prefers_any([record.content], to=new.content):
            continue
        is_revision = record.status == "revise"
        may_be_pickup = is_revision and _read_date_sold(record.content)
        has_followed_it = not may_be_pickup and any(_repeats(record, version) for version in since)
        if has_followed_it or (is_revision and not _revises_old_record(record, new, void, history)):
            return True
    return False


def _revises_old_record(revision: SentRecord, new: SentRecord, void: _Void, history: Sequence[StoredVersion]) -> bool:
    """Return whether a revision, when it first came, changed a version that the void already describes.

    A file that is sorted by status can have a replacement, the old record's revision at pickup, and its void.
    """
    changed = next((before for before, version in pairwise(history) if _repeats(revision, version)), history[-1])
    return changed.is_active and void.prefers_any([changed.content], to=new.content)


def _split_at_voids(history: Iterable[StoredVersion]) -> list[list[StoredVersion]]:
    """Return the versions of each period in which a record was active."""
    return [list(versions) for is_active, versions in groupby(history, attrgetter("is_active")) if is_active]


def _list_since(content: Content, versions: Iterable[StoredVersion]) -> list[StoredVersion]:
    return list(dropwhile(lambda version: not _agree(content, version.content), versions))


def _repeats(record: SentRecord, version: StoredVersion) -> bool:
    if record.status != version.status or not version.is_active or not _agree(record.content, version.content):
        return False
    return _read_date_sold(record.content) == _read_date_sold(version.content)


def _read_date_sold(content: Content) -> date | None:
    return read_record_day(read_original(content.original), "DSP17")


def _agree(one: Content, other: Content) -> bool:
    """Return whether no field has different values in two records."""
    return one.original == other.original or not _is_closer(one, one, other)


def _is_closer(void: Content, stored: Content, new: Content) -> bool:
    """Return whether a void agrees with the stored record in a field in which the new record has another value."""
    contrary_fields = set(list_differing_fields(void, new)).intersection(list_differing_fields(stored, new))
    if contrary_fields.difference(list_differing_fields(void, stored)):
        return True
    readers = [read_original(content.original) for content in (void, stored, new)]
    for field in _DETAILS:
        in_void, in_stored, in_new = (read(field).casefold() for read in readers)
        if in_void and in_new and in_void == in_stored != in_new:
            return True
    return False


def _move_after_voids(runs: Sequence[StoredRun], void_lines: dict[int, int]) -> list[StoredRun]:
    postponed: dict[int, list[SentRecord]] = defaultdict(list)
    ordered = []
    for record in list_records(runs):
        if record.line in void_lines:
            postponed[void_lines[record.line]].append(record)
        else:
            ordered += [record, *postponed.pop(record.line, ())]
    new_runs = []
    for _, group in groupby(ordered, lambda record: (record.pharmacy, record.status, record.content.dispenser)):
        contents, statuses, pharmacies, lines = zip(*group, strict=True)
        new_runs.append(StoredRun(pharmacies[0], statuses[0], contents, lines))
    return new_runs
