"""Decrypt the secrets in messages, and hash passwords (rule 38).

To *seal* is to encrypt to the workers' public key (``SealingKey``), and a *box* is the result, a libsodium sealed box. The
``Vault`` has the private keys that *open* a box, and computes argon2id hashes.

For example, a user signs in. The portal seals her password together with its own RabbitMQ user (``sender``), the message type
(``kind``), the ``message_id`` and a Unix timestamp (``sealed_at``). ``Vault.open`` decrypts the box, and rejects it unless the
first three are those of the message that carries it. The password is then compared with the stored hash, and is never stored.

A box contains a JSON object, so that a portal in any language can make one:

{"sender": "portal", "kind": "account.login_attempted", "message_id": "4711", "sealed_at": 1781533200, "secret": "…"}

In the legacy format (*old sealing*), a box contains the ``message_id``, a zero byte and the secret. Anyone who records such a box
can replay it as another broker user, in another kind of message and at any time. It is therefore opened only where the caller
allows it.

Read this module first, and then the others in any order:

* ``links.py`` makes the secret links in emails, and ``one_time_codes.py`` checks the codes of authenticator apps.
* ``stored_bodies.py`` encrypts the bodies of failed messages. ``held_messages.py`` finds out whose messages we *hold*, because we
  have failed to process them, so that scheduled jobs blame nobody for our delay.
"""

import base64
import secrets
from collections.abc import Mapping
from datetime import datetime
from functools import cached_property
from threading import BoundedSemaphore

from argon2 import PasswordHasher
from argon2.exceptions import InvalidHashError, VerificationError
from nacl.exceptions import CryptoError
from nacl.public import PrivateKey, SealedBox
from pydantic import ValidationError

from messages.envelope import Envelope
from messages.errors import Misconfigured
from messages.sealing_key import Contents, SealingKey

__all__ = ["LINK_MARK", "Contents", "SealBroken", "Vault", "new_private_key"]

_CONCURRENT_HASHES_MAX = 2  # each hash needs 64 MiB, and many logins at once must not use up the memory
LINK_MARK = "link\0"
"""Prefixed to a link's secret in the outbox, so that its box cannot be replayed as the secret of a message."""


class SealBroken(ValueError):
    """A sealed secret cannot be opened. The text says why, without the content."""


