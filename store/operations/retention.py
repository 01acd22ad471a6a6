"""Delete old data of the message system, and erase old stored reports (rules 50, 60, 62 and 112).

All other tables keep their rows. ``tests/house/test_nothing_kept_is_deleted.py`` checks this for every statement.

Each function handles at most ``page`` rows from before the time ``before``. Call it until it returns 0.
"""

from collections import Counter
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import takewhile
from operator import itemgetter

from store.contract import Transaction, format_db_timestamp
from store.operations import attempt_log, clocks

_ORIGIN_COLUMNS = itemgetter("seq", "sender", "message_id", "kind", "body_bytes", "received_at", "settled_at")
_DATE_LENGTH = len("YYYY-MM-DD")
_FUTURE_AFTER = timedelta(days=2)
"""A daily job takes the beginning of its day for the current time, and may run until the next day."""


@dataclass(frozen=True, slots=True)
class _Span:
    """The next range of old rows: those with numbers above ``after``, up to and including ``upto``. ``rows`` is their count."""

    after: int
    upto: int
    rows: int


async def delete_messages(tx: Transaction, before: datetime, *, page: int, now: datetime | None = None) -> int:
    """Delete the next old messages from the inbox. Return how many were checked; 0 means that none are left.

    If a sender repeats such a message later, we do not recognize it. The table ``origins`` keeps who sent a message that took
    effect (rule 50). A daily tally counts all deleted messages. Messages without an outcome or with a dead letter stay.
    """
    span = await _next_span(
        tx, cursor_name="inbox", statement="retention.inbox_page", before=before, page=page, now=now
    )
    if span is None:
        return 0
    deleted_rows = await tx.rows("retention.forget_messages", after=span.after, upto=span.upto)
    origins = [_ORIGIN_COLUMNS(row) for row in deleted_rows if row["state"] == "done"]
    await tx.insert_all("retention.keep_origin", origins)
    # The log of a message's processing attempts is deleted together with the message.
    await attempt_log.delete(tx, [(row["sender"], row["message_id"]) for row in deleted_rows])
    tally = Counter((row["received_at"][:_DATE_LENGTH], row["kind"], row["state"]) for row in deleted_rows)
    for (day, kind, state), number in sorted(tally.items()):
        await tx.run("retention.tally", day=day, kind=kind, state=state, number=number)
    return span.rows


async def delete_sent(tx: Transaction, before: datetime, *, page: int, now: datetime | None = None) -> int:
    """Delete the next old events and answers, and the content of old emails. Return how many were checked.

    This affects only what was sent. Of an email, recipient and time stay, and the key that prevents a second one.
    """
    span = await _next_span(
        tx, cursor_name="outbox", statement="retention.outbox_page", before=before, page=page, now=now
    )
    if span is None:
        return 0
    await tx.run("retention.empty_mails", after=span.after, upto=span.upto)
    await tx.run("retention.forget_events", after=span.after, upto=span.upto)
    return span.rows


async def delete_refused(tx: Transaction, before: datetime, *, page: int) -> int:
    """Delete the next old messages that were refused. Return how many."""
    return await tx.run("retention.forget_refused", before=before, limit=page)


async def erase_reports(tx: Transaction, before: datetime, *, page: int) -> int:
    """Erase the content of the next old stored reports. Return how many. Their time and SHA-256 stay."""
    return await tx.run("retention.erase_reports", before=before, nothing=b"", limit=page)


async def count_deleted(tx: Transaction) -> dict[str, int]:
    """Return how many messages were deleted from the inbox, by outcome."""
    return {row["state"]: int(row["number"]) for row in await tx.rows("retention.tallied")}


async def _next_span(
    tx: Transaction, cursor_name: str, statement: str, before: datetime, page: int, now: datetime | None
) -> _Span | None:
    """Return the next range of old rows, or None. Move the stored cursor past it, so that no row is checked twice.

    The range ends before the first recent row, because a wrong clock may have dated a later one back. A row from the future
    holds up nothing. It was stored before the next old row, and goes with it.
    """
    cursor = await tx.row("retention.mark", chore=cursor_name)
    after = 0 if cursor is None else int(cursor["upto"])
    recent_from = format_db_timestamp(before)
    recent_to = format_db_timestamp((now or await clocks.database_time(tx)) + _FUTURE_AFTER)
    rows = await tx.rows(statement, after=after, limit=page)
    leading_rows = takewhile(lambda row: not recent_from <= row["made_at"] <= recent_to, rows)
    old_rows = [row for row in leading_rows if row["made_at"] < recent_from]
    if not old_rows:
        return None
    upto = int(old_rows[-1]["no"])
    await tx.run("retention.set_mark", chore=cursor_name, upto=upto)
    return _Span(after, upto, len(old_rows))
