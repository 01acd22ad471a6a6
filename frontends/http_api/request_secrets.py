"""Seal the passwords in HTTP requests, so that the same request always becomes the same message.

To seal a secret is to encrypt it so that only the workers can read it. The workers detect duplicates by comparing the bytes of
messages, so a retry must produce the same ciphertext. It therefore depends only on the request, a private key and the time of the
first attempt. The database stores that key's ID and that time (a ``Sealing``), so every process produces the same ciphertext,
even after a restart or a key rotation. Only if that key has been retired does a retry use the current key, and have other bytes.
"""

from dataclasses import replace
from datetime import datetime

from pydantic_core import from_json, to_json

from handlers.secrets import Contents, Vault
from messages.envelope import Envelope
from messages.errors import Malformed
from messages.files.text import convert_to_utf8
from messages.message import is_sealed, kinds, sealed_fields
from store.contract import Store
from store.messaging import sealings
from store.messaging.sealings import Sealing


class RequestSecrets:
    """One request, whose body may have secrets in plain text.

    Raises:
        Malformed: this kind of message has secrets, and the body is compressed.
    """

    def __init__(self, envelope: Envelope, vault: Vault, now: datetime) -> None:
        self._envelope = envelope
        self._vault = vault
        self._now = now
        secret_fields = sealed_fields(kinds()[envelope.kind])
        if secret_fields and envelope.content_encoding:
            raise Malformed(
                "Send this kind without a content encoding.", field="content_encoding", code="wrong_content_encoding"
            )
        self._fields = _parse_fields(envelope.body) if secret_fields else {}
        self._plaintext_secrets = {
            name: value
            for name, value in self._fields.items()
            if name in secret_fields and isinstance(value, str) and not is_sealed(value)
        }

    @property
    def has_plaintext_secrets(self) -> bool:
        """Return whether there is anything to seal."""
        return bool(self._plaintext_secrets)

    def seal_for_validation(self) -> Envelope:
        """Return the message sealed with the current key and time, for validation only. Nothing is stored."""
        return self._seal(self._new_sealing()) if self._plaintext_secrets else self._envelope

    async def seal_like_first_attempt(self, store: Store) -> Envelope:
        """Return the message to publish, sealed with the key and time of the first attempt.

        If that key has been retired, the current key and time are used, so the bytes differ.

        Raises:
            StoreAway: the database is unavailable, so the first attempt cannot be looked up.
        """
        if not self._plaintext_secrets:
            return self._envelope
        new_sealing = self._new_sealing()
        sender, message_id = self._envelope.key
        # This stores the new sealing unless the message already has one, and returns the one that is stored.
        first_sealing = await store.write(lambda tx: sealings.get_or_create(tx, sender, message_id, new_sealing))
        if self._vault.has_key(first_sealing.key_id):
            return self._seal(first_sealing)
        return self._seal(new_sealing)

    def _new_sealing(self) -> Sealing:
        return Sealing(self._vault.sealing_key.key_id, self._now)

    def _seal(self, sealing: Sealing) -> Envelope:
        envelope = self._envelope
        ciphertexts = {}
        for name, secret in self._plaintext_secrets.items():
            contents = Contents(
                sender=envelope.sender,
                kind=envelope.kind,
                message_id=envelope.message_id,
                sealed_at=sealing.sealed_at,
                secret=secret,
            )
            ciphertexts[name] = self._vault.seal_repeatably(contents, sealing.key_id)
        return replace(envelope, body=to_json(self._fields | ciphertexts))


def _parse_fields(body: bytes) -> dict[str, object]:
    """Return the fields of a JSON object. Any other body has no fields here, and is rejected later, when it is decoded."""
    try:
        fields = from_json(convert_to_utf8(body))
    except ValueError:
        return {}
    return fields if isinstance(fields, dict) else {}