class Vault:
    """Opens sealed secrets, and hashes passwords. The first key is used to seal. Older keys can still open."""

    def __init__(self, private_keys: Mapping[str, bytes], *, hasher: PasswordHasher | None = None) -> None:
        self._keys = {key_id: PrivateKey(key) for key_id, key in private_keys.items()}
        self._hasher = hasher or PasswordHasher()
        self._hash_slots = BoundedSemaphore(_CONCURRENT_HASHES_MAX)
        self._decryption_failures: dict[str, int] = {}

    @property
    def unopened(self) -> Mapping[str, int]:
        """Return, for each broker user, how many of its latest secrets in a row could not be decrypted."""
        return self._decryption_failures.copy()

    @property
    def sealing_key(self) -> SealingKey:
        """Return the public half of the newest key. Portals need it."""
        for key_id, key in self._keys.items():
            return SealingKey(key_id, bytes(key.public_key))
        raise Misconfigured("No sealing key is set (PMP_SEALING_KEYS). Run `pmp keys new` to create one.")

    def open(self, sealed: str, envelope: Envelope, *, old_sealing_at: datetime | None = None) -> Contents:
        """Return the secret that was sealed for this message, and when it was sealed.

        ``old_sealing_at`` allows the old sealing. Such a box has no time, so it counts as sealed at this moment.

        Raises:
            SealBroken: unknown key, damaged box, sealed for another message, or an old sealing that is not allowed.
        """
        try:
            text = self.decrypt(sealed)
        except SealBroken:
            self._decryption_failures[envelope.sender] = self._decryption_failures.get(envelope.sender, 0) + 1
            raise
        self._decryption_failures.pop(envelope.sender, None)
        if "\0" in text and not text.startswith(LINK_MARK):  # JSON never contains a zero byte
            return _parse_legacy_box(text, envelope, old_sealing_at)
        try:
            contents = Contents.model_validate_json(text)
        except ValidationError:
            raise SealBroken(
                "does not contain a JSON object with sender, kind, message_id, sealed_at and secret"
            ) from None
        for name in ("sender", "kind", "message_id"):
            if getattr(contents, name) != getattr(envelope, name):
                raise SealBroken(f"was sealed for another message: its {name} does not match")
        return contents

    def decrypt(self, sealed: str) -> str:
        """Return a text that was encrypted to one of the workers' keys.

        Raises:
            SealBroken: unknown key or damaged box.
        """
        key_id, _, text = sealed.partition(".")
        try:
            box = base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
            return self.open_bytes(key_id, box).decode()
        except SealBroken:
            raise
        except ValueError:  # The box is not base64, or its content is not UTF-8.
            raise SealBroken("cannot be opened: the sealed box is damaged") from None

    @property
    def can_seal(self) -> bool:
        """Return whether there is a key to seal with."""
        return bool(self._keys)

    def has_key(self, key_id: str) -> bool:
        """Return whether there is a key with this ID."""
        return key_id in self._keys

    def seal_repeatably(self, contents: Contents, key_id: str) -> str:
        """Seal a secret so that the same contents and key always give the same box. The private key is the seed."""
        key = self._keys[key_id]
        return SealingKey(key_id, bytes(key.public_key)).seal_repeatably(contents, bytes(key))

    def seal_bytes(self, content: bytes) -> tuple[str, bytes]:
        """Seal any content with the newest key. Return the key's ID and the box."""
        key = self.sealing_key
        return key.key_id, key.seal_bytes(content)

    def open_bytes(self, key_id: str, box: bytes) -> bytes:
        """Return the content that ``seal_bytes`` sealed.

        Raises:
            SealBroken: unknown key or damaged box.
        """
        key = self._keys.get(key_id)
        if key is None:
            raise SealBroken("is sealed to a key that the workers do not have")
        try:
            return SealedBox(key).decrypt(box)
        except CryptoError, ValueError:
            raise SealBroken("cannot be opened: the sealed box is damaged") from None

    def hash(self, password: str) -> str:
        """Return the argon2id hash. This takes about 0.1 s, so never call it on the event loop."""
        with self._hash_slots:
            return self._hasher.hash(password)

    def is_hash_of(self, hashed: str, password: str) -> bool:
        """Return whether the password has this hash. This takes as long as hashing."""
        try:
            with self._hash_slots:
                return self._hasher.verify(hashed, password)
        except VerificationError, InvalidHashError:
            return False

    def is_password_of(self, hashed: str | None, password: str) -> bool:
        """Return whether the password has this hash. Without a hash, the answer is no, but it takes just as long (rule 36)."""
        # The dummy hash is computed on first use. Read it even if it is not needed, so that timing reveals nothing then either.
        dummy_hash = self._dummy_hash
        return self.is_hash_of(hashed or dummy_hash, password) and bool(hashed)

    @cached_property
    def _dummy_hash(self) -> str:
        return self.hash(secrets.token_urlsafe(32))


def _parse_legacy_box(text: str, envelope: Envelope, sealed_at: datetime | None) -> Contents:
    if sealed_at is None:
        raise SealBroken(
            "uses the legacy sealing format and does not contain a JSON object. "
            "Seal it as described in `pmp keys public --help`"
        )
    message_id, _, secret = text.partition("\0")
    if message_id != envelope.message_id:
        raise SealBroken("was sealed for another message: its message_id does not match")
    return Contents(
        sender=envelope.sender, kind=envelope.kind, message_id=message_id, sealed_at=sealed_at, secret=secret
    )


def new_private_key() -> bytes:
    """Return a new key to seal and open secrets."""
    return bytes(PrivateKey.generate())
