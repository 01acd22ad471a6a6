"""Seal the passwords of HTTP requests, so that the same request always becomes the same message.

The inbox compares the bytes of a message. The boxes depend only on the request, a private key and the time of the first attempt.
The store keeps that key's id and that time, so every process makes the same boxes, also after a restart or with a newer key.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime

from pydantic_core import from_json, to_json

from handlers.secrets import Contents, Vault
from messages.envelope import Envelope
from messages.errors import Malformed
from messages.files.documents import plain_json
from messages.message import is_sealed, kinds, sealed_fields
from store.contract import Store
from store.messaging import sealings
from store.messaging.sealings import Sealing


class RequestSecrets:
    """Hold one request, whose body may have secrets in plain text.

    Raises:
        Malformed: the kind has secrets, and the body is compressed.
    """

    def __init__(self, envelope: Envelope, vault: Vault, now: datetime) -> None:
        self._envelope, self._vault, self._now = envelope, vault, now
        names = sealed_fields(kinds()[envelope.kind])
        if names and envelope.content_encoding:
            raise Malformed(
                "Send this kind without a content encoding.", field="content_encoding", code="wrong_content_encoding"
            )
        self._fields = _fields_of(envelope.body) if names else {}
        self._plain = {
            name: value
            for name, value in self._fields.items()
            if name in names and isinstance(value, str) and not is_sealed(value)
        }

    def sealed_now(self) -> Envelope:
        """Return the message for a check of its fields. Nothing is stored."""
        return self._sealed(self._new()) if self._plain else self._envelope

    async def sealed_as_at_first(self, store: Store) -> Envelope:
        """Return the message to publish.

        Raises:
            StoreAway: the first attempt cannot be looked up.
        """
        if not self._plain:
            return self._envelope
        new = self._new()
        first = await store.write(lambda tx: sealings.first(tx, *self._envelope.key, new))
        return self._sealed(first if self._vault.has_key(first.key_id) else new)

    def _new(self) -> Sealing:
        return Sealing(self._vault.sealing_key.key_id, self._now)

    def _sealed(self, sealing: Sealing) -> Envelope:
        one, boxes = self._envelope, {}
        for name, secret in self._plain.items():
            contents = Contents(
                sender=one.sender, kind=one.kind, message_id=one.message_id, sealed_at=sealing.sealed_at, secret=secret
            )
            boxes[name] = self._vault.seal_repeatably(contents, sealing.key_id)
        return replace(one, body=to_json(self._fields | boxes))


def _fields_of(body: bytes) -> dict[str, object]:
    """Return the fields of a JSON object. Any other body has none, and decoding it explains why."""
    try:
        fields = from_json(plain_json(body))
    except ValueError:
        return {}
    return fields if isinstance(fields, dict) else {}
