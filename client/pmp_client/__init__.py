"""Send messages to PMP Workers from a portal or a pharmacy gateway, and receive its events.

    async with Publisher(url, app_id="portal", sealing_key=SealingKey(key_id, public_key)) as publisher:
        reply = await publisher.ask("registration.submitted", form)

The message classes are in ``pmp_client.messages``, with a module for each family, such as ``pmp_client.messages.ticket``.
"""

from messages.answer import Answer
from messages.errors import (
    BrokerAway,
    Invalid,
    Malformed,
    Misconfigured,
    NotAuthorised,
    Permanent,
    PmpError,
    Transient,
    Unanswered,
    UnknownKind,
)
from workers.client import Event, Publisher, SealingKey, new_message_id
from workers.history_client import HistoryClient, NotAnswered, ask_privately

from .sync_publisher import SyncPublisher

__all__ = [
    "Answer",
    "BrokerAway",
    "Event",
    "HistoryClient",
    "Invalid",
    "Malformed",
    "Misconfigured",
    "NotAnswered",
    "NotAuthorised",
    "Permanent",
    "PmpError",
    "Publisher",
    "SealingKey",
    "SyncPublisher",
    "Transient",
    "Unanswered",
    "UnknownKind",
    "ask_privately",
    "new_message_id",
]
