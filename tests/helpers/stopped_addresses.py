"""Addresses that bounces have stopped, as release 0.4.0 stored them."""

from datetime import UTC, datetime

from store.messaging import bounces
from store.messaging.bounces import Bounce

STOPPED = {
    "Ada@Ward.example": "5.4.316",
    "bo@ward.example": "5.1.1",
    "cy@eastward.example": "5.1.10",
    "di@clinic.example": None,
}


async def stop_addresses(tx):
    """Stop one a day, from March 1 on."""
    for day, (address, status) in enumerate(STOPPED.items(), 1):
        await bounces.suppress(tx, Bounce(address, "permanent", datetime(2026, 3, day, 17, tzinfo=UTC), day, status))
