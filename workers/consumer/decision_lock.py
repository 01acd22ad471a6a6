"""Let the messages that decide about people and dispensers run one at a time.

On PostgreSQL, two transactions can miss each other's new rows. For example, an approval finds no sanction while the
sanction finds no account to suspend. Row locks cannot prevent that, so these messages take one lock before their first
statement. Sign-ins, searches and submissions never take it, and neither does any message that shares a queue with them.
"""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Final

from messages.envelope import Envelope
from messages.errors import StoreAway
from messages.message import kinds

_FAMILIES: Final = frozenset({"account", "approval", "credential", "delegate", "dispenser", "registration"})
_LISTS: Final = frozenset(
    {
        "approval.agency_list_received",
        "credential.roster_received",
        "import.accounts",
        "import.delegates",
        "import.dispensers",
        "import.invitations",
        "import.licenses",
        "import.licenses_finished",
    }
)
"""Each of these messages can decide about hundreds of records."""
_CONNECTIONS_MAX: Final = 2
"""One transaction has the lock, and the next one waits for it. The rest of the pool remains free for sign-ins and searches."""
_WAIT_SECONDS: Final = 30.0
"""This is the database's default limit for a lock. In an outage, the waits would otherwise add up to the watchdog's limit."""


def needs_lock(envelopes: Sequence[Envelope]) -> bool:
    """Return whether a transaction with these messages must take the lock."""
    return any(_is_locking(envelope.kind) for envelope in envelopes)


def _is_locking(kind: str) -> bool:
    model = kinds().get(kind)
    is_decision = model is not None and model.family in _FAMILIES and model.after_failover != "momentary"
    return is_decision or kind in _LISTS


def would_hold_lock_long(envelopes: Sequence[Envelope]) -> bool:
    """Return whether the messages need a transaction each, so that a revocation waits for only one list."""
    return len(envelopes) > 1 and any(envelope.kind in _LISTS for envelope in envelopes)


class DecisionGate:
    """Limits how many of a process's database connections wait for the lock."""

    def __init__(self) -> None:
        self._connections = asyncio.Semaphore(_CONNECTIONS_MAX)

    @asynccontextmanager
    async def admit(self, envelopes: Sequence[Envelope]) -> AsyncIterator[None]:
        """Wait until the transaction of these messages may begin.

        Raises:
            StoreAway: the transactions ahead of it are stuck.
        """
        if not needs_lock(envelopes):
            yield
            return
        try:
            async with asyncio.timeout(_WAIT_SECONDS):
                await self._connections.acquire()
        except TimeoutError:
            raise StoreAway("The database has not finished the earlier decisions of this process.") from None
        try:
            yield
        finally:
            self._connections.release()
