"""Check the reminder about an incomplete registration just before it is sent (rule 12)."""

from __future__ import annotations

from handlers.registration.states import PENDING_STATES
from store.contract import Transaction
from store.registration import registrations


async def is_registration_waiting(tx: Transaction, registration_id: str, since: str) -> bool:
    """Return whether a registration is still in the state that it entered at ``since``, an ISO 8601 timestamp."""
    registration = await registrations.get(tx, registration_id)
    if registration is None or registration.state not in PENDING_STATES:
        return False
    return registration.state_since.isoformat() == since
