"""The AMQP properties of a message as plain values.

We use AMQP's own properties, so a portal in any language needs no special format. They match CloudEvents: id = message_id,
type = kind, source = sender, time = sent_at.
"""

from __future__ import annotations

import hashlib
import json
from dataclasses import dataclass, replace
from datetime import datetime
from typing import NamedTuple

JSON = "application/json"
ASAP = "text/x-asap"
BYTES = "application/octet-stream"
"""The HTTP entrance takes this for the type of the kind, because generated clients know no other type for a file."""
UNKNOWN_SENDER = "unknown sender"
"""The sender of messages without ``user_id``. Only ``user_id`` is certain, because RabbitMQ checks it."""
MESSAGE_ID_BYTES_MAX = 255
"""AMQP's limit for a short string, in UTF-8."""
BEGINNING_BYTES = 4096
"""The part of a body that is stored if the body is too large to be processed."""

Key = tuple[str, str]
"""Sender and message id. Together they identify a message."""


class Whole(NamedTuple):
    """Store the size and digest of a body as it was sent."""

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
    original_id: str = ""
    whole: Whole | None = None
    """Set if ``body`` is not the body that was sent, but only its beginning, sealed or empty."""
    sealed_with: str = ""
    """The id of the key with which ``body`` is sealed. Empty if ``body`` is readable."""

    @property
    def size(self) -> int:
        """Return how many bytes were sent, even if not all are kept."""
        return len(self.body) if self.whole is None else self.whole.size

    @property
    def key(self) -> Key:
        """Return what identifies the message: its sender and id."""
        return self.sender, self.message_id

    @property
    def own_id(self) -> str:
        """Return the id that the sender gave. The answer refers to it. Empty if the sender gave none."""
        return (self.original_id or self.message_id) if self.has_own_id else ""

    def digest(self) -> str:
        """Return the digest of the content. It shows whether two messages with the same id are the same."""
        return digest_of(self.body, self.kind) if self.whole is None else self.whole.digest

    def with_derived_id(self) -> Envelope:
        """Give a message without ``message_id`` an id that is computed from its content, so that it can be stored."""
        content = f"{self.sender}\0{self.kind}\0{self.sent_at}\0{self.digest()}"
        return replace(self, message_id=f"none:{hashlib.sha256(content.encode()).hexdigest()[:32]}", has_own_id=False)

    def with_reused_id(self) -> Envelope:
        """Change the id of a message if another message already has it, so that both can be stored."""
        return replace(self, message_id=f"{self.message_id}#{self.digest()}", original_id=self.own_id)

    def properties_json(self) -> str:
        """Return all properties as JSON, without the body. ``from_properties`` reads them."""
        is_changed = self.whole is not None or self.sealed_with
        changed = {"whole": self.whole, "sealed_with": self.sealed_with} if is_changed else {}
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
                **changed,
            },
            separators=(",", ":"),
        )

    @classmethod
    def from_properties(cls, *, message_id: str, kind: str, sender: str, properties: str, body: bytes) -> Envelope:
        """Return the envelope that ``properties_json`` wrote."""
        kept = json.loads(properties)
        sent_at = kept.pop("sent_at")
        kept.pop("traceparent", None)  # earlier versions stored it
        whole = kept.pop("whole", None)
        return cls(
            message_id=message_id,
            kind=kind,
            sender=sender,
            body=body,
            sent_at=datetime.fromisoformat(sent_at) if sent_at else None,
            whole=Whole(*whole) if whole else None,
            **kept,
        )


def digest_of(body: bytes, kind: str) -> str:
    """Return the digest of a body. The same body has another digest under another kind."""
    return hashlib.blake2b(body, digest_size=16, person=kind.encode()[:16]).hexdigest()
