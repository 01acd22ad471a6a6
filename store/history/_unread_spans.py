"""Find the messages that the projection has not read yet, as ranges of sequence numbers.

For example, the projection has passed message 10, and message 13 is a file with an index of its own. The spans to scan are then
11 to 12, and 14 onward.
"""

import sys
from bisect import bisect
from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

from store.contract import Transaction

SeqSpan = tuple[int, int]
"""The first and the last sequence number of a range of messages."""


class Progress(NamedTuple):
    """How far the projection has come."""

    passed_seq: int
    """The last message that it has read."""
    newest_seq: int
    unread_seq: int | None
    """The first later message that may have records."""
    late_seq: int | None
    """The first message that stored its records after the projection had passed its number."""
    unkeyed_seq: int | None
    """The first message with records, as long as patient keys are being recomputed after an upgrade."""


class OldestRange(NamedTuple):
    """As many of the oldest unread messages as fit into a limit."""

    after_seq: int
    last_seq: int
    first_omitted_seq: int | None
    """The first unread message that is left out, if any."""


async def load_progress(tx: Transaction) -> Progress:
    """Return how far the projection has come."""
    (row,) = await tx.rows("fills.unread_messages")  # The migration creates the row.
    return Progress._make(row[column] for column in Progress._fields)


async def find_oldest_range(tx: Transaction, progress: Progress, *, limit: int) -> OldestRange:
    """Return the oldest unread messages that have at most ``limit`` records together."""
    first_omitted_seq = progress.unkeyed_seq or progress.late_seq
    overflow = await tx.row("stream.page_end", after=progress.passed_seq, upto=progress.newest_seq, limit=limit)
    if not overflow:
        return OldestRange(progress.passed_seq, progress.newest_seq, first_omitted_seq)
    return OldestRange(progress.passed_seq, overflow["seq"] - 1, first_omitted_seq or overflow["seq"])


async def find_unread_spans(tx: Transaction, progress: Progress, *, excluded_seqs: Sequence[int]) -> list[SeqSpan]:
    """Return the spans of all unread messages, including the late ones, but without some sorted sequence numbers."""
    late_seqs = {row["seq"] for row in await tx.rows("unread.late")} if progress.late_seq else set()
    spans = [(seq, seq) for seq in late_seqs]
    # The last span has no end, because on PostgreSQL a concurrent revision may give a record a newer sequence number.
    spans.append((progress.passed_seq + 1, sys.maxsize - 1))
    return await _split_at_gaps(tx, exclude_messages(excluded_seqs, spans), progress)


def exclude_messages(seqs: Sequence[int], spans: Sequence[SeqSpan]) -> list[SeqSpan]:
    """Cut sorted sequence numbers out of spans. For example, cutting 5 out of (1, 9) leaves (1, 4) and (6, 9)."""
    remaining = []
    for first, last in spans:
        excluded = seqs[bisect(seqs, first - 1) : bisect(seqs, last)]
        for before, after in pairwise([first - 1, *excluded, last + 1]):
            if after - before > 1:
                remaining.append((before + 1, after - 1))
    return remaining


async def _split_at_gaps(tx: Transaction, spans: Sequence[SeqSpan], progress: Progress) -> list[SeqSpan]:
    """Give each gap in the sequence numbers its own span.

    A gap may belong to a file that another transaction is still storing. The statements skip a span without a visible message.
    """
    boundaries = {progress.newest_seq + 1}
    for gap in await tx.rows("unread.gaps", after=progress.passed_seq):
        boundaries.update((gap["first"], gap["last"] + 1))
    starts = sorted(boundaries)
    split_spans = []
    for first, last in spans:
        inner_starts = starts[bisect(starts, first) : bisect(starts, last)]
        for start, next_start in pairwise([first, *inner_starts, last + 1]):
            split_spans.append((start, next_start - 1))
    return split_spans
