"""Hold a message's body and its AMQP properties as plain values.

Only standard AMQP properties are used, so a client in any language needs no special wrapper. They correspond to
CloudEvents attributes: ``message_id`` is id, ``kind`` is type, ``sender`` is source, and ``sent_at`` is time.
"""

import hashlib
import json
from dataclasses import dataclass, replace
from datetime import datetime
from typing import NamedTuple

JSON = "application/json"
ASAP = "text/x-asap"
BYTES = "application/octet-stream"
"""The HTTP API accepts this as any message's content type, because generated clients send files with no other type."""
UNKNOWN_SENDER = "unknown sender"
"""The sender of messages without ``user_id``. Only ``user_id`` is certain, because RabbitMQ checks it."""
MESSAGE_ID_BYTES_MAX = 255
"""AMQP's limit for a short string, in UTF-8."""
BEGINNING_BYTES = 4096
"""How much of a body is stored if it is too large to be processed."""

Key = tuple[str, str]
"""Sender and message ID. Together they identify a message."""


class OriginalBody(NamedTuple):
    """The size and digest of a body as it was sent. They are kept when the body itself is not."""

    size: int
    digest: str


@dataclass(frozen=True, slots=True)
class Envelope:
    """Hold one message as it arrived, before it is decoded.

    ``sender`` is the broker user (``user_id``, which RabbitMQ checks), or ``UNKNOWN_SENDER``.
    Two messages with the same sender and ``message_id`` are the same message.
    """

    message_id: str
    kind: str
    """The message type, such as ``ticket.opened``."""
    sender: str
    body: bytes
    content_type: str = JSON
    content_encoding: str = ""
    sent_at: datetime | None = None
    app_id: str = ""
    correlation_id: str = ""
    reply_to: str = ""
    file_name: str = ""
    has_own_id: bool = True
    """False if the sender gave no ``message_id``, so that it was derived from the content."""
    original_id: str = ""
    """The sender's ID, if ``message_id`` had to be changed because another message already had it."""
    whole: OriginalBody | None = None
    """Set if ``body`` is no longer the original, because it was truncated, encrypted or removed."""
    sealed_with: str = ""
    """The ID of the key with which ``body`` is encrypted. Empty if it is not encrypted."""

    @property
    def size(self) -> int:
        """Return how many bytes were sent, even if not all are kept."""
        return len(self.body) if self.whole is None else self.whole.size

    @property
    def key(self) -> Key:
        """Return what identifies the message: its sender and ID."""
        return self.sender, self.message_id

    @property
    def own_id(self) -> str:
        """Return the ID that the sender gave, which the reply refers to. Empty if the sender gave none."""
        return (self.original_id or self.message_id) if self.has_own_id else ""

    def digest(self) -> str:
        """Return the digest of the content. It shows whether two messages with the same ID are the same."""
        return compute_digest(self.body, self.kind) if self.whole is None else self.whole.digest

    def with_derived_id(self) -> Envelope:
        """Give a message without ``message_id`` an ID that is computed from its content, so that it can be stored."""
        content = f"{self.sender}\0{self.kind}\0{self.sent_at}\0{self.digest()}"
        return replace(self, message_id=f"none:{hashlib.sha256(content.encode()).hexdigest()[:32]}", has_own_id=False)

    def with_reused_id(self) -> Envelope:
        """Change the ID of a message if another message already has it, so that both can be stored."""
        return replace(self, message_id=derive_reused_id(self.message_id, self.digest()), original_id=self.own_id)

    def properties_json(self) -> str:
        """Return all properties as JSON, without the body. ``from_properties`` reads them."""
        is_changed = self.whole is not None or self.sealed_with
        body_properties = {"whole": self.whole, "sealed_with": self.sealed_with} if is_changed else {}
        return json.dumps(
            {
                "content_type": self.content_type,
                "content_encoding": self.content_encoding,
                "sent_at": self.sent_at.isoformat() if self.sent_at else None,
                "app_id": self.app_id,
                "correlation_id": self.correlation_id,
                "reply_to": self.reply_to,
                "file_name": self.file_name,
                "has_own_id": self.has_own_id,
                "original_id": self.original_id,
                **body_properties,
            },
            separators=(",", ":"),
        )

    @classmethod
    def from_properties(cls, *, message_id: str, kind: str, sender: str, properties: str, body: bytes) -> Envelope:
        """Return the envelope that ``properties_json`` wrote."""
        fields = json.loads(properties)
        sent_at = fields.pop("sent_at")
        fields.pop("traceparent", None)  # earlier versions stored it
        whole = fields.pop("whole", None)
        return cls(
            message_id=message_id,
            kind=kind,
            sender=sender,
            body=body,
            sent_at=datetime.fromisoformat(sent_at) if sent_at else None,
            whole=OriginalBody(*whole) if whole else None,
            **fields,
        )


def derive_reused_id(message_id: str, digest: str) -> str:
    """Return the ID under which a message with this digest is stored, if another message already has its own ID."""
    return f"{message_id}#{digest}"


def compute_digest(body: bytes, kind: str) -> str:
    """Return the digest of a body. It also depends on the kind, but only on its first 16 bytes."""
    return hashlib.blake2b(body, digest_size=16, person=kind.encode()[:16]).hexdigest()
