"""List the attempts to process a message, for operators.

They come from three tables: the attempt log (attempts that left it unfinished), its dead letters (permanent failures),
and its row in the inbox (the final outcome). In the inbox, ``settled_at`` is NULL if the outcome was stored on receipt.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Final, Literal

from store.contract import Row, Transaction, parse_timestamp

Outcome = Literal[
    "done", "refused", "failed", "waiting", "lost", "begun", "redelivered", "given_up", "replayed", "not_recorded"
]

OUTCOME_LABELS: Final[Mapping[Outcome, str]] = {
    "done": "Processed",
    "refused": "Rejected",
    "failed": "Failed",
    "waiting": "Deferred",
    "lost": "Interrupted",
    "begun": "No result yet",
    "redelivered": "Redelivered",
    "given_up": "Abandoned",
    "replayed": "Replayed",
    "not_recorded": "Not recorded",
}
"""What people read for each outcome."""

_BETWEEN_ATTEMPTS = ("redelivered", "given_up", "replayed")
_CAUSES = {
    "begun": "The attempt is still running, or its process exited and no other process has picked up the message yet.",
    "lost": "The attempt started, but no result was recorded. The process exited, timed out or lost its connection.",
    "redelivered": (
        "No result was recorded for an earlier delivery, possibly because of a crash or a lost connection. "
        "It is not known whether processing had started."
    ),
    "not_recorded": (
        "Details of earlier attempts are not available. "
        "The attempt history has expired, or the message was processed by a version earlier than 0.4.0."
    ),
}


@dataclass(frozen=True, slots=True)
class PastAttempt:
    """One attempt, or an event between two attempts, such as a replay."""

    at: datetime | None
    """When it happened, or None if that is unknown."""
    outcome: Outcome
    """A stable code."""
    cause: str
    """An explanation for people."""
    number: int | None = None
    """The attempt's number, from 1. It is None if it is unknown, and for events between attempts."""


async def list_attempts(tx: Transaction, message: Row, *, last_cause: str) -> tuple[PastAttempt, ...]:
    """Return the attempts of a message in order.

    ``message`` is its inbox row. ``last_cause`` is the explanation to show for its final outcome.
    """
    log_rows = await tx.rows("attempt_log.of_message", sender=message["sender"], message_id=message["message_id"])
    log_rows = [row for row in log_rows if not _is_duplicate_attempt(row, message)]
    dead_letters = await tx.rows("dead_letters.of_message", seq=message["seq"])

    attempts = [_read_logged_attempt(row) for row in log_rows]
    for dead_letter in dead_letters:
        attempts.extend(_read_dead_letter(dead_letter))
    attempts.sort(key=lambda attempt: attempt.at or parse_timestamp(message["received_at"]))
    if message["state"] in ("done", "refused"):
        settled_at = parse_timestamp(message["settled_at"] or message["received_at"])
        attempts.append(PastAttempt(settled_at, message["state"], last_cause))
    _mark_lost_attempts(attempts, is_waiting=message["state"] == "waiting")

    # The query returns a row if the message arrived after the attempt log was introduced, and retention has not deleted it.
    is_older_than_log = await tx.row("attempt_log.covers", seq=message["seq"]) is None
    is_missing_from_log = not log_rows and not _was_never_deferred(message, dead_letters)
    if is_older_than_log or is_missing_from_log:
        return (PastAttempt(at=None, outcome="not_recorded", cause=_CAUSES["not_recorded"]), *attempts)
    return tuple(_number_attempts(attempts))


def _mark_lost_attempts(attempts: list[PastAttempt], *, is_waiting: bool) -> None:
    """Mark each attempt without an outcome as lost. Only the last attempt of a waiting message can still be running."""
    for index, attempt in enumerate(attempts):
        may_be_running = is_waiting and index == len(attempts) - 1
        if attempt.outcome == "begun" and not may_be_running:
            attempts[index] = replace(attempt, outcome="lost", cause=_CAUSES["lost"])


def _is_duplicate_attempt(row: Row, message: Row) -> bool:
    """Return whether an attempt began after the message had its outcome. A resent file goes through the backlog again."""
    settled_at = message["settled_at"] or message["received_at"]
    return bool(row["outcome"] == "begun" and message["state"] != "waiting" and row["noted_at"] > settled_at)


def _was_never_deferred(message: Row, dead_letters: Sequence[Row]) -> bool:
    """Return whether no attempt left the message waiting. If one did and is not logged, an older release handled it."""
    if dead_letters:
        return all(dead_letter["attempts"] <= 1 for dead_letter in dead_letters)
    return bool(message["state"] != "waiting")


def _read_logged_attempt(row: Row) -> PastAttempt:
    return PastAttempt(
        parse_timestamp(row["noted_at"]), row["outcome"], _CAUSES.get(row["outcome"]) or _format_cause(row)
    )


def _read_dead_letter(dead_letter: Row) -> Iterator[PastAttempt]:
    # The handler did not run if the broker gave up on the message, or if we did because each attempt ended the process.
    has_run = dead_letter["origin"] == "process" and dead_letter["code"] != "ends_the_process"
    cause = f"{_format_cause(dead_letter)} The message was saved as dead letter {dead_letter['no']}."
    yield PastAttempt(parse_timestamp(dead_letter["died_at"]), "failed" if has_run else "given_up", cause)
    if dead_letter["state"] == "replayed":
        yield PastAttempt(
            parse_timestamp(dead_letter["resolved_at"]), "replayed", f"Replayed by {dead_letter['resolved_by']}."
        )


def _format_cause(row: Row) -> str:
    code_location = f" Code location: {row['place']}." if row["place"] else ""
    return f"{row['text']} ({row['code']}){code_location}"


def _number_attempts(attempts: Sequence[PastAttempt]) -> Iterator[PastAttempt]:
    number = 0
    for attempt in attempts:
        if attempt.outcome in _BETWEEN_ATTEMPTS:
            yield attempt
        else:
            number += 1
            yield replace(attempt, number=number)
