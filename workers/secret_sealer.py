"""Seal the passwords and tokens that a sender has given in plain text (rule 38)."""

import secrets
from datetime import UTC, datetime
from functools import lru_cache

from messages.errors import FieldFault, Invalid, Misconfigured
from messages.message import Message, is_sealed, sealed_fields
from messages.sealing_key import Contents, SealingKey

_REMEMBERED_IDS_MAX = 50_000  # They take about 10 MB, and last for over an hour at ten sign-ins a second.
_BOX_CHARS_MIN = 180
"""Every sealed secret is longer, because its box also names the message. A shorter text of that form is a passphrase."""


class SecretSealer:
    """Seals one sender's secrets, so that a message that is resent with the same ID has the same bytes.

    The seed is random and never leaves this object. With it, anyone could test guessed passwords against a box.
    """

    def __init__(self, key: SealingKey, sender: str) -> None:
        if not is_sealed(f"{key.key_id}.{'A' * _BOX_CHARS_MIN}"):
            raise Misconfigured("The key_id must be the ID that `pmp keys public` prints, without spaces.")
        self._key = key
        self._sender = sender
        self._seed = secrets.token_bytes(32)
        self._first_sealed_at = lru_cache(_REMEMBERED_IDS_MAX)(lambda _message_id: datetime.now(UTC))

    def seal[M: Message](self, message: M, message_id: str) -> M:
        """Return the message with all its secrets sealed. Those that are already sealed stay as they are.

        Raises:
            Invalid: A secret is too long to be sealed.
        """
        boxes = {
            name: self._seal_field(message, name, message_id)
            for name in sealed_fields(type(message))
            if _is_plain(getattr(message, name))
        }
        return message.model_copy(update=boxes) if boxes else message

    def _seal_field(self, message: Message, name: str, message_id: str) -> str:
        contents = Contents(
            sender=self._sender,
            kind=message.kind,
            message_id=message_id,
            sealed_at=self._first_sealed_at(message_id),
            secret=getattr(message, name),
        )
        box = self._key.seal_repeatably(contents, self._seed)
        if not is_sealed(box):
            raise Invalid(f"{name}: is too long.", faults=(FieldFault(name, "too_long", "is too long"),))
        return box


def _is_plain(secret: str | None) -> bool:
    return secret is not None and not (len(secret) >= _BOX_CHARS_MIN and is_sealed(secret))
