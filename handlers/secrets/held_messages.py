"""Tell scheduled jobs whose messages we hold, so that they blame nobody for our delay (rules 12 and 42).

A dead letter names its registration or pharmacy contact only in its encrypted body, which is opened here. A job loads the
held messages once per run, because each body that names someone is decrypted and decoded.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final, Literal

from handlers.secrets import Vault
from handlers.secrets.stored_bodies import open_body
from messages.codec import Limits, decode
from messages.errors import Permanent
from messages.message import kinds, normalize_address
from store.contract import Transaction
from store.dispensing.dispensers import Dispenser
from store.messaging import held_messages
from store.messaging.held_messages import HeldMessage

POSTPONEMENT_MAX: Final = timedelta(days=7)
"""How long after a deadline a held message postpones its consequences. One vendor can report for 500 pharmacies."""

_Owner = tuple[Literal["registration_id", "delegate", "contact", "sender"], str]
"""Whose message it is, as a field and its value."""


@dataclass(frozen=True, slots=True)
class HeldMessages:
    """When each held message was first received, by its owner."""

    _received_at: Mapping[_Owner, Sequence[datetime]]

    def of_registration(self, registration_id: str, email: str) -> list[datetime]:
        """Return the times of the messages about a registration or its applicant's supervisors, oldest first."""
        return self._collect([("registration_id", registration_id), ("delegate", normalize_address(email))])

    def of_dispenser(self, dispenser: Dispenser) -> list[datetime]:
        """Return the times of the submissions of a dispenser's submitters and contacts, oldest first."""
        return self.of_submitters(dispenser.submitters, dispenser.contacts)

    def of_submitters(self, senders: Collection[str], contacts: Collection[str] = ()) -> list[datetime]:
        """Return the times of the submissions of these broker users and portal users, oldest first."""
        owners: list[_Owner] = [("sender", sender) for sender in senders]
        owners += [("contact", normalize_address(contact)) for contact in contacts]
        return self._collect(owners)

    def _collect(self, owners: Iterable[_Owner]) -> list[datetime]:
        return sorted(moment for owner in owners for moment in self._received_at.get(owner, ()))


async def load_held_registrations(tx: Transaction, vault: Vault) -> HeldMessages:
    """Return the held messages of applicants, and those of administrators and supervisors about applicants."""
    times: dict[_Owner, list[datetime]] = defaultdict(list)
    async for held in _iter_held(tx, "registration", "approval", "delegate"):
        if registration_id := await _read_field(tx, vault, held, "registration_id"):
            times["registration_id", registration_id].append(held.received_at)
        elif delegate := await _read_field(tx, vault, held, "delegate"):
            times["delegate", normalize_address(delegate)].append(held.received_at)
    return HeldMessages(times)


async def load_held_submissions(tx: Transaction, vault: Vault) -> HeldMessages:
    """Return the held submissions. One that a portal sent for a contact belongs to that contact, and not to the portal."""
    times: dict[_Owner, list[datetime]] = defaultdict(list)
    async for held in _iter_held(tx, "dispensation"):
        if kinds()[held.kind].after_failover != "submission":
            continue
        contact = await _read_field(tx, vault, held, "contact")
        owner: _Owner = ("contact", normalize_address(contact)) if contact else ("sender", held.sender)
        times[owner].append(held.received_at)
    return HeldMessages(times)


async def _iter_held(tx: Transaction, *families: str) -> AsyncIterator[HeldMessage]:
    """Yield the held messages of these families, except those of an unknown kind."""
    for family in families:
        for held in await held_messages.list_of_family(tx, family):
            if held.kind in kinds():
                yield held


async def _read_field(tx: Transaction, vault: Vault, held: HeldMessage, field: str) -> str | None:
    """Return a field of a held message, or None if it has no such field or cannot be read."""
    if field not in kinds()[held.kind].model_fields:
        return None
    envelope = await held_messages.load_envelope(tx, held.seq)
    if envelope is None:
        return None
    try:
        message = decode(open_body(envelope, vault), Limits())
    except Permanent:
        return None
    value: str | None = getattr(message, field)
    return value
