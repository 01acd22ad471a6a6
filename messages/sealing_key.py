"""Seal a secret to the workers' public key."""

import base64
import hmac
from dataclasses import dataclass, field
from datetime import datetime
from hashlib import blake2b

from nacl.public import Box, PrivateKey, PublicKey, SealedBox
from pydantic import AwareDatetime, BaseModel, ConfigDict, Field, field_serializer

from messages.errors import Misconfigured


class Contents(BaseModel):
    """The content of a sealed box: a secret, and the message in which it is valid."""

    model_config = ConfigDict(frozen=True, hide_input_in_errors=True)

    sender: str
    kind: str
    message_id: str
    sealed_at: AwareDatetime
    secret: str = Field(repr=False)

    @field_serializer("sealed_at")
    def _in_seconds(self, sealed_at: datetime) -> int:
        return int(sealed_at.timestamp())


@dataclass(frozen=True, slots=True, init=False)
class SealingKey:
    """The workers' public key. Everybody can seal with it, but only the workers can open.

    Give it the ID and the Base64 text that `pmp keys public` prints, or the ID and the key's bytes.

    Raises:
        Misconfigured: The key has the wrong form.
    """

    key_id: str
    public_key: bytes = field(repr=False)

    def __init__(self, key_id: str, public_key: str | bytes) -> None:
        try:
            key = PublicKey(base64.b64decode(public_key) if isinstance(public_key, str) else public_key)
        except ValueError:
            raise Misconfigured(
                "The public_key must be the 32 bytes that `pmp keys public` prints in Base64."
            ) from None
        object.__setattr__(self, "key_id", key_id)
        object.__setattr__(self, "public_key", bytes(key))

    def seal(
        self,
        secret: str,
        *,
        sender: str,
        kind: str,
        message_id: str,
        sealed_at: datetime,
    ) -> str:
        """Seal a secret for one message of one broker user."""
        contents = Contents(sender=sender, kind=kind, message_id=message_id, sealed_at=sealed_at, secret=secret)
        return self.encrypt(contents.model_dump_json())

    def seal_repeatably(self, contents: Contents, seed: bytes) -> str:
        """Seal a secret so that the same contents and seed always give the same box.

        It is libsodium's sealed box. Only its one-time key is not random, but an HMAC of the contents under the seed.
        So without the seed, nobody can test a guessed password against the box or against a digest of it.
        """
        text = contents.model_dump_json().encode()
        ephemeral_key = PrivateKey(hmac.digest(seed, b"repeatable box\0" + text, "sha256"))
        nonce = blake2b(bytes(ephemeral_key.public_key) + self.public_key, digest_size=Box.NONCE_SIZE).digest()
        box = Box(ephemeral_key, PublicKey(self.public_key)).encrypt(text, nonce).ciphertext
        return _encode_box(self.key_id, bytes(ephemeral_key.public_key) + box)

    def encrypt(self, text: str) -> str:
        """Encrypt a text that only the workers can read."""
        return _encode_box(self.key_id, self.seal_bytes(text.encode()))

    def seal_bytes(self, content: bytes) -> bytes:
        """Encrypt any content, such as the body of a message."""
        return SealedBox(PublicKey(self.public_key)).encrypt(content)


def _encode_box(key_id: str, box: bytes) -> str:
    """Return a box as messages carry it: the key ID, a dot, and the box in URL-safe base64 without padding."""
    return f"{key_id}.{base64.urlsafe_b64encode(box).decode().rstrip('=')}"
