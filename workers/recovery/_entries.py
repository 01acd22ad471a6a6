"""Tell apart the entries of the journal: copies of senders' messages, change records, and empty markers."""

from typing import Final

from workers.broker.delivery_buffer import Delivered
from workers.broker.topology import JOURNAL
from workers.recovery.journal_publisher import CHANGE_RECORD_TYPE

OFFSET_HEADER: Final = "x-stream-offset"
"""RabbitMQ's name for a position in a stream. As an argument of a consumer, it says where to begin."""


def get_offset(entry: Delivered) -> int:
    """Return the entry's position in the journal."""
    return int(entry.properties["headers"][OFFSET_HEADER])


def is_internal(entry: Delivered) -> bool:
    """Return whether this is a change record or a marker. A sender can forge their type, but not their routing key."""
    return entry.routing_key == JOURNAL


def is_change_record(entry: Delivered) -> bool:
    """Return whether the entry's body is an encrypted change record."""
    return is_internal(entry) and entry.properties.get("type") == CHANGE_RECORD_TYPE


def is_marker(entry: Delivered, marker_id: str) -> bool:
    """Return whether this is the checkpoint or end marker with the given ID."""
    return is_internal(entry) and entry.properties.get("message_id") == marker_id
