"""Sample messages, and short functions to write and read them."""

from datetime import UTC, datetime, timedelta

from messages.envelope import Envelope, Key
from store.contract import Store, Transaction
from store.messaging import dead_letters, deferred, inbox
from store.messaging.dead_letters import Reason
from store.messaging.deferred import Deferred

NOW = datetime(2026, 11, 24, 8, 41, 42, 123456, tzinfo=UTC)
WEEK = timedelta(days=7)


def later(seconds: float) -> datetime:
    """Return the moment so many seconds after NOW."""
    return NOW + timedelta(seconds=seconds)


def received_message(name: str = "m1", *, sender: str = "portal", body: bytes = b'{"x":"\xc3\xa9"}') -> Envelope:
    """Return a received message."""
    return Envelope(name, "ticket.opened", sender, body, sent_at=NOW, correlation_id="c1", reply_to="answers")


async def claim_messages(store: Store, *envelopes: Envelope) -> dict[Key, int]:
    """Claim messages in the inbox. Return the numbers of the new ones."""
    return await store.write(lambda tx: inbox.claim_all(tx, envelopes, NOW))


async def claim_message(store: Store, envelope: Envelope) -> int:
    """Claim a new message. Return its number."""
    return (await claim_messages(store, envelope))[envelope.key]


async def defer(
    store: Store, envelope: Envelope, *, due_at: datetime = NOW, waits_for: str | None = None, is_ordered: bool = False
) -> int:
    """Store a deferred message. Return its number."""
    seq = await claim_message(store, envelope)

    async def unit(tx: Transaction) -> None:
        await inbox.settle(tx, seq, "waiting", None, NOW)
        await deferred.put(
            tx, seq=seq, envelope=envelope, code="account_unknown", text="No account with this ID exists.", attempts=1,
            now=NOW, due_at=due_at, gives_up_at=NOW + WEEK, waits_for=waits_for, is_ordered=is_ordered,
        )  # fmt: skip

    await store.write(unit)
    return seq


async def lease(store: Store, *, at: datetime = NOW, seconds: float = 60, most: int = 100) -> list[Deferred]:
    """Lease the deferred messages that are due."""
    until = at + timedelta(seconds=seconds)
    return await store.write(lambda tx: deferred.lease(tx, now=at, leased_until=until, limit=most))


async def store_dead_letter(store: Store, envelope: Envelope, *, code: str = "invalid") -> int:
    """Store an open dead letter. Return its number."""
    seq = await claim_message(store, envelope)

    async def unit(tx: Transaction) -> int:
        await inbox.settle(tx, seq, "dead", None, NOW)
        reason = Reason(code, "One field is at fault.", "subject")
        await dead_letters.put(
            tx, seq=seq, envelope=envelope, reason=reason, origin="process", attempts=1, now=NOW
        )  # fmt: skip
        (row,) = [row for row in await dead_letters.list_matching(tx, dead_letters.Filter()) if row["seq"] == seq]
        return int(row["no"])

    return await store.write(unit)
