"""Apply a new record after the void that it replaces, although it stands before that void in its submission (rule 49).

An ASAP file groups records by patient, so the correction of a wrong patient can have its two records in either order. If the
void describes the stored record and not the new one, the meaning is clear. Otherwise the submission's order holds, so that a
record that is sent and then voided stays void.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import dropwhile, groupby
from typing import Final

from handlers.dispensing._comparison import VERSIONS_COMPARED_MAX, SentRecord, identify_fill, identify_part
from handlers.dispensing.apply_checks import StoredRun, list_records
from handlers.dispensing.differing import MINOR_FIELDS, list_differing_fields
from handlers.patients.originals import read_original
from store.contract import Transaction
from store.dispensing import stored_fills
from store.dispensing.dispensations import Content
from store.dispensing.record_batch import BATCH_RECORDS

_DETAILS: Final = (
    "PAT03", "PAT09", "PAT11", "PAT12", "PAT13", "PAT14", "PAT15", "PAT16", "PAT17", "PAT19",
    "DSP04", "DSP11", "DSP12", "DSP17", "PRE05", "PRE06",
)  # fmt: skip
"""Further fields that a pharmacy may correct: the patient's ID, names and address, the date sold, and so on."""


async def order_replacements(tx: Transaction, runs: list[StoredRun]) -> list[StoredRun]:
    """Return the runs in the order in which they must take effect."""
    if not {"new", "void"} <= {run.status for run in runs}:
        return runs
    candidates = list(_find_records_before_voids(runs))
    void_lines: dict[int, int] = {}  # By the line of each record that must follow that void.
    for start in range(0, len(candidates), BATCH_RECORDS):
        void_lines |= await _select_replacements(tx, candidates[start : start + BATCH_RECORDS])
    return _move_after_voids(runs, void_lines) if void_lines else runs


def _find_records_before_voids(runs: Sequence[StoredRun]) -> Iterator[tuple[SentRecord, list[SentRecord]]]:
    """Yield each void that follows a new record with its key, together with the records since the previous such void."""
    voided_fills = {identify_fill(content) for run in runs if run.status == "void" for content in run.contents}
    earlier_by_key = defaultdict(list)
    for record in list_records(runs, only_fills=voided_fills):
        key = identify_fill(record.content), identify_part(record.content)
        if record.status != "void":
            earlier_by_key[key].append(record)
        elif any(earlier.status == "new" for earlier in earlier_by_key[key]):
            yield record, earlier_by_key.pop(key)


async def _select_replacements(
    tx: Transaction, candidates: Sequence[tuple[SentRecord, Sequence[SentRecord]]]
) -> dict[int, int]:
    fills = await stored_fills.load_fills(tx, {void.content.identity for void, _ in candidates})
    histories = await stored_fills.load_histories(tx, (record for records in fills.values() for record in records))
    void_lines: dict[int, int] = {}
    for void, earlier in candidates:
        # Earlier versions count too, because the pharmacy may send the same correction again.
        stored = [
            version.content
            for record in fills[void.content.identity]
            if identify_part(record.content) == identify_part(void.content)
            for version in (record, *histories[record.content.identity][:VERSIONS_COMPARED_MAX])
            if version.is_active
        ]
        replacements = _list_replacements(void.content, earlier, stored)
        void_lines.update((record.line, void.line) for record in replacements)
    return void_lines


def _list_replacements(void: Content, earlier: Sequence[SentRecord], stored: Sequence[Content]) -> list[SentRecord]:
    """Return the first new record that a void is not meant for, and the records like it that follow."""
    meant = [content for content in stored if MINOR_FIELDS.issuperset(list_differing_fields(void, content))]
    others = [record for record in earlier if any(_is_closer(void, content, record.content) for content in meant)]
    return list(dropwhile(lambda record: record.status != "new", others))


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
