"""Keep only one copy of an imported fill, although a pharmacy has a DEA, an NPI and an NCPDP number (rules 48 and 130).

A record's key contains only one of these numbers, and an extract may use a different one than the pharmacy does. The
same record under another of the pharmacy's registered numbers is called its twin. Nearly always, nothing is stored
under the other numbers, which a single query shows.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from itertools import batched

from store.contract import Transaction
from store.dispensing import dispensations
from store.dispensing.dispensations import Content, LastVersion
from store.dispensing.extracts import is_imported
from store.dispensing.order import MessageStamp
from store.dispensing.record_batch import BATCH_RECORDS, RecordBatch, StoredRecord
from store.fill_rows import FillKey, RecordKey


async def move_imported_twins(
    tx: Transaction, batches: Sequence[tuple[Sequence[Content], int]], *, now: datetime
) -> None:
    """Move imported twins to the number that a pharmacy uses, so that its own records replace, revise or void them.

    Each item of ``batches`` has some records of one dispenser, and the sequence number of their message.
    """
    dispensers = {contents[0].dispenser for contents, _ in batches if contents}
    other_numbers = await _load_other_numbers(tx, dispensers)
    if not other_numbers:
        return
    contents_by_seq: dict[int, list[Content]] = defaultdict(list)
    for contents, seq in batches:
        contents_by_seq[seq] += (content for content in contents if content.dispenser in other_numbers)
    for seq, contents in contents_by_seq.items():
        for batch in batched(contents, BATCH_RECORDS):
            twins_by_key = await _load_twins(tx, batch, other_numbers)
            await _move_twins(tx, twins_by_key, now=now, seq=seq)


async def _move_twins(
    tx: Transaction, twins_by_key: Mapping[RecordKey, Mapping[FillKey, LastVersion]], *, now: datetime, seq: int
) -> None:
    moves = [
        (key, twin_key)
        for key, twins in twins_by_key.items()
        for twin_key, twin in twins.items()
        if twin.is_active and is_imported(twin.said.at)
    ]
    batch = RecordBatch(tx, now=now)
    await batch.load((key for move in moves for key in move), seq=seq)
    for key, twin_key in moves:
        twin = batch.records[twin_key]
        if key not in batch.records:  # A record under the pharmacy's own number has its own history, and stays.
            batch.copy(twin, key)
        # The void keeps the extract's time, so the twin still counts as imported.
        _void_twin(batch, twin, MessageStamp(twin.last_message.at, seq))
    await batch.save()


async def replace_twins(tx: Transaction, contents: Sequence[Content], *, now: datetime, seq: int) -> Sequence[Content]:
    """Void the twins that came with older extracts, and return the rows of this extract that should be stored.

    A row is left out if one of its twins came from the pharmacy itself or from a newer extract.
    """
    other_numbers = await _load_other_numbers(tx, {content.dispenser for content in contents})
    if not other_numbers:
        return contents
    twins_by_key = await _load_twins(tx, contents, other_numbers)
    batch = RecordBatch(tx, now=now)
    await batch.load((twin_key for twins in twins_by_key.values() for twin_key in twins), seq=seq)
    rows_to_store = []
    for content in contents:
        this_message = MessageStamp(content.reported_at, seq)
        twins = twins_by_key.get(content.identity, {})
        if all(_supersedes(this_message, twin) for twin in twins.values()):
            rows_to_store.append(content)
            _void_active_twins(batch, twins, this_message)
            twins_by_key.pop(content.identity, None)  # A later row with the same key must not void them again.
    await batch.save()
    return rows_to_store


def _supersedes(extract: MessageStamp, twin: LastVersion) -> bool:
    """Return whether the last message that contained a twin was an extract, and not a newer one than this."""
    return is_imported(twin.said.at) and twin.said <= extract


def _void_active_twins(batch: RecordBatch, twins: Mapping[FillKey, LastVersion], message: MessageStamp) -> None:
    for twin_key, twin in twins.items():
        if twin.is_active:
            _void_twin(batch, batch.records[twin_key], message)


async def _load_other_numbers(tx: Transaction, numbers: Collection[str]) -> Mapping[str, Sequence[str]]:
    """Return, for each of these numbers, the same pharmacy's other numbers under which records are stored."""
    rows = await tx.rows("other_numbers.in_use", numbers=sorted(numbers)) if numbers else ()
    other_numbers = defaultdict(list)
    for row in rows:
        other_numbers[row["number"]].append(row["other_number"])
    return other_numbers


async def _load_twins(
    tx: Transaction, contents: Sequence[Content], other_numbers: Mapping[str, Sequence[str]]
) -> dict[RecordKey, dict[FillKey, LastVersion]]:
    """Return, by the key of each record that has twins, the key and the state of each twin."""
    key_by_twin_key = {
        _build_twin_key(content, number): content.identity
        for content in contents
        for number in other_numbers.get(content.dispenser, ())
    }
    twins_by_key: dict[RecordKey, dict[FillKey, LastVersion]] = {}
    stored_twins = await dispensations.lock_last_versions(tx, key_by_twin_key)
    for twin_key, twin in stored_twins.items():
        twins_by_key.setdefault(key_by_twin_key[twin_key], {})[twin_key] = twin
    return twins_by_key


def _build_twin_key(content: Content, other_number: str) -> RecordKey:
    _own_number, prescription_number, filled_on, fill_number, quantity, partial_fill = content.identity
    return other_number, prescription_number, filled_on, fill_number, quantity, partial_fill


def _void_twin(batch: RecordBatch, twin: StoredRecord, message: MessageStamp) -> None:
    batch.void(twin, message)
    batch.mark_moved(twin)
