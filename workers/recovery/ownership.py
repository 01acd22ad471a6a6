"""Tie a database to its RabbitMQ virtual host, so that no other database takes its messages.

Without this, one start with an unmounted disk or a mistyped ``PMP_STORE`` would empty the queues into a new database.

The database (the store) and the virtual host both keep the same random ID. The copy in RabbitMQ is called the host's
mark. A database ``is_created`` if it has no ID and was created only because none was found. It ``is_used`` if it has
received a message.
"""

from contextlib import aclosing, suppress
from dataclasses import dataclass
from datetime import datetime

from messages.errors import BrokerAway, Misconfigured
from store.contract import Store, Transaction
from store.operations.audit import Operator, record_operator_action
from store.recovery import comparison, identity
from store.recovery.identity import StoreIdentity
from workers.broker.database_marker import DatabaseMarker, MarkRefused, new_id
from workers.broker.findings import Finding, finding
from workers.broker.queue_depths import depths


@dataclass(frozen=True, slots=True)
class HostState:
    """The state of a virtual host."""

    owner: str | None
    """The ID of the database that has claimed the virtual host, or None."""
    waiting: int = 0
    """The number of messages in its queues. They are counted only if it has no owner."""


async def inspect_host(amqp_url: str) -> HostState:
    """Return the state of the virtual host. Read it before the store: whoever marks a host has stored the ID first."""
    async with aclosing(DatabaseMarker(amqp_url)) as marker:
        owner = await marker.read()
    if owner is not None:
        return HostState(owner)
    # Without a client for RabbitMQ's management API, the messages are counted over AMQP.
    return HostState(None, sum(queue.depth or 0 for queue in await depths(amqp_url, management=None)))


def find_mismatch(database: StoreIdentity, host: HostState) -> Finding | None:
    """Return why this store must not work on this host, or None if it may."""
    if host.owner is None:
        if database.is_created and host.waiting:  # The messages may be meant for a database that was not found.
            return finding("database.waiting", "database", count=host.waiting)
        return None
    if database.store_id:
        if database.store_id == host.owner:
            return None
        return finding("database.other", "database", owner=host.owner, ours=database.store_id)
    can_adopt = database.is_used and not database.is_created  # such as a backup from before databases had IDs
    return None if can_adopt else finding("database.missing", "database", owner=host.owner)


class Ownership:
    """Claims the virtual host for a store, and checks that the claim still holds."""

    def __init__(self, store: Store, amqp_url: str) -> None:
        self._store = store
        self._url = amqp_url
        self._mark = DatabaseMarker(amqp_url)
        self._store_id = ""

    async def claim(self) -> None:
        """Mark the host, or adopt its mark, or do nothing if it has ours.

        Raises:
            MarkRefused: the host is not this store's.
            BrokerAway: the broker does not answer.
            Misconfigured: the broker refuses the login.
        """
        if not self._store_id:
            stored = await self._store.read(identity.get)
            self._store_id = stored.store_id or await self._assign_first_id()
        owner = await self._mark.claim(self._store_id)
        _refuse_mismatch(StoreIdentity(self._store_id, is_created=False), HostState(owner))

    async def claim_at_start(self) -> None:
        """Like ``claim``, but only a store that was just created needs an answer. ``run_once`` checks the others later."""
        try:
            await self.claim()
        except MarkRefused:
            raise
        except BrokerAway, Misconfigured:
            if (await self._store.read(identity.get)).is_created:
                raise

    async def run_once(self) -> int:
        """Stop a process whose host was given to another database, and mark a rebuilt host again. Return 0."""
        try:
            await self.claim()
        except MarkRefused:
            raise
        except Misconfigured as error:  # the broker may be restarting
            raise BrokerAway(str(error)) from error
        return 0

    async def aclose(self) -> None:
        """Close the connection."""
        await self._mark.aclose()

    async def _assign_first_id(self) -> str:
        host = await inspect_host(self._url)
        _refuse_mismatch(await self._store.read(identity.get), host)
        return await self._store.write(lambda tx: identity.propose(tx, host.owner or new_id()))


async def refuse_other_host(store: Store, amqp_url: str) -> None:
    """Check that a store with an ID is not at the host of another. Change nothing.

    Raises:
        MarkRefused: it is.
    """
    ours = await store.read(identity.get)
    if ours.store_id:
        _refuse_mismatch(ours, await inspect_host(amqp_url))


async def flag_new_database_if_host_in_use(store: Store, amqp_url: str) -> Finding | None:
    """Flag a database that a command has just created as possibly the wrong one, unless the virtual host is unused.

    Return the reason why no process will start with this database, if it is known.
    """
    host = None
    with suppress(BrokerAway, Misconfigured):
        host = await inspect_host(amqp_url)
    problem = None if host is None else find_mismatch(StoreIdentity(), host)
    if host is None or problem is not None:
        await store.write(identity.flag_as_created)
    return problem


async def move_host(store: Store, amqp_url: str, *, operator: Operator, reason: str, now: datetime) -> str:
    """Give the host to this store, whoever had it. Return the ID of the store.

    Raises:
        MarkRefused: a process of another database has marked the host meanwhile.
    """

    async def record_claim(tx: Transaction) -> str:
        # This stores the new ID only if the database has none, and returns the ID that it has now.
        store_id = await identity.propose(tx, new_id())
        if not (await identity.get(tx)).is_used:
            # Store when this new database took over, because the journal before that time is not its own.
            await identity.begin(tx, now)
        await comparison.restart(tx, next_offset=None)  # The journal may have another database's commits.
        await record_operator_action(
            tx, "host claimed", f"database {store_id}", operator=operator, reason=reason, now=now
        )
        return store_id

    store_id = await store.write(record_claim)  # first, so that no move lacks its audit entry
    async with aclosing(DatabaseMarker(amqp_url)) as marker:
        if await marker.replace(store_id) != store_id:
            raise MarkRefused(
                "A process that uses another database is still running on this virtual host. Stop that process and try again."
            )
    return store_id


def _refuse_mismatch(ours: StoreIdentity, host: HostState) -> None:
    if problem := find_mismatch(ours, host):
        raise MarkRefused(problem.sentence)
