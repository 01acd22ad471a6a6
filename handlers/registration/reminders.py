"""Check the reminders about registrations, link requests and role changes just before they are sent (rule 12)."""

from __future__ import annotations

from handlers.registration.states import PENDING_STATES
from store.accounts import change_requests, delegates
from store.contract import Transaction
from store.registration import registrations


async def is_registration_waiting(tx: Transaction, registration_id: str, since: str) -> bool:
    """Return whether a registration is still in the state that it entered at ``since``, an ISO 8601 timestamp."""
    registration = await registrations.get(tx, registration_id)
    if registration is None or registration.state not in PENDING_STATES:
        return False
    return registration.state_since.isoformat() == since


async def is_link_requested(tx: Transaction, link_name: str) -> bool:
    """Return whether a link still awaits a decision. Its name is the IDs of the delegate and the supervisor, with a space."""
    delegate_id, _, supervisor_id = link_name.partition(" ")
    return await delegates.get_request(tx, delegate_id, supervisor_id) is not None


async def is_change_open(tx: Transaction, change_id: str) -> bool:
    """Return whether a change request has not ended."""
    request = await change_requests.get(tx, change_id)
    return request is not None and request.state == "open"
