"""Record in the outbox table which emails were handed over to the mail server, and their results, with group commit.

A *mark* is committed just before an email's final SMTP step, so that after a crash we know that it may have been sent. To
*settle* an email is to store its result. Emails are identified by their row numbers in the outbox (``no``).
"""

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
from workers.infrastructure.metrics import count_outgoing
from workers.relay.unsent_log import UnsentLog

log = structlog.get_logger("pmp.sending")


class LeaseLost(PmpError):
    """The lease has ended, so another process may send the email."""


@dataclass(slots=True)
class _Group:
    """The changes of one transaction."""

    marks: dict[int, asyncio.Future[datetime | None]] = field(default_factory=dict)
    """The emails to mark. Each future gets the new end of the lease, or None if the lease was lost."""
    outcomes: list[SendingOutcome] = field(default_factory=list)
    released: list[int] = field(default_factory=list)
    """The emails that were not sent and are given back."""
    corrections: list[SendingOutcome] = field(default_factory=list)
    """New results for emails that were wrongly blamed for a site-wide refusal."""


class HandoverLog:
    """Writes marks and results. While one transaction commits, the next changes accumulate, so SMTP connections share an fsync.

    A connection reports the result of an email before it requests the next mark, so the result is never committed later than that
    mark. A killed process therefore leaves at most one email per connection without a known result.
    """

    def __init__(self, store: Store, leased_by: str, lease: timedelta, clock: Callable[[], datetime]) -> None:
        self._store = store
        self._leased_by = leased_by
        self._lease = lease
        self._clock = clock
        self.unsent_log = UnsentLog()
        self._group = _Group()
        self._held: set[int] = set()
        """The emails whose leases are being renewed."""
        self._retry_times: dict[int, datetime] = {}
        """When those emails of the current batch are due again that were not sent, and were not given up."""
        self._committing: asyncio.Task[PmpError | None] | None = None

    def hold(self, numbers: Iterable[int]) -> None:
        """Remember the leased emails. ``keep_renewing_leases`` keeps them until each is settled or released."""
        self._held = set(numbers)
        self._retry_times = {}

    def find_retry_time(self, numbers: Iterable[int]) -> datetime | None:
        """Return when these settled or released emails will be tried again, or None if none of them will."""
        return max((self._retry_times[number] for number in numbers if number in self._retry_times), default=None)

    async def mark(self, number: int) -> None:
        """Mark an email as handed over and renew its lease. Return after the commit.

        Raises:
            LeaseLost: another process may have the email, so do not send it.
            StoreAway: the mark may be missing. Do not send the email.
        """
        marked = asyncio.get_running_loop().create_future()
        self._group.marks[number] = marked
        self._commit_soon()
        leased_until = await marked
        if leased_until is None or leased_until <= self._clock():
            raise LeaseLost("The lease on this email has expired.")

    def settle(self, outcome: SendingOutcome, acquitted: Iterable[SendingOutcome] = ()) -> None:
        """Store the result of an email with the next group. ``written`` waits for it.

        ``acquitted`` has corrected results for earlier emails, which were wrongly blamed for a site-wide refusal.
        """
        self._group.outcomes.append(outcome)
        self._group.corrections += acquitted
        self._held.discard(outcome.no)
        if outcome.state in ("due", "unknown"):
            self._retry_times[outcome.no] = outcome.due_at
        self._commit_soon()

    def release(self, numbers: Iterable[int]) -> None:
        """Give emails back that were not sent. They are due again at once."""
        numbers = list(numbers)
        self._group.released += numbers
        self._held.difference_update(numbers)
        if numbers:
            self._retry_times |= dict.fromkeys(numbers, self._clock())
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

    async def keep_renewing_leases(self) -> None:
        """Renew the leases until canceled. So no other process sends the same emails while the mail server is slow."""
        while True:
            await asyncio.sleep(self._lease.total_seconds() / 3)
            until = self._clock() + self._lease
            numbers = tuple(self._held)
            with suppress(Transient):  # The next round tries again, and each mark checks its own lease.
                await self._renew(numbers, until)

    async def _renew(self, numbers: tuple[int, ...], until: datetime) -> None:
        await self._store.write(lambda tx: outbox.renew_all(tx, numbers, self._leased_by, until))

    def _is_committing(self) -> bool:
        return self._committing is not None and not self._committing.done()

    def _commit_soon(self) -> None:
        if not self._is_committing():
            self._committing = asyncio.create_task(self._commit())

    async def _commit(self) -> PmpError | None:
        """Write groups until nothing is pending. After an error, continue only if a sender is waiting for a mark."""
        while True:
            group = self._group
            self._group = _Group()
            error = await self._write(group)
            pending = self._group
            if error is not None:  # Put the results back in front. The senders request their marks again.
                pending.outcomes[:0] = group.outcomes
                pending.released[:0] = group.released
                pending.corrections[:0] = group.corrections
            if pending.marks:
                continue
            has_results = pending.outcomes or pending.released
            if error is not None or not has_results:
                return error

    async def _write(self, group: _Group) -> PmpError | None:
        """Commit one group, and wake the senders that wait for its marks. Return the store's error, if there is one."""
        now = self._clock()
        until = now + self._lease

        async def write_group(tx: Transaction) -> set[int]:
            await outbox.settle_all(tx, group.outcomes, self._leased_by, now)
            # The corrected emails get their last attempt back, and are due again.
            await outbox.undo_attempts(tx, group.corrections)
            await outbox.release_all(tx, group.released, self._leased_by)
            # This sets the marks, and returns the numbers of the emails on which this process still has the lease.
            return await outbox.hand_over_all(tx, tuple(group.marks), self._leased_by, until)

        try:
            still_leased = await self._store.write(write_group)
        except PmpError as error:
            for marked in group.marks.values():
                if not marked.done():
                    marked.set_exception(error)
            return error
        else:
            count_outgoing("mail", (outcome.state for outcome in group.outcomes))  # This updates the metrics.
            for number, marked in group.marks.items():
                if not marked.done():
                    marked.set_result(until if number in still_leased else None)
        finally:
            # Even after a bug in the store, no sender of this group may wait forever.
            for marked in group.marks.values():
                marked.cancel()
        for outcome in group.outcomes:
            if outcome.state != "due":  # During an outage, each email is due again every few seconds.
                log.info("mail_settled", outbox=outcome.no, state=outcome.state)
            self.unsent_log.log_result(outcome.no, outcome.state, outcome.reply)
        return None
