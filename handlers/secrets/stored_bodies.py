"""Encrypt the bodies of failed messages before they are stored (rule 38).

Such a body may contain anything, including a password in clear text or a patient's name.
"""

import json
from dataclasses import replace
from functools import lru_cache

from handlers.secrets import SealBroken, Vault
from messages.envelope import Envelope, OriginalBody
from messages.errors import Permanent
from messages.message import has_encrypted_reply, kinds

REFUSED_BYTES_MAX = 64 * 1024
"""The part of a refused body that is stored. It is enough to help the sender, and does not fill the disk."""


def shorten_body(envelope: Envelope) -> Envelope:
    """Return a refused message with only the beginning of its body. It is never replayed."""
    if envelope.sealed_with or len(envelope.body) <= REFUSED_BYTES_MAX:
        return envelope
    original = OriginalBody(size=envelope.size, digest=envelope.digest())
    return replace(envelope, body=envelope.body[:REFUSED_BYTES_MAX], whole=original)


def seal_body(envelope: Envelope, vault: Vault) -> Envelope:
    """Return the envelope with an encrypted body. A query about a patient loses its body instead (rule 111).

    This takes 4 ms for each MB, so call it before the transaction begins. Without a key, a body that may contain a
    secret is dropped. Its size and digest are kept.
    """
    original = OriginalBody(size=envelope.size, digest=envelope.digest())
    # A private message type requests an encrypted reply, and its body may name a patient.
    if has_encrypted_reply(envelope.kind):
        return replace(envelope, body=b"", whole=original, sealed_with="")
    if envelope.sealed_with:
        return envelope
    if vault.can_seal:
        key_id, box = vault.seal_bytes(envelope.body)
        return replace(envelope, body=box, whole=original, sealed_with=key_id)
    return replace(envelope, body=b"", whole=original) if _may_hold_secret(envelope.kind) else envelope


def open_body(envelope: Envelope, vault: Vault) -> Envelope:
    """Return the envelope with a readable body, or with the part of it that was stored.

    Raises:
        Permanent: the key is missing, or the box is damaged.
    """
    if not envelope.sealed_with:
        return envelope
    try:
        body = vault.open_bytes(envelope.sealed_with, envelope.body)
    except SealBroken as error:
        raise Permanent(f"The encrypted body {error}.", field="body", code="body_sealed") from None
    is_complete = len(body) == envelope.size
    return replace(envelope, body=body, whole=None if is_complete else envelope.whole, sealed_with="")


@lru_cache(maxsize=1024)  # This is room for all our kinds, but senders can make up others.
def _may_hold_secret(kind: str) -> bool:
    """Return whether messages of this kind have a sealed field. Unknown kinds may have one."""
    model = kinds().get(kind)
    return model is None or '"writeOnly": true' in json.dumps(model.model_json_schema())
