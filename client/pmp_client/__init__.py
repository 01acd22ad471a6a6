"""Send messages to PMP Workers from a portal or a pharmacy gateway, and receive its events.

    async with Publisher(url, app_id="portal", sealing_key=SealingKey(key_id, public_key)) as publisher:
        ticket = await publisher.call(TicketOpened, form)

The message classes are in ``pmp_client.messages``, with a module for each family, such as ``pmp_client.messages.ticket``.
``pmp_client.events`` has the classes of the events, and ``pmp_client.testing`` has fake publishers.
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
from messages.message import Message, Part
from workers.client import Event, Rejected, SealingKey, new_message_id
from workers.history_client import HistoryClient, NotAnswered, ask_privately

from .invalid_fields import raise_invalid_from
from .publisher import Publisher
from .sync_publisher import SyncPublisher

__version__ = ""  # The build fills it in.

if __name__ == "pmp_client":  # In the server's checkout, the name differs, and these classes are the server's own.
    raise_invalid_from(Message)
    raise_invalid_from(Part)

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
    "Rejected",
    "SealingKey",
    "SyncPublisher",
    "Transient",
    "Unanswered",
    "UnknownKind",
    "ask_privately",
    "new_message_id",
]
