"""Tie a database to its virtual host, so that no other database takes its messages.

Without this, one start with an unmounted disk or a mistyped ``PMP_STORE`` would empty the queues into a new database.
"""

from __future__ import annotations

from contextlib import aclosing, suppress
from dataclasses import dataclass
from datetime import datetime

from messages.errors import BrokerAway, Misconfigured
from store.contract import Store, Transaction
from store.operations.audit import Operator, record_act
from store.recovery import identity
from store.recovery.identity import Identity
from workers.broker.database_marker import Mark, MarkRefused, new_id
from workers.broker.findings import Finding, finding
from workers.broker.queue_depths import depths


@dataclass(frozen=True, slots=True)
class Host:
    """The id in the mark of a virtual host, or else the number of its waiting messages."""

    owner: str | None
    waiting: int = 0


async def look_at_host(amqp_url: str) -> Host:
    """Return the state of the virtual host. Read it before the store: whoever marks a host has stored the id first."""
    async with aclosing(Mark(amqp_url)) as mark:
        owner = await mark.read()
    if owner is not None:
        return Host(owner)
    return Host(None, sum(queue.depth or 0 for queue in await depths(amqp_url, None)))


def mismatch(ours: Identity, host: Host) -> Finding | None:
    """Return why this store must not work on this host, or None if it may."""
    if host.owner is None:
        return finding("database.waiting", "database", count=host.waiting) if ours.is_created and host.waiting else None
    if ours.store_id:
        is_owner = ours.store_id == host.owner
        return None if is_owner else finding("database.other", "database", owner=host.owner, ours=ours.store_id)
    can_adopt = ours.is_used and not ours.is_created
    return None if can_adopt else finding("database.missing", "database", owner=host.owner)


class Ownership:
    """Claims the virtual host for a store, and checks that the claim still holds."""

    def __init__(self, store: Store, amqp_url: str) -> None:
        self._store, self._url = store, amqp_url
        self._mark = Mark(amqp_url)
        self._store_id = ""

    async def claim(self) -> None:
        """Mark the host, or adopt its mark, or do nothing if it has ours.

        Raises:
            MarkRefused: the host is not this store's.
            BrokerAway: the broker does not answer.
            Misconfigured: the broker refuses the login.
        """
        self._store_id = self._store_id or (await self._store.read(identity.get)).store_id or await self._first_id()
        _refuse(Identity(self._store_id, is_created=False), Host(await self._mark.claim(self._store_id)))

    async def claim_at_start(self) -> None:
        """Like ``claim``, but only a store that was just created needs an answer. ``run_once`` checks the others later."""
        try:
            await self.claim()
        except MarkRefused:
            raise
        except (BrokerAway, Misconfigured):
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

    async def _first_id(self) -> str:
        host = await look_at_host(self._url)
        _refuse(await self._store.read(identity.get), host)
        return await self._store.write(lambda tx: identity.propose(tx, host.owner or new_id()))


async def refuse_other_host(store: Store, amqp_url: str) -> None:
    """Check that a store with an id is not at the host of another. Change nothing.

    Raises:
        MarkRefused: it is.
    """
    ours = await store.read(identity.get)
    if ours.store_id:
        _refuse(ours, await look_at_host(amqp_url))


async def note_creation_if_in_use(store: Store, amqp_url: str) -> Finding | None:
    """Treat tables that a command made like those of a start, unless the host is unused. Return why no process will start."""
    host = None
    with suppress(BrokerAway, Misconfigured):
        host = await look_at_host(amqp_url)
    found = None if host is None else mismatch(Identity(), host)
    if host is None or found is not None:
        await store.write(identity.note_creation)
    return found


async def move_host(store: Store, amqp_url: str, *, operator: Operator, why: str, now: datetime) -> str:
    """Give the host to this store, whoever had it. Return the id of the store.

    Raises:
        MarkRefused: a process of another database has marked the host meanwhile.
    """

    async def unit(tx: Transaction) -> str:
        store_id = await identity.propose(tx, new_id())
        if not (await identity.get(tx)).is_used:
            await identity.begin(tx, now)
        await record_act(tx, "host claimed", f"database {store_id}", operator=operator, why=why, now=now)
        return store_id

    store_id = await store.write(unit)  # first, so that no move lacks its audit entry
    async with aclosing(Mark(amqp_url)) as mark:
        await mark.remove()
        if await mark.claim(store_id) != store_id:
            raise MarkRefused("A process of another database still runs on this virtual host. Stop it, and try again.")
    return store_id


def _refuse(ours: Identity, host: Host) -> None:
    if found := mismatch(ours, host):
        raise MarkRefused(found.sentence)
