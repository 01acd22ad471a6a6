"""Store portal sessions (rule 120). Only the hash of a session's secret is stored (rule 38)."""

from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from messages.message import normalize_address
from store.contract import Transaction
from store.fields import read_one, run_with_attribute_parameters

Holder = Literal["account", "applicant", "link", "code", "launch"]
"""Who holds a session.

* ``account``: a user who is signed in.
* ``applicant``: someone whose registration is pending.
* ``link``: someone without an account who opened a one-time email link.
* ``code``: a user who gave the right password and must still enter the MFA code.
* ``launch``: a user who came from a patient's chart in an EHR (rule 123).
"""
_END_OF_TIME = "9999"  # Sorts after every stored timestamp.


@dataclass(frozen=True, slots=True)
class Session:
    """One session."""

    session_hash: str
    holder: Holder
    holder_id: str
    """The ID of the account or registration. It is empty for the holder of a link."""
    address: str
    """The holder's email address."""
    seen_at: datetime
    """When the session was last used."""
    ends_at: datetime


async def insert(tx: Transaction, session: Session) -> bool:
    """Store a new session. Return False if another one has its hash."""
    return await run_with_attribute_parameters(tx, "sessions.insert", session) == 1


async def get(tx: Transaction, session_hash: str) -> Session | None:
    """Return a session, even an expired one, or None."""
    return await read_one(tx, Session, "sessions.one", session_hash=session_hash)


async def save(tx: Transaction, session: Session) -> bool:
    """Store the holder and the times of a session. Return False if it has ended."""
    return await run_with_attribute_parameters(tx, "sessions.save", session) == 1


async def end(tx: Transaction, session_hash: str) -> None:
    """End one session."""
    await tx.run("sessions.end", session_hash=session_hash)


async def end_all_for_holder(tx: Transaction, holder_id: str, *, except_hash: str = "") -> None:
    """End the sessions of an account or registration, except the one with the hash ``except_hash``."""
    await tx.run("sessions.end_all_of", holder_id=holder_id, but=except_hash)


async def end_all(tx: Transaction) -> None:
    """End every session."""
    while await tx.run("sessions.forget_before", moment=_END_OF_TIME, limit=10_000):
        pass


async def delete_expired(tx: Transaction, before: datetime, *, page: int) -> int:
    """Delete up to ``page`` sessions that ended before this time. Return how many; 0 means that none are left."""
    return await tx.run("sessions.forget_before", moment=before, limit=page)


async def is_pharmacy_contact(tx: Transaction, address: str) -> bool:
    """Return whether a dispenser names this address as its contact."""
    return await tx.row("sessions.is_pharmacy_contact", address_key=normalize_address(address)) is not None


async def has_tickets(tx: Transaction, address: str) -> bool:
    """Return whether a ticket names this address as its requester."""
    return await tx.row("sessions.has_tickets", address_key=normalize_address(address)) is not None
