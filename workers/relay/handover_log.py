"""Store which e-mails were handed over to the mail server, and their results, in groups."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta

import structlog

from messages.errors import PmpError, Transient
from store.contract import Store, Transaction
from store.messaging import outbox
from store.messaging.outbox import SendingOutcome
from workers.infrastructure.metrics import count_left

log = structlog.get_logger("pmp.sending")


class LeaseLost(PmpError):
    """The lease has ended, so another process may send the e-mail."""


@dataclass(slots=True)
class _Group:
    """The changes of one transaction."""

    marks: dict[int, asyncio.Future[datetime | None]] = field(default_factory=dict)
    outcomes: list[SendingOutcome] = field(default_factory=list)
    released: list[int] = field(default_factory=list)
    acquitted: list[SendingOutcome] = field(default_factory=list)


class HandoverLog:
    """Stores marks and results at once. While one transaction commits, the next changes gather. So connections share an fsync.

    A connection gives the result of an e-mail before it asks for the next mark. One transaction holds both. So a killed process
    leaves at most one e-mail for each connection without a known result.
    """

    def __init__(self, store: Store, leased_by: str, lease: timedelta, clock: Callable[[], datetime]) -> None:
        self._store = store
        self._leased_by = leased_by
        self._lease = lease
        self._clock = clock
        self._group = _Group()
        self._held: set[int] = set()
        self._committing: asyncio.Task[PmpError | None] | None = None

    def hold(self, numbers: Iterable[int]) -> None:
        """Remember the leased e-mails. ``renewing`` keeps their leases until each is settled or released."""
        self._held = set(numbers)

    async def mark(self, number: int) -> None:
        """Mark an e-mail as handed over and renew its lease. Return after the commit.

        Raises:
            LeaseLost: another process may have the e-mail, so do not send it.
            StoreAway: the mark may be missing. Do not send the e-mail.
        """
        marked = asyncio.get_running_loop().create_future()
        self._group.marks[number] = marked
        self._commit_soon()
        leased_until = await marked
        if leased_until is None or leased_until <= self._clock():
            raise LeaseLost("The lease of this mail has ended.")

    def settle(self, outcome: SendingOutcome, acquitted: Iterable[SendingOutcome] = ()) -> None:
        """Store the result of an e-mail with the next group. ``written`` waits for it.

        ``acquitted`` replace the results of earlier e-mails, which this result shows to be wrong.
        """
        self._group.outcomes.append(outcome)
        self._group.acquitted += acquitted
        self._held.discard(outcome.no)
        self._commit_soon()

    def release(self, numbers: Iterable[int]) -> None:
        """Give e-mails back that were not sent. They are due again at once."""
        numbers = list(numbers)
        self._group.released += numbers
        self._held.difference_update(numbers)
        if numbers:
            self._commit_soon()

    async def written(self) -> None:
        """Wait until all changes so far are committed.

        Raises:
            StoreAway: the changes are kept, and stored before any other when the store is back.
        """
        while self._group.outcomes or self._group.released or self._is_committing():
            self._commit_soon()
            assert self._committing is not None
            error = await asyncio.shield(self._committing)
            if error is not None:
                raise error

    async def renewing(self) -> None:
        """Renew the leases until cancelled. So no other process sends the same e-mails while the mail server is slow."""
        while True:
            await asyncio.sleep(self._lease.total_seconds() / 3)
            until = self._clock() + self._lease
            numbers = tuple(self._held)
            with suppress(Transient):  # try again next time; each mark checks its lease
                await self._store.write(
                    lambda tx, numbers=numbers, until=until: outbox.renew_all(tx, numbers, self._leased_by, until)  # type: ignore[misc]
                )

    def _is_committing(self) -> bool:
        return self._committing is not None and not self._committing.done()

    def _commit_soon(self) -> None:
        if not self._is_committing():
            self._committing = asyncio.create_task(self._commit())

    async def _commit(self) -> PmpError | None:
        while True:
            group, self._group = self._group, _Group()
            error = await self._write(group)
            if error is not None:  # keep the results; marks are requested again
                self._group.outcomes[:0] = group.outcomes
                self._group.released[:0] = group.released
                self._group.acquitted[:0] = group.acquitted
            gathered = self._group
            if not gathered.marks and (error is not None or not (gathered.outcomes or gathered.released)):
                return error

    async def _write(self, group: _Group) -> PmpError | None:
        now = self._clock()
        until = now + self._lease

        async def unit(tx: Transaction) -> set[int]:
            await outbox.settle_all(tx, group.outcomes, self._leased_by, now)
            await outbox.acquit_all(tx, group.acquitted)
            await outbox.release_all(tx, group.released, self._leased_by)
            return await outbox.hand_over_all(tx, tuple(group.marks), self._leased_by, until)

        try:
            held = await self._store.write(unit)
        except PmpError as error:
            for marked in group.marks.values():
                if not marked.done():
                    marked.set_exception(error)
            return error
        else:
            count_left("mail", (one.state for one in group.outcomes))
            for number, marked in group.marks.items():
                if not marked.done():
                    marked.set_result(until if number in held else None)
        finally:
            for marked in group.marks.values():  # after a bug in the store no sender may wait for ever
                marked.cancel()
        for one in group.outcomes:
            log.info("mail_settled", outbox=one.no, state=one.state)
        return None
