"""End the suppressions whose evidence is out of date. The relay does this every few minutes.

A *suppression* marks an address as not working. After each of its failures, the address gets no emails for a while, which is a
*pause*. The suppression ends when an email that was sent after a pause has not bounced.
"""

from datetime import datetime, timedelta

from handlers.operations.bounce_waves import BOUNCE_DELAY_MAX
from store.contract import Transaction
from store.messaging import address_pauses, bounces
from store.messaging.address_pauses import PAUSE_MAX

_RESUME_INTERVAL_MAX = timedelta(hours=1)
"""The longest time between the ends of two old pauses, so that a site with only a few tries them all on the first day."""


async def schedule_earlier_suppressions(tx: Transaction, now: datetime) -> None:
    """Give an end to the pauses of the addresses that an earlier release suppressed.

    Most of these addresses are dead. They are spread over up to 30 days, or else they would all bounce in the same week, and
    again after every pause.
    """
    old_pauses = await address_pauses.list_without_end(tx)
    if not old_pauses:
        return
    spacing = min(PAUSE_MAX / len(old_pauses), _RESUME_INTERVAL_MAX)
    for position, pause in enumerate(old_pauses):
        regular_end = pause.ends_at  # This is computed from the failure, and is not stored yet.
        ends_at = regular_end if regular_end > now else now + position * spacing
        await address_pauses.begin(tx, pause, ends_at=ends_at)


async def restore_reached_addresses(tx: Transaction, now: datetime) -> None:
    """Restore the addresses whose first email after the pause can no longer bounce."""
    sent_by = now - BOUNCE_DELAY_MAX
    for address in await address_pauses.list_reached(tx, sent_by):
        await bounces.restore_if_reached(tx, address, emailed_at=sent_by, now=now)
