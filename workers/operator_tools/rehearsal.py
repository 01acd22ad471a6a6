"""Run failed messages with the real handlers, and keep nothing of it. So an operator sees whether a repair works."""

from __future__ import annotations

import asyncio
import json
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from store.contract import Transaction, as_moment
from store.messaging import dead_letters, deferred
from store.messaging.deferred import Deferred, envelope_of
from store.operations import message_history
from store.operations.audit import Operator
from workers.consumer.attempt import SERVICE_AWAY, Attempt, PreparedMessage
from workers.consumer.processor import Processor

_SECONDS_MAX: Final = 10.0
_PAUSE_SECONDS: Final = 0.02
"""SQLite has one writer. In the pauses the workers can write."""


@dataclass(slots=True)
class Rehearsal:
    """What would become of the messages. ``refused``, ``waiting`` and ``failed`` count by code or type of error."""

    at: datetime
    done: int = 0
    refused: Counter[str] = field(default_factory=Counter)
    waiting: Counter[str] = field(default_factory=Counter)
    failed: Counter[str] = field(default_factory=Counter)
    mails: int = 0

    @property
    def has_success(self) -> bool:
        """Return whether at least one message would succeed."""
        return self.done > 0

    def count(self, state: str, code: str, mails: int) -> None:
        """Count one message by its state."""
        if state == "done":
            self.done += 1
            self.mails += mails
        else:
            {"refused": self.refused, "waiting": self.waiting}.get(state, self.failed)[code] += 1


class _Ended(Exception):
    """Carries the result out of the transaction, so that the store rolls back."""

    def __init__(self, state: str, code: str, mails: int) -> None:
        super().__init__(state)
        self.state, self.code, self.mails = state, code, mails


async def rehearse(processor: Processor, numbers: Sequence[int]) -> Rehearsal:
    """Run dead letters again, one after the other, for 10 seconds at most. The store does not change.

    On PostgreSQL the numbers of new rows have gaps afterwards.
    """
    found, until = Rehearsal(processor.clock()), time.monotonic() + _SECONDS_MAX
    for no in numbers:
        if time.monotonic() > until:
            break
        await _rehearse_one(processor, no, found)
        await asyncio.sleep(_PAUSE_SECONDS)
    return found


async def _rehearse_one(processor: Processor, no: int, found: Rehearsal) -> None:
    store, now = processor.store, processor.clock()
    row = await store.read(lambda tx: dead_letters.get(tx, no))
    if row is None or row["state"] != "open":
        return  # another operator has decided meanwhile
    seq, envelope = int(row["seq"]), envelope_of(row)
    message = await store.read(lambda tx: message_history.get(tx, seq))
    assert message is not None
    received_at = as_moment(message["received_at"])
    gives_up_at = now + timedelta(days=processor.programme.policy.defer_days)
    waiting = Deferred(seq, envelope, "replayed", "", 0, 0, received_at, now, gives_up_at)
    attempt = Attempt([envelope], received_at, deferred=waiting)
    try:
        prepared = await processor.prepare(attempt)
        await store.write(lambda tx: _run(tx, processor, attempt, prepared, no))
    except _Ended as ended:
        found.count(ended.state, ended.code, ended.mails)
    except SERVICE_AWAY:
        raise
    except Exception as error:  # noqa: BLE001 - this is what the operator wants to know
        found.failed[type(error).__name__] += 1


async def _run(
    tx: Transaction, processor: Processor, attempt: Attempt, prepared: Sequence[PreparedMessage], no: int
) -> None:
    """Replay and handle the message, then end the transaction without a commit."""
    waiting = attempt.deferred
    assert waiting is not None
    now, until = waiting.deferred_at, waiting.gives_up_at
    operator = Operator("rehearsal", processor.programme.audit_keys)
    await dead_letters.replay(tx, no, operator=operator, why="", now=now, gives_up_at=until)
    await processor.write_outcomes(tx, attempt, prepared, now)
    raise await _ended(tx, waiting.seq)


async def _ended(tx: Transaction, seq: int) -> _Ended:
    """Return what the transaction would have stored about the message."""
    message, waits = await message_history.get(tx, seq), await deferred.reason_to_wait(tx, seq)
    assert message is not None
    answer = json.loads(message["answer"] or "{}")
    code = waits["code"] if message["state"] == "waiting" and waits is not None else answer.get("code", "")
    mails = sum(row["channel"] == "mail" for row in await tx.rows("outbox.of_message", seq=seq))
    return _Ended(message["state"], code, mails)
