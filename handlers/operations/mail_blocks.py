"""Decide how long the operator alert about a block lasts.

A *block* is the refusal of our emails by the recipients' side, for example because a provider takes them for spam.

Blocked addresses are paused like any others that keep failing, so the bounces become rare although nothing is repaired. A
block therefore ends only when one of its addresses gets an email and the others stop failing, or when nobody needs to reach any
of them. A delivery alone is not enough, because another provider may have used the same status once.
"""

from collections import defaultdict
from collections.abc import Sequence
from datetime import datetime, timedelta

from store.contract import Transaction
from store.messaging import mail_blocks
from store.messaging.address_pauses import PAUSE_MAX
from store.messaging.mail_blocks import BlockedAddress

_BOUNCE_MARGIN = timedelta(days=1)
"""An email counts as delivered if its bounce is overdue by this much, judging by the address's previous bounce."""
_SAME_MAILING = timedelta(hours=1)
"""A failure this shortly before a delivery belongs to the same morning's emails."""
_STILL_FAILING_MIN = 5
"""It takes this many addresses to recognize a block. Fewer may simply be dead."""
_UNUSED_AFTER = 2 * PAUSE_MAX
"""Nothing records that a pharmacy's former contact or an applicant has gone, but we stop writing to them."""


async def count_blocked_recipients(tx: Transaction, now: datetime) -> dict[str, int]:
    """Return for the status of each stored block how many recipients it still affects, which is 0 if it is over."""
    addresses_by_status = defaultdict(list)
    for address in await mail_blocks.list_addresses(tx):
        addresses_by_status[address.status].append(address)
    return {status: _count_affected(addresses, now) for status, addresses in addresses_by_status.items()}


async def end_finished_blocks(tx: Transaction, now: datetime) -> None:
    """Record the end of the blocks that are over, so that a later failure of one address does not revive them."""
    for status, recipients in (await count_blocked_recipients(tx, now)).items():
        if recipients == 0:
            await mail_blocks.end(tx, status)


def _count_affected(addresses: Sequence[BlockedAddress], now: datetime) -> int:
    delivery_times, unreached = [], []
    for address in addresses:
        if delivered_at := _find_delivery(address, now):
            delivery_times.append(delivered_at)
        else:
            unreached.append(address)
    if delivery_times and _have_others_stopped_failing(unreached, max(delivery_times)):
        return 0
    return sum(_is_needed(address, now) for address in unreached)


def _have_others_stopped_failing(unreached: Sequence[BlockedAddress], delivered_at: datetime) -> bool:
    since = delivered_at - _SAME_MAILING
    return sum(address.failed_at >= since for address in unreached) < _STILL_FAILING_MIN


def _find_delivery(address: BlockedAddress, now: datetime) -> datetime | None:
    """Return when an address was sent its next email, if that should have bounced by now and has not."""
    sent_at = address.next_sent_at
    bounce_delay = address.failed_at - address.attempted_at
    return sent_at if sent_at is not None and now >= sent_at + bounce_delay + _BOUNCE_MARGIN else None


def _is_needed(address: BlockedAddress, now: datetime) -> bool:
    if address.is_in_use:
        return True
    has_owner_left = address.had_account  # The account was closed, or has another address now.
    return not has_owner_left and now < address.failed_at + _UNUSED_AFTER
