"""Rehearse dead letters: run them with the real handlers, and roll everything back.

This dry run shows an operator whether a repair works. As in a real replay, the dead letter becomes a deferred message
(one that waits in the database for a retry), and is handled as such.
"""

import asyncio
import json
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Final

from handlers.ordering.ordering import SUPERSEDED
from store.contract import Row, Transaction, parse_timestamp
from store.messaging import dead_letters, deferred
from store.messaging.decisions import StoredDecision
from store.messaging.deferred import Deferred, read_envelope
from store.operations import message_history
from store.operations.audit import Operator
from workers.consumer.attempt import OUTAGE_ERRORS, Attempt, PreparedMessage
from workers.consumer.processor import Processor

SECONDS_MAX: Final = 10.0
_PAUSE_SECONDS: Final = 0.02
"""SQLite has one writer. In the pauses the workers can write."""


@dataclass(frozen=True, slots=True)
class SupersededLetter:
    """A dead letter of which all or part would give way to later decisions."""

    number: int
    text: str
    """The explanation that its sender would get."""
    later_message_ids: Sequence[str]
    """An operator's command has no ID, so this can be empty."""


@dataclass(slots=True)
class Rehearsal:
    """What would become of the messages. ``refused``, ``waiting`` and ``failed`` count by code or type of error."""

    at: datetime
    done: int = 0
    refused: Counter[str] = field(default_factory=Counter)
    waiting: Counter[str] = field(default_factory=Counter)
    failed: Counter[str] = field(default_factory=Counter)
    mails: int = 0
    """The number of emails that the successful messages would send."""
    superseded: list[SupersededLetter] = field(default_factory=list)
    untried: int = 0
    """How many were left out, because the time ran out or they were no longer open."""
    partly_accepted: Counter[str] = field(default_factory=Counter)
    """Those of the successful messages of which some part would not take effect, by code."""

    @property
    def has_success(self) -> bool:
        """Return whether at least one message would succeed."""
        return self.done > 0

    @property
    def is_full_success(self) -> bool:
        """Return whether every message was tried, and would take effect in full."""
        problems = (self.refused, self.waiting, self.failed, self.superseded, self.partly_accepted, self.untried)
        return self.has_success and not any(problems)

    def count(self, state: str, code: str, mails: int) -> None:
        """Count one message by its state."""
        if state == "done":
            self.done += 1
            self.mails += mails
        elif state == "refused":
            self.refused[code] += 1
        elif state == "waiting":
            self.waiting[code] += 1
        else:
            self.failed[code] += 1


@dataclass(frozen=True, slots=True, kw_only=True)
class _Outcome:
    """What would become of one message."""

    state: str
    code: str
    mails: int = 0
    superseded: Sequence[SupersededLetter] = ()
    is_partial: bool = False


class _RollBack(Exception):
    """Carries the outcome out of the transaction, so that the store rolls back."""

    def __init__(self, outcome: _Outcome) -> None:
        super().__init__(outcome.state)
        self.outcome = outcome


async def rehearse(processor: Processor, numbers: Sequence[int], *, seconds: float = SECONDS_MAX) -> Rehearsal:
    """Run dead letters again, one after the other, and begin none after so many seconds. The store does not change.

    On PostgreSQL the numbers of new rows have gaps afterwards.
    """
    rehearsal = Rehearsal(at=processor.clock(), untried=len(numbers))
    deadline = time.monotonic() + seconds
    for number in numbers:
        if time.monotonic() > deadline:
            break
        if outcome := await _rehearse_dead_letter(processor, number):
            _add_outcome(rehearsal, outcome)
        await asyncio.sleep(_PAUSE_SECONDS)
    return rehearsal


def _add_outcome(rehearsal: Rehearsal, outcome: _Outcome) -> None:
    rehearsal.untried -= 1
    rehearsal.count(outcome.state, outcome.code, outcome.mails)
    rehearsal.superseded += outcome.superseded
    if outcome.is_partial:
        rehearsal.partly_accepted[outcome.code or "partly_accepted"] += 1


