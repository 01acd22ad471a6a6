"""Tell scheduled jobs whose messages we hold, so that they blame nobody for our delay (rules 12 and 42).

A dead letter names its registration or pharmacy contact only in its encrypted body. Pages need the held submissions too, so
each of those is stored with an *owner key*: a hash of its contact or, without one, of its sender. Only jobs need the held
registrations. They load them once per run, because each body is decrypted and decoded.
"""

import hashlib
from collections import defaultdict
from collections.abc import AsyncIterator, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final, Literal

from handlers.secrets import Vault
from handlers.secrets.stored_bodies import open_body
from messages.codec import Limits, decode
from messages.dispensation import DispensationFileSubmitted, DispensationFileUploaded
from messages.envelope import Envelope
from messages.message import Message, kinds, normalize_address
from store.contract import Transaction
from store.dispensing import dispensers
from store.dispensing.dispensers import Dispenser
from store.messaging import held_messages
from store.messaging.held_messages import HeldMessage

POSTPONEMENT_MAX: Final = timedelta(days=7)
"""How long after a deadline a held message postpones its consequences. One vendor can report for 500 pharmacies."""

_NO_OWNER: Final = ""
"""The owner key of a message that is no submission. A missing key, by contrast, has not been computed yet."""

_Owner = tuple[Literal["registration_id", "delegate", "owner_key"], str]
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
        return self._collect(("owner_key", key) for key in list_owner_keys(senders, contacts))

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


async def load_held_submissions(tx: Transaction, vault: Vault, numbers: Collection[str] | None = None) -> HeldMessages:
    """Return the held submissions. With ``numbers``, those that cannot belong to one of these dispensers may be left out."""
    if numbers is None:
        submissions = await held_messages.list_submissions(tx)
    else:
        submissions = await held_messages.list_submissions(tx, await _load_owner_keys_of_dispensers(tx, numbers))
    times: dict[_Owner, list[datetime]] = defaultdict(list)
    for held in submissions:
        owner_key = held.owner_key
        if owner_key is None:  # An earlier release has stored the message.
            owner_key = await _load_owner_key(tx, vault, held.seq)
        times["owner_key", owner_key].append(held.received_at)
    return HeldMessages(times)


async def _load_owner_keys_of_dispensers(tx: Transaction, numbers: Collection[str]) -> set[str]:
    by_number = await dispensers.load_by_number(tx, numbers)
    if by_number is None:  # No dispenser is registered at all.
        return set()
    return {
        key for dispenser in by_number.values() for key in list_owner_keys(dispenser.submitters, dispenser.contacts)
    }


def compute_owner_key(envelope: Envelope, vault: Vault) -> str:
    """Return a submission's owner key, or ``_NO_OWNER`` for any other message.

    A submission that a portal sent for a contact belongs to that contact, and not to the portal.
    """
    model = kinds().get(envelope.kind)
    if model is None or not _is_submission(model):
        return _NO_OWNER
    message = read_held_message(envelope, vault) if "contact" in model.model_fields else None
    contact = getattr(message, "contact", None)
    return _hash_contact(contact) if contact else _hash_owner("sender", envelope.sender)


def _is_submission(model: type[Message]) -> bool:
    return model.after_failover == "submission"


async def find_missing_owner_keys(tx: Transaction, vault: Vault, *, limit: int) -> dict[int, str]:
    """Return the owner keys of some messages that an earlier release stored without one, by sequence number."""
    return {seq: await _load_owner_key(tx, vault, seq) for seq in await held_messages.list_ownerless(tx, limit=limit)}


async def _load_owner_key(tx: Transaction, vault: Vault, seq: int) -> str:
    envelope = await held_messages.load_envelope(tx, seq)
    return _NO_OWNER if envelope is None else compute_owner_key(envelope, vault)


def list_owner_keys(senders: Iterable[str], contacts: Iterable[str]) -> list[str]:
    """Return the owner keys of these broker users and portal users."""
    return [*(_hash_owner("sender", sender) for sender in senders), *map(_hash_contact, contacts)]


def _hash_contact(address: str) -> str:
    return _hash_owner("contact", normalize_address(address))


def _hash_owner(role: Literal["sender", "contact"], name: str) -> str:
    # The hash needs no key, because the register of dispensers has the same addresses in clear text.
    return hashlib.sha256(f"{role}:{name}".encode()).hexdigest()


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
    message = None if envelope is None else read_held_message(envelope, vault)
    value: str | None = getattr(message, field, None)
    return value


def read_held_message(envelope: Envelope, vault: Vault) -> Message | None:
    """Decrypt and decode a failed message, or return None if it cannot be read."""
    try:
        return decode(open_body(envelope, vault), Limits(), is_stored=True)
    except Exception:  # noqa: BLE001 - This may be the very bug for which the message is held.
        return None


def get_file(message: Message | None) -> bytes | None:
    """Return the ASAP file that a message carries, if any."""
    if isinstance(message, DispensationFileUploaded):
        return message.content
    return message.body if isinstance(message, DispensationFileSubmitted) else None
