"""List the attempts of a message, from the attempt log, its dead letters and its outcome in the inbox."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Final, Literal

from store.contract import Row, Transaction, as_moment

Outcome = Literal[
    "done", "refused", "failed", "waiting", "lost", "begun", "redelivered", "given_up", "replayed", "not_recorded"
]

WORDS: Final[Mapping[Outcome, str]] = {
    "done": "Done",
    "refused": "Refused",
    "failed": "Failed",
    "waiting": "Had to wait",
    "lost": "Lost",
    "begun": "No outcome yet",
    "redelivered": "Delivered again",
    "given_up": "Given up",
    "replayed": "Replayed",
    "not_recorded": "Not recorded",
}
"""What people read for each outcome."""

_BETWEEN_ATTEMPTS = ("redelivered", "given_up", "replayed")
_CAUSES = {
    "begun": "It is running, or its process has ended and no other has taken it yet.",
    "lost": "It began and stored no outcome: its process ended, or lost its turn or its connection.",
    "redelivered": "An earlier delivery stored no outcome, as after a crash or a lost connection. "
    "Whether an attempt had begun is not known.",
    "not_recorded": "Earlier attempts, if there were any, are not recorded. "
    "A release before 0.4.0 handled this message, or its retention period is over.",
}


@dataclass(frozen=True, slots=True)
class PastAttempt:
    """One attempt, or what happened between two. ``outcome`` never changes, ``cause`` is for people.

    ``at`` and ``number`` are None where they are unknown. What is no attempt, such as a replay, has no number either.
    """

    at: datetime | None
    outcome: Outcome
    cause: str
    number: int | None = None


async def attempts_of(tx: Transaction, message: Row, *, last_cause: str) -> tuple[PastAttempt, ...]:
    """Return the attempts in order. ``last_cause`` is the reason that a finished message was answered with."""
    logged = await tx.rows("attempt_log.of_message", sender=message["sender"], message_id=message["message_id"])
    logged = [row for row in logged if not _is_of_duplicate(row, message)]
    letters = await tx.rows("dead_letters.of_message", seq=message["seq"])
    found = [*map(_logged, logged), *(one for letter in letters for one in _of_letter(letter))]
    found.sort(key=lambda one: one.at or as_moment(message["received_at"]))
    if message["state"] in ("done", "refused"):
        found.append(
            PastAttempt(as_moment(message["settled_at"] or message["received_at"]), message["state"], last_cause)
        )
    for place, one in enumerate(found):
        if one.outcome == "begun" and (place < len(found) - 1 or message["state"] != "waiting"):
            found[place] = replace(one, outcome="lost", cause=_CAUSES["lost"])
    if await tx.row("attempt_log.covers", seq=message["seq"]) is None or not (logged or _is_plain(message, letters)):
        return (PastAttempt(None, "not_recorded", _CAUSES["not_recorded"]), *found)
    return tuple(_numbered(found))


def _is_of_duplicate(row: Row, message: Row) -> bool:
    """Return whether an attempt began after the message had its outcome. A repeated file takes a turn like any other."""
    settled_at = message["settled_at"] or message["received_at"]
    return bool(row["outcome"] == "begun" and message["state"] != "waiting" and row["noted_at"] > settled_at)


def _is_plain(message: Row, letters: Sequence[Row]) -> bool:
    """Return whether no attempt left the message waiting. If one did and the log lacks it, an older process ran beside us."""
    if letters:
        return all(letter["attempts"] <= 1 for letter in letters)
    return bool(message["state"] != "waiting")


def _logged(row: Row) -> PastAttempt:
    return PastAttempt(as_moment(row["noted_at"]), row["outcome"], _CAUSES.get(row["outcome"]) or _cause(row))


def _of_letter(letter: Row) -> Iterator[PastAttempt]:
    has_run = letter["origin"] == "process" and letter["code"] != "ends_the_process"
    cause = f"{_cause(letter)} It became dead letter {letter['no']}."
    yield PastAttempt(as_moment(letter["died_at"]), "failed" if has_run else "given_up", cause)
    if letter["state"] == "replayed":
        yield PastAttempt(as_moment(letter["resolved_at"]), "replayed", f"By {letter['resolved_by']}.")


def _cause(row: Row) -> str:
    place = f" Place: {row['place']}." if row["place"] else ""
    return f"{row['text']} ({row['code']}){place}"


def _numbered(attempts: Sequence[PastAttempt]) -> Iterator[PastAttempt]:
    number = 0
    for one in attempts:
        if one.outcome in _BETWEEN_ATTEMPTS:
            yield one
        else:
            number += 1
            yield replace(one, number=number)
