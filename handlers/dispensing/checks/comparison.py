"""Compare a submission with the stored records after it has taken effect (checks R32 to R34, rule 47).

Each fill that a submission mentions is in effect as it was sent, or it gets a warning here: it is missing, different or still
active. Files, JSON records, the portal's form and the void of a whole file all use this comparison.

This module groups the records by fill and loads what is stored. ``_stored_fill.py`` decides which warning applies.
"""

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from itertools import batched
from typing import Any, NamedTuple

from handlers.dispensing.checks._stored_fill import (
    StoredFill,
    VersionsByKey,
    identify_part,
    warn_of_active_record,
)
from handlers.dispensing.checks._void_values import names_patient, repeats_values
from handlers.dispensing.checks.differing import may_correct_quantity_or_date
from handlers.dispensing.checks.register_checks import OUTDATED
from messages.asap.validation_errors import Finding
from store.contract import Transaction
from store.dispensing import stored_fills, submissions
from store.dispensing.dispensations import Content
from store.dispensing.record_batch import BATCH_RECORDS
from store.dispensing.stored_fills import Histories, StoredVersion
from store.fill_rows import normalize_prescription_number


class SentRecord(NamedTuple):
    """A record of a submission. ``pharmacy`` is the index of its pharmacy there, and ``line`` is unique there."""

    content: Content
    status: str
    pharmacy: int = 0
    line: int = 0


type Differences = dict[SentRecord, Finding]
"""The records that are not in effect as they were sent, each with its warning."""
type FillId = tuple[str, str, int]
"""The dispenser, the normalized prescription number and the fill number."""


def identify_fill(content: Content) -> FillId:
    """Return what the records of one fill have in common within a submission."""
    return content.dispenser, normalize_prescription_number(content.prescription_number), content.fill_number


async def compare_with_stored(
    tx: Transaction, records: Iterable[SentRecord], outdated: Container[SentRecord] = (), kept: Histories | None = None
) -> Differences:
    """Return the differences. Pass the records in the order in which they took effect, and all of each fill.

    ``outdated`` has the revisions and voids that a newer message overrides. For them, any difference counts, even the address.
    ``kept`` receives the histories that were read of fills with a single record, so that nobody must read them again.
    """
    records_by_fill = defaultdict(list)
    for record in records:
        records_by_fill[identify_fill(record.content)].append(record)
    sent_fills = list(records_by_fill.values())
    differences: Differences = {}
    for batch in batched(sent_fills, BATCH_RECORDS):
        differences |= await _compare_page(tx, batch, outdated, kept)
    return differences


async def find_remaining_records(tx: Transaction, voided: Sequence[Content]) -> Differences:
    """Return the differences after the void of a whole file, including the records that have since replaced one of its own."""
    voids = [SentRecord(content, "void") for content in voided]
    differences = await compare_with_stored(tx, voids)
    ambiguous = await stored_fills.select_with_other_records(tx, (content.identity for content in voided))
    unexplained = [void for void in voids if void.content.identity in ambiguous and void not in differences]
    for batch in batched(unexplained, BATCH_RECORDS):
        differences |= await _find_active_corrections(tx, batch)
    return differences


async def _find_active_corrections(tx: Transaction, voids: Sequence[SentRecord]) -> Differences:
    stored = await stored_fills.load_fills(tx, {void.content.identity for void in voids})
    return {
        void: warn_of_active_record(record, void.content)
        for void in voids
        for record in stored[void.content.identity]
        if record.is_active and may_correct_quantity_or_date(void.content, record.content)
    }


async def _compare_page(
    tx: Transaction, sent_fills: Sequence[Sequence[SentRecord]], outdated: Container[SentRecord], kept: Histories | None
) -> Differences:
    stored = await stored_fills.load_fills(tx, {record.content.identity for sent in sent_fills for record in sent})
    doubtful = [sent for sent in sent_fills if not _is_plainly_in_effect(sent, stored[sent[0].content.identity])]
    histories = await stored_fills.load_histories(tx, _select_for_history(doubtful, stored))
    if kept is not None:
        kept.update((key, history) for key, history in histories.items() if len(stored.get(key, ())) == 1)
    void_seqs = {version.seq for history in histories.values() for version in history if not version.is_active}
    void_reports = await submissions.load_reports(tx, void_seqs) if void_seqs else {}
    differences: Differences = {}
    for sent in doubtful:
        differences.update(_compare_outdated(sent, stored, outdated))
        differences.update(_compare_fill(sent, stored, histories, void_reports))
    return differences


