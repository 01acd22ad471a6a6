"""The actions of an operator: replay or discard dead letters, send or discard outgoing messages, read protected data.

The command line and the console call these functions. Nothing here prints, and nothing here reads a setting.
Each action is stored with the operator's name and reason.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING

from handlers.secrets import Vault
from handlers.secrets.stored_bodies import open_body
from messages.errors import Permanent
from messages.redaction import shapes_of
from store.contract import Row, Store, Transaction
from store.engines.long_reads import long_reads
from store.messaging import dead_letters, outbox
from store.messaging.dead_letters import Filter
from store.messaging.deferred import envelope_of
from store.operations.audit import Operator, record_act
from store.patients import alerts

if TYPE_CHECKING:  # most commands need no sweeps
    from handlers.sweeps import AnySweep
    from workers.scheduler.scheduler import Scheduler

_PAGE = 200
_ACTS_MAX = 20  # in one transaction, which then takes some milliseconds

Extra = Callable[[int], Mapping[str, datetime]]
"""Return more arguments for the action on the first, second, … row."""


@dataclass(frozen=True, slots=True)
class Decision:
    """The operator who decides, the reason, and the clock."""

    operator: Operator
    why: str
    now: Callable[[], datetime]

    async def record(self, tx: Transaction, act: str, about: str) -> None:
        """Store what the operator did, with the reason."""
        await record_act(tx, act, about, operator=self.operator, why=self.why, now=self.now())


@dataclass(frozen=True, slots=True)
class Action:
    """An action on rows of one table.

    Args:
        name: the action, as programs read it.
        states: the states of a row in which the action is possible.
        only_if_named: the states that ``--all-matching`` includes only if the operator names them.
        read: return one row.
        write: act on one row; return False if its state does not allow it.
    """

    name: str
    states: frozenset[str]
    only_if_named: frozenset[str]
    read: Callable[[Transaction, int], Awaitable[Row | None]]
    write: Callable[..., Awaitable[bool]]

    async def possible(self, store: Store, numbers: Sequence[int]) -> list[int]:
        """Return the rows on which the action is possible now. Change nothing."""

        async def unit(tx: Transaction) -> list[int]:
            rows = [(no, await self.read(tx, no)) for no in numbers]
            return [no for no, row in rows if row is not None and row["state"] in self.states]

        with long_reads():
            return await store.read(unit)

    async def perform(
        self, store: Store, numbers: Sequence[int], decision: Decision, extra: Extra = lambda _: {}
    ) -> AsyncIterator[tuple[int, bool]]:
        """Act on the rows in short transactions, so that workers can write in between. Yield whether it was possible."""

        async def unit(tx: Transaction, places: range) -> list[tuple[int, bool]]:
            act = partial(self.write, tx, operator=decision.operator, why=decision.why, now=decision.now())
            return [(numbers[place], await act(no=numbers[place], **extra(place))) for place in places]

        for first in range(0, len(numbers), _ACTS_MAX):
            results = await store.write(partial(unit, places=range(len(numbers))[first : first + _ACTS_MAX]))
            for result in results:
                yield result


REPLAY = Action("replay", frozenset({"open"}), frozenset(), dead_letters.get, dead_letters.replay)
DISCARD = Action("discard", frozenset({"open"}), frozenset(), dead_letters.get, dead_letters.discard)
# A held e-mail may have arrived, and a second one could do harm.
SEND_AGAIN = Action("release", outbox.RELEASABLE, frozenset({"held"}), outbox.get, outbox.release)
# A due message only waits for its turn.
NEVER_SEND = Action("discard", outbox.DISCARDABLE, frozenset({"due"}), outbox.get, outbox.discard)


def spaced(begins_at: datetime, *, per_second: float, defer_days: int) -> Extra:
    """Return when each replayed message is due. The pauses leave time for new messages."""

    def times(place: int) -> Mapping[str, datetime]:
        due_at = begins_at + timedelta(seconds=place / per_second)
        return {"due_at": due_at, "gives_up_at": due_at + timedelta(days=defer_days)}

    return times


async def matching_dead_letters(store: Store, which: Filter) -> list[Row]:
    """Return all dead letters that match, oldest first, without their bodies."""

    async def unit(tx: Transaction) -> list[Row]:
        found: list[Row] = []
        while page := await dead_letters.listed(tx, which, most=_PAGE, after=found[-1]["no"] if found else 0):
            found += page
        return found

    with long_reads():
        return await store.read(unit)


async def matching_outgoing(store: Store, action: Action, *, channel: str, name: str, state: str) -> list[int]:
    """Return the numbers of all outgoing messages that match and on which the action is possible, oldest first."""
    states = {state} if state else action.states - action.only_if_named
    with long_reads():
        return await store.read(lambda tx: outbox.matching(tx, states, channel=channel, name=name))


async def hurry_mails(store: Store, decision: Decision) -> int:
    """Make all e-mails due now that wait for their next attempt, in short transactions. Return how many."""
    hurry = partial(outbox.hurry_these, operator=decision.operator, why=decision.why, now=decision.now())
    with long_reads():
        numbers = await store.read(lambda tx: outbox.awaiting_attempt(tx, decision.now()))
        pages = (numbers[first : first + _PAGE] for first in range(0, len(numbers), _PAGE))
        return sum([await store.write(partial(hurry, numbers=page)) for page in pages])


async def read_dead_letter(store: Store, no: int, reveal: Decision | None = None) -> Row | None:
    """Return one dead letter. With a decision, store first that the operator sees its body."""

    async def unit(tx: Transaction) -> Row | None:
        row = await dead_letters.get(tx, no)
        if row is not None and reveal is not None:
            await reveal.record(tx, "dead letter revealed", f"dead letter {no}")
        return row

    return await (store.read(unit) if reveal is None else store.write(unit))


def open_dead_letter(row: Row, private_keys: dict[str, bytes], *, is_needed: bool) -> tuple[bytes, dict[str, str]]:
    """Return the body as far as it was kept, and the names of its fields with the shapes of their values.

    Raises:
        Permanent: the body is needed, but its key is not among the settings.
    """
    envelope = envelope_of(row)
    try:
        envelope = open_body(envelope, Vault(private_keys))
    except Permanent as error:
        if is_needed:
            raise
        return b"", {"body": f"{envelope.size} bytes. {error}"}
    if envelope.whole is None:
        return envelope.body, dict(shapes_of(envelope.body))
    return envelope.body, {"body": f"{envelope.size} bytes; the first {len(envelope.body)} are kept"}


async def run_sweep(store: Store, scheduler: Scheduler, sweep: AnySweep, on: date, decision: Decision) -> int | None:
    """Run a sweep for a date, and store who wanted it. Return None if it has already run for that date."""
    written = await scheduler.run_sweep(sweep, on)
    if written is not None:
        await store.write(lambda tx: decision.record(tx, "sweep run", f"{sweep.name} for {on}"))
    return written


async def read_alert(store: Store, alert_id: str, decision: Decision) -> tuple[Row, str] | None:
    """Return an alert with its text, and the patient's id. Store first that the operator sees them."""
    operator, why, now = decision.operator, decision.why, decision.now()
    return await store.write(lambda tx: alerts.reveal(tx, alert_id, operator=operator, why=why, now=now))