async def _rehearse_dead_letter(processor: Processor, number: int) -> _Outcome | None:
    """Return what would become of a dead letter, or None if another operator has decided on it meanwhile."""
    now = processor.clock()
    row = await processor.store.read(lambda tx: dead_letters.get(tx, number))
    if row is None or row["state"] != "open":
        return None
    attempt = await _build_attempt(processor, row, now)
    started_at = time.monotonic()
    try:
        prepared = await processor.prepare(attempt)
        await processor.store.write(lambda tx: _replay_and_roll_back(tx, processor, attempt, prepared, number))
    except _RollBack as rollback:
        limit_seconds = processor.limit_seconds
        if limit_seconds is not None and time.monotonic() - started_at > limit_seconds:
            return _Outcome(state="failed", code=f"over the time limit of {limit_seconds:g} seconds")
        return rollback.outcome
    except OUTAGE_ERRORS:  # An unavailable service says nothing about the message.
        raise
    except Exception as error:  # noqa: BLE001 - this is what the operator wants to know
        return _Outcome(state="failed", code=type(error).__name__)
    raise AssertionError("The rehearsal was not rolled back.")


async def _build_attempt(processor: Processor, dead_letter: Row, now: datetime) -> Attempt:
    """Return the first attempt at the deferred message that a replay would make of this dead letter."""
    seq = int(dead_letter["seq"])
    envelope = read_envelope(dead_letter)
    message = await processor.store.read(lambda tx: message_history.get(tx, seq))
    assert message is not None
    received_at = parse_timestamp(message["received_at"])
    deferred_message = Deferred(
        seq=seq,
        envelope=envelope,
        code="replayed",
        text="",
        attempts=0,
        lost_attempts=0,
        handed_in_at=received_at,
        deferred_at=now,
        gives_up_at=now + timedelta(days=processor.programme.policy.defer_days),
    )
    return Attempt(envelopes=[envelope], received_at=received_at, deferred=deferred_message)


async def _replay_and_roll_back(
    tx: Transaction, processor: Processor, attempt: Attempt, prepared: Sequence[PreparedMessage], number: int
) -> None:
    """Replay and handle the message, then end the transaction without a commit."""
    deferred_message = attempt.deferred
    assert deferred_message is not None
    now = deferred_message.deferred_at
    operator = Operator(name="rehearsal", audit_keys=processor.programme.audit_keys)
    await dead_letters.replay(
        tx, number, operator=operator, reason="", now=now, gives_up_at=deferred_message.gives_up_at
    )
    earlier_mails = await _count_mails(tx, deferred_message.seq)  # The sender of a file was told of its failure.
    summary = await processor.write_outcomes(tx, attempt, prepared, now)
    outcome = await _read_outcome(tx, deferred_message.seq, number, summary.superseded_by)
    raise _RollBack(replace(outcome, mails=outcome.mails - earlier_mails))


async def _count_mails(tx: Transaction, seq: int) -> int:
    return sum(row["channel"] == "mail" for row in await tx.rows("outbox.of_message", seq=seq))


async def _read_outcome(tx: Transaction, seq: int, number: int, superseded_by: Sequence[StoredDecision]) -> _Outcome:
    """Return what the transaction would have stored about the message."""
    message = await message_history.get(tx, seq)
    wait_reason = await deferred.get_deferral(tx, seq)
    assert message is not None
    answer = json.loads(message["answer"] or "{}")
    code = wait_reason["code"] if message["state"] == "waiting" and wait_reason is not None else answer.get("code", "")
    mails = await _count_mails(tx, seq)
    later_ids = [later.message_id for later in superseded_by if later.message_id]
    superseded = [SupersededLetter(number, answer["text"], later_ids)] if code == SUPERSEDED else []
    is_partial = answer.get("status") == "partly_accepted"
    return _Outcome(state=message["state"], code=code, mails=mails, superseded=superseded, is_partial=is_partial)
