"""Store which addresses a block affects. A *block* is a provider's refusal of our emails, with one x.7.x status."""

from dataclasses import dataclass
from datetime import datetime

from store.contract import Transaction
from store.fields import build_from_row, run_with_attribute_parameters
from store.messaging.mail_failures import Failure


@dataclass(frozen=True, slots=True)
class BlockedAddress:
    """What has become of an address since a block affected it."""

    status: str
    failed_at: datetime
    """The time of its newest failure, with any status."""
    attempted_at: datetime
    """When the newest email that failed was sent."""
    next_sent_at: datetime | None
    """When the mail server first accepted an email to it after that failure."""
    is_in_use: bool
    """Whether it belongs to an open account or a pharmacy's contact."""
    had_account: bool
    """Whether an account has had it. Unless it is in use, that account was closed or has changed its address."""


async def add(tx: Transaction, failure: Failure) -> None:
    """Record that the address of a stored failure is affected by the block with the failure's status."""
    await run_with_attribute_parameters(tx, "mail_blocks.add", failure)


async def list_addresses(tx: Transaction) -> list[BlockedAddress]:
    """Return the addresses of all blocks whose end has not been recorded."""
    return [build_from_row(BlockedAddress, row) for row in await tx.rows("mail_blocks.addresses")]


async def end(tx: Transaction, status: str) -> None:
    """Record that the block with this status is over."""
    await tx.run("mail_blocks.end", status=status)
