"""Find registrations for sign-in, and change their passwords (rules 34 and 36).

An applicant is someone whose registration has not been decided yet. Applicants have no account, but can sign in to
follow their registration.
"""

from messages.message import normalize_address
from store.accounts import sessions
from store.contract import Conflict, Transaction
from store.registration import registrations
from store.registration.registrations import Registration


async def find_by_address(tx: Transaction, email: str) -> Registration | None:
    """Return the pending registration with this address, or None."""
    row = await tx.row("applicants.by_address", email_key=normalize_address(email))
    return None if row is None else await registrations.get(tx, row["registration_id"])


async def find_closed(tx: Transaction, email: str) -> Registration | None:
    """Return the last registration with this address, if it has ended without an account."""
    row = await tx.row("applicants.last_by_address", email_key=normalize_address(email))
    # The second query also runs for an unknown address, so that the timing does not reveal who has registered (rule 36).
    registration = await registrations.get(tx, row["registration_id"] if row else "")
    return registration if registration is not None and registration.is_closed else None


async def get_for_update(tx: Transaction, registration_id: str) -> Registration | None:
    """Return a pending registration, or None. No other transaction can change it until this one ends."""
    row = await tx.row("applicants.hold", registration_id=registration_id)
    return None if row is None else await registrations.get(tx, registration_id)


async def set_password(tx: Transaction, registration_id: str, *, password_hash: str, replaces: str | None) -> None:
    """Replace the password hash and end the applicant's sessions. ``replaces`` is the hash that the caller read.

    Raises:
        Conflict: The registration was decided, or another password was set, since the old one was read.
    """
    if not await tx.run(
        "applicants.set_password", registration_id=registration_id, password_hash=password_hash, replaces=replaces
    ):
        raise Conflict("The registration changed at the same time.")
    await sessions.end_all_for_holder(tx, registration_id)
