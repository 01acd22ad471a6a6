"""Store bounced emails, and which addresses are suppressed because of them.

A suppressed address (also called marked or stopped) gets only urgent emails during its pauses (``address_pauses.py``).
"""

from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from messages.message import normalize_address
from store.contract import Row, Transaction, parse_timestamp
from store.fields import build_from_row, read_count, run_with_attribute_parameters
from store.messaging import address_pauses
from store.messaging.address_pauses import Pause
from store.operations.audit import Operator, record_operator_action


@dataclass(frozen=True, slots=True)
class Bounce:
    """One event in the history of an address: a bounce or a restoration."""

    address: str
    act: Literal["permanent", "transient", "repeated", "restored", "site"]
    """The type of event. Only earlier releases stored ``site`` and ``repeated``."""
    at: datetime
    """When the email bounced, or when the decision was made."""
    seq: int
    """The inbox number of the message that reported it, or 0 for the relay's report or an operator's decision."""
    status: str | None = None
    """The RFC 3463 status code, such as ``5.1.1``."""
    actor: str | None = None
    """Who restored the address."""
    text: str | None = None
    """Their reason."""


@dataclass(frozen=True, slots=True)
class SuppressedAddress:
    """An address that has not proved to work since the bounce that stopped it."""

    no: int
    address: str
    status: str | None
    bounced_at: datetime


@dataclass(frozen=True, slots=True)
class FailingAddress:
    """An address whose emails bounce."""

    address_key: str
    account_id: str | None
    """The open account that has the address."""
    since_at: datetime


async def lock(tx: Transaction) -> None:
    """Make other bounces wait until this transaction ends. Simultaneous ones would not see that together they are a wave."""
    await tx.row("bounces.lock")


async def record(tx: Transaction, bounce: Bounce) -> None:
    """Store an event. It is kept forever."""
    key = normalize_address(bounce.address)
    await run_with_attribute_parameters(tx, "bounces.record", bounce, address_key=key, acted_at=bounce.at)


async def suppress(tx: Transaction, bounce: Bounce) -> bool:
    """Suppress an address, and begin its first pause. Return False if a later event has already decided about it."""
    key = normalize_address(bounce.address)
    if not await run_with_attribute_parameters(tx, "bounces.mark", bounce, address_key=key, bounced_at=bounce.at):
        return False
    await address_pauses.begin(tx, Pause(key, suppressed_at=bounce.at, failed_at=bounce.at))
    return True


async def restore(tx: Transaction, address: str, now: datetime) -> bool:
    """Allow email to an address again. Return False if it was not suppressed."""
    return bool(await tx.run("bounces.restore", address_key=normalize_address(address), restored_at=now))


async def restore_if_reached(tx: Transaction, address: str, *, emailed_at: datetime, now: datetime) -> None:
    """Restore an address that is known to have received an email, unless it has failed since that email."""
    key = normalize_address(address)
    if await run_with_attribute_parameters(
        tx, "bounces.restore_if_reached", address_key=key, emailed_at=emailed_at, now=now
    ):
        await record(tx, Bounce(address, "restored", now, seq=0, actor="system", text="An email was delivered."))


async def find_suppression(tx: Transaction, address: str) -> SuppressedAddress | None:
    """Return the current suppression of an address, or None."""
    row = await tx.row("bounces.suppression", address_key=normalize_address(address))
    return None if row is None else build_from_row(SuppressedAddress, row)


async def count_suppressed(tx: Transaction) -> int:
    """Return how many addresses are suppressed."""
    return await read_count(tx, "bounces.marked_count")


async def list_suppressed(tx: Transaction) -> list[SuppressedAddress]:
    """Return all suppressed addresses, the newest first."""
    return [build_from_row(SuppressedAddress, row) for row in await tx.rows("bounces.stopped")]


async def list_suppressed_in_use(tx: Transaction) -> list[FailingAddress]:
    """Return the suppressed addresses, newest first, except those that only a closed account had or that were replaced."""
    rows = await tx.rows("bounces.stopped_with_accounts")
    return [FailingAddress(row["address_key"], row["account_id"], parse_timestamp(row["bounced_at"])) for row in rows]


async def get(tx: Transaction, row_number: int) -> Row | None:
    """Return the ``address`` and ``state`` of the current or former suppression with this row number, or None."""
    return await tx.row("bounces.get", no=row_number)


async def restore_for_operator(
    tx: Transaction, row_number: int, *, operator: Operator, reason: str, now: datetime
) -> bool:
    """Allow email to an address again, and store who decided it. Return False if it was not suppressed."""
    row = await get(tx, row_number)
    if row is None or not await restore(tx, row["address"], now):
        return False
    await record(tx, Bounce(row["address"], "restored", now, seq=0, actor=f"operator:{operator.name}", text=reason))
    # The arguments after ``tx`` are the action and its object, as the audit trail shows them.
    await record_operator_action(
        tx, "address restored", f"stopped address {row_number}", operator=operator, reason=reason, now=now
    )
    return True
