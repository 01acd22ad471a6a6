"""Keep each answer exactly as it was, packed and encrypted (rule 112). Only the workers have the keys."""

import gzip
import hashlib
import secrets
from collections.abc import Mapping
from datetime import datetime

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from messages.errors import Misconfigured
from store.history.requests import ReportCopy

_NONCE_BYTES = 12


def encrypt_copy(answer: str, request_id: str, keys: Mapping[str, bytes], *, now: datetime) -> ReportCopy:
    """Return the answer as it is stored: packed, then encrypted with AES-256-GCM.

    Raises:
        Misconfigured: there is no key.
    """
    key_id, key = next(iter(keys.items()), ("", b""))
    if not key:
        raise Misconfigured(
            "No key for stored reports is set (PMP_REPORT_KEYS). Create one with `pmp keys new --reports`."
        )
    nonce = secrets.token_bytes(_NONCE_BYTES)
    box = AESGCM(key).encrypt(nonce, gzip.compress(answer.encode(), compresslevel=4, mtime=0), request_id.encode())
    return ReportCopy(request_id, now, key_id, nonce + box, hashlib.sha256(answer.encode()).hexdigest())


def open_copy(copy: ReportCopy, keys: Mapping[str, bytes]) -> str:
    """Return a stored answer, byte for byte as it was.

    Raises:
        Misconfigured: its key is missing, or the content was changed.
    """
    if copy.key_id not in keys:
        raise Misconfigured(f"A stored report requires the key {copy.key_id}, which is missing from PMP_REPORT_KEYS.")
    nonce, box = copy.content[:_NONCE_BYTES], copy.content[_NONCE_BYTES:]
    try:
        packed = AESGCM(keys[copy.key_id]).decrypt(nonce, box, copy.request_id.encode())
    except InvalidTag, ValueError:  # The latter means that the content is too short to have a nonce.
        raise Misconfigured("A stored report was modified or was encrypted with a different key.") from None
    return gzip.decompress(packed).decode()
