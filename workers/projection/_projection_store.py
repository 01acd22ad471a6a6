"""Keep the projection's reads and writes safe from running transactions, other processes and database failovers.

Messages do not commit in the order of their sequence numbers. If 8 is visible while 7 is still being written, a cursor that moved
to 8 would lose 7. So a ``Horizon``, the newest number together with the transactions that were writing at that moment, becomes
the *safe position* only when those transactions have ended.
"""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
from functools import partial

from handlers.context import ProgramSettings
from handlers.program.policy import Policy
from store.contract import Conflict, Store, Transaction
from store.reviews import projection_progress
from store.reviews.projection_progress import Horizon, Progress
from store.reviews.spans import Position


@dataclass(slots=True)
class ProjectionStore:
    """One process's access to the projection's tables. Call ``begin_step`` before each step."""

    store: Store
    programme: ProgramSettings
    clock: Callable[[], datetime]
    machine: str
    lease_seconds: float
    safe_seq: int = 0
    """Every message up to this sequence number is committed or rolled back, so the cursor may move that far."""
    read_ahead_to: Position = field(default_factory=lambda: Position(0))
    """The end of today's records that were read ahead of an import. After a restart or a failover they are read again."""
    _awaited: Horizon = field(default_factory=Horizon)
    """The horizon that becomes the safe position when its transactions have ended."""
    _leased_until: datetime | None = None
    _version: int = 0
    """The number of writes to the projection that this process knows of, for optimistic locking."""

    @property
    def policy(self) -> Policy:
        """Return the thresholds with which results are computed."""
        return self.programme.policy

    def today(self) -> date:
        """Return the date in the program's time zone."""
        return self.policy.local_date(self.clock())

    def begin_step(self, progress: Progress, horizon: Horizon) -> None:
        """Take over what a step has just read, and advance the safe position."""
        self._version = progress.turn
        has_gone_back = horizon.seq < max(self.safe_seq, self._awaited.seq)
        if has_gone_back or horizon.server != self._awaited.server:
            # The database may have lost messages, and will give their numbers to new ones.
            self.safe_seq = 0
            self.read_ahead_to = Position(0)
            self._awaited = Horizon(server=horizon.server)
        is_still_writing = bool(self._awaited.writers & horizon.writers)
        if not is_still_writing:
            self.safe_seq = max(self.safe_seq, self._awaited.seq)
            self._awaited = horizon
        if not horizon.writers:
            self.safe_seq = max(self.safe_seq, horizon.seq)

    async def read[T](self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        """Read from a snapshot. That needs no lease."""
        return await self.store.read(unit)

    async def acquire_lease(self) -> bool:
        """Take the lease, or renew it when half of it has passed. Return False if another process holds it."""
        now = self.clock()
        duration = timedelta(seconds=self.lease_seconds)
        if self._leased_until is not None and now < self._leased_until - duration / 2:
            return True
        leased_until = now + duration
        is_acquired = await self.store.write(
            partial(projection_progress.lease, leased_by=self.machine, now=now, leased_until=leased_until)
        )
        self._leased_until = leased_until if is_acquired else None
        return is_acquired

    async def write(self, write_results: Callable[[Transaction], Awaitable[object]]) -> None:
        """Write results in one transaction, unless another process has written in the meantime.

        Raises:
            Conflict: another process has the lease, or has written since this one began to read. The results may be outdated.
            StoreAway: the step began on another database server.
        """

        async def write_if_current(tx: Transaction) -> None:
            await projection_progress.claim_write(tx, self._version, self._awaited.server)
            await write_results(tx)

        if not await self.acquire_lease():  # This renews it. A large backlog may take longer than one lease.
            raise Conflict("Another process has the lease.")
        await self.store.write(write_if_current)
        self._version += 1
