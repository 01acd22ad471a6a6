"""End the suppressions whose evidence is out of date. The relay does this every few minutes."""

from __future__ import annotations

from datetime import datetime, timedelta

from handlers.operations.bounce_waves import BOUNCE_DELAY_MAX
from store.contract import Transaction
from store.messaging import address_pauses, bounces
from store.messaging.address_pauses import PAUSE_MAX

_RESUME_INTERVAL_MAX = timedelta(hours=1)
"""A site with a few old suppressions tries them all on the first day."""


async def schedule_earlier_suppressions(tx: Transaction, now: datetime) -> None:
    """Give an end to the pauses of the addresses that an earlier release suppressed.

    Most of these addresses are dead. They are spread over up to 30 days, or else they would all bounce in the same week, and
    again after every pause.
    """
    pauses = await address_pauses.list_without_end(tx)
    for position, pause in enumerate(pauses):
        interval = min(PAUSE_MAX / len(pauses), _RESUME_INTERVAL_MAX)
        ends_at = pause.ends_at if pause.ends_at > now else now + position * interval
        await address_pauses.begin(tx, pause, ends_at=ends_at)


async def restore_reached_addresses(tx: Transaction, now: datetime) -> None:
    """Restore the addresses whose first email after the pause can no longer bounce."""
    sent_by = now - BOUNCE_DELAY_MAX
    for address in await address_pauses.list_reached(tx, sent_by):
        await bounces.restore_if_reached(tx, address, emailed_at=sent_by, now=now)
