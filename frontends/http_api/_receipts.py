"""Issue and read the receipts with which a client of the HTTP API polls for a reply.

The database does not know a message until a worker takes it, so the receipt shows that RabbitMQ has confirmed it. The receipt
also identifies the content, because the client may have used the same key for an earlier message, whose reply would mislead it.

A receipt uses no secret, so it is valid in every process and after a key rotation. Forging one only makes the forger wait.
"""

import hashlib
from dataclasses import dataclass

from messages.codec import Limits, decode, list_client_bodies
from messages.envelope import Envelope, compute_digest, derive_reused_id
from messages.message import has_encrypted_reply
from store.contract import Transaction
from store.messaging import inbox

_SEPARATOR = "."


@dataclass(frozen=True, slots=True)
class Receipt:
    """Identifies the message whose reply a client polls for."""

    sender: str
    key: str
    digests: tuple[str, ...] = ()
    """The message's digest, and then those of the bodies that count as its duplicates. Without any, the key alone decides."""

    @classmethod
    def issue(cls, envelope: Envelope, limits: Limits) -> Receipt:
        """Return the receipt for a valid message. This decodes it, which is slow for a large one."""
        if has_encrypted_reply(envelope.kind):
            # The digest of a query would confirm a guess at its patient. The client repeats the query to get its result anyway.
            return cls(envelope.sender, envelope.message_id)
        other_bodies = list_client_bodies(decode(envelope, limits))
        other_digests = [compute_digest(body, envelope.kind) for body in other_bodies]
        return cls(envelope.sender, envelope.message_id, (envelope.digest(), *other_digests))

    @classmethod
    def parse(cls, text: str, *, sender: str, key: str) -> Receipt | None:
        """Return the receipt with this text, or None if it was not issued for this sender and key."""
        _checksum, *digests = text.split(_SEPARATOR)
        receipt = cls(sender, key, tuple(digests))
        return receipt if receipt.text == text else None

    @property
    def text(self) -> str:
        """Return the receipt as it appears in a URL."""
        content = "\0".join([self.sender, self.key, *self.digests])
        checksum = hashlib.sha256(content.encode()).hexdigest()[:16]
        return _SEPARATOR.join([checksum, *self.digests])

    async def find_message(self, tx: Transaction) -> inbox.InboxEntry | None:
        """Return the message's entry in the inbox. If another message has its key, that is the entry with its refusal."""
        entry = await inbox.find_message(tx, self.sender, self.key)
        if not self.digests or (entry is not None and entry.digest in self.digests):
            return entry
        return await inbox.find_message(tx, self.sender, derive_reused_id(self.key, self.digests[0]))