def _is_plainly_in_effect(sent: Sequence[SentRecord], stored: Sequence[StoredVersion]) -> bool:
    """Return True for the usual fill, which has one record and one change. False proves nothing."""
    if not len(sent) == len(stored) == 1:
        return False
    may_undo_void = sent[0].status == stored[0].status == "new" and stored[0].content.revision > 1
    return not may_undo_void and _is_stored_exactly(sent[0], stored)


def _is_stored_exactly(sent: SentRecord, stored: Sequence[StoredVersion]) -> bool:
    if sent.status == "void":
        return not any(record.is_active for record in stored)
    return any(record.is_active and record.content.original == sent.content.original for record in stored)


def _select_for_history(sent_fills: Iterable[Sequence[SentRecord]], stored: VersionsByKey) -> Iterator[StoredVersion]:
    """Yield the records whose earlier versions may explain a differing duplicate, or say which of two records is older."""
    for sent in sent_fills:
        for record in sent:
            records = stored[record.content.identity]
            if len(records) > 1 or _is_differing_duplicate(record, records):
                yield from records


def _is_differing_duplicate(sent: SentRecord, stored: Sequence[StoredVersion]) -> bool:
    return sent.status == "new" and not _is_plainly_in_effect([sent], stored)


def _compare_outdated(
    sent: Sequence[SentRecord], stored: VersionsByKey, outdated: Container[SentRecord]
) -> Iterator[tuple[SentRecord, Finding]]:
    """Yield the outdated records of one fill, unless their key has ended up as the submission wants it anyway."""
    last_by_key = {record.content.identity: record for record in sent}
    for record in sent:
        key = record.content.identity
        if record in outdated and not _is_stored_exactly(last_by_key[key], stored[key]):
            yield record, OUTDATED


def _compare_fill(
    sent: Sequence[SentRecord],
    stored: VersionsByKey,
    histories: VersionsByKey,
    void_reports: Mapping[int, Mapping[str, Any]],
) -> Iterator[tuple[SentRecord, Finding]]:
    """Yield the differences of one fill. A step is one of the submission's records about a part of that fill."""
    steps_by_part = defaultdict(list)
    for record in sent:
        steps_by_part[identify_part(record.content)].append(record)
    last_statuses = {record.content.identity: record.status for record in sent}
    wanted_keys = {key for key, status in last_statuses.items() if status != "void"}
    wanted_parts = {part for part, steps in steps_by_part.items() if steps[-1].status != "void"}
    for steps in steps_by_part.values():
        fill = StoredFill(stored[steps[-1].content.identity], histories, wanted_keys, wanted_parts, void_reports)
        for record, finding in _compare_steps(steps, fill):
            if finding is not None:
                yield record, finding


def _compare_steps(steps: Sequence[SentRecord], fill: StoredFill) -> Iterator[tuple[SentRecord, Finding | None]]:
    """Check the steps that should have lasted: the final revision or void, or else the new records at the end."""
    last = steps[-1]
    if last.status == "new":
        for record in _list_last_new_records(steps):
            yield record, fill.check_record(record.content, is_revision=False)
    elif last.status == "revise":
        yield last, fill.check_record(last.content, is_revision=True)
    else:
        yield last, fill.check_void(last.content)
        for record in _list_removed_records(steps[:-1], last.content):
            yield record, fill.check_voided_record(record.content, last.content)


def _list_removed_records(earlier: Sequence[SentRecord], void: Content) -> Iterator[SentRecord]:
    """Yield the new records that a void removes, except those that were revised into a version that it may mean."""
    for record in reversed(earlier):
        if record.status == "new":
            yield record
        elif record.status == "void" or not names_patient(void) or repeats_values(void, record.content):
            return


def _list_last_new_records(steps: Sequence[SentRecord]) -> Sequence[SentRecord]:
    start = len(steps)
    while start and steps[start - 1].status == "new":
        start -= 1
    return steps[start:]
