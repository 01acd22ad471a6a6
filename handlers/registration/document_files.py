"""Store the files of registration documents encrypted (rules 4, 62).

A file can be larger than a message or a reply, so it travels and is stored in *parts*. For example, a portal sends a photo of
2 MB as parts 0, 1 and 2. The last one is accepted only if all three together have the photo's SHA-256. The file is then complete,
and no later upload changes it. A document refers to its file by that hash, so it does not matter which of them arrives first.

The parts are encrypted with the report keys, because those stay when a sealing key is retired.
"""

import hashlib
import secrets
from collections.abc import Mapping
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from handlers.context import AnyContext, HandlerContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.registry import ReplyPolicy, handles
from messages.errors import Misconfigured
from messages.registration import FilePart, MissingFiles, RegistrationFilesChecked, RegistrationFileUploaded
from store.contract import Transaction
from store.registration import document_files
from store.registration.document_files import StoredPart

_NONCE_BYTES: Final = 12


@handles(RegistrationFileUploaded)
async def store_part(context: HandlerContext[RegistrationFileUploaded]) -> Done:
    """Store a part of a file, unless the file is already complete."""
    message = context.message
    if await _is_stored(context, message.sha256):
        return DONE
    if message.is_last and await _hash_with_earlier_parts(context) != message.sha256:
        raise Refuse(
            "file_incomplete", "The parts that were received do not have this hash. Please resend them.", field="sha256"
        )
    await document_files.put_part(context.tx, _encrypt_part(message, context.programme.report_keys))
    return DONE


async def _is_stored(context: AnyContext, sha256: str) -> bool:
    """Return whether a file is complete. One whose key is lost does not count, so that a copy can replace it."""
    return await document_files.find_key_id(context.tx, sha256) in context.programme.report_keys


async def _hash_with_earlier_parts(context: HandlerContext[RegistrationFileUploaded]) -> str | None:
    """Return the hash of the file that ends with the message's part, or None if an earlier part is missing."""
    message = context.message
    digest = hashlib.sha256()
    for number in range(message.part):
        earlier = await load_part(context.tx, message.sha256, number, context.programme.report_keys)
        if earlier is None:
            return None
        digest.update(earlier.content)
    digest.update(message.content)
    return digest.hexdigest()


@handles(RegistrationFilesChecked, reply=ReplyPolicy.unrecorded())
async def list_missing_files(context: HandlerContext[RegistrationFilesChecked]) -> Done:
    """Return the hashes whose files are not stored."""
    missing = [sha256 for sha256 in context.message.hashes if not await _is_stored(context, sha256)]
    return Done(MissingFiles(missing=tuple(missing)).as_json())


async def load_file(tx: Transaction, sha256: str, keys: Mapping[str, bytes]) -> bytes | None:
    """Return a whole file, or None if a part is missing or cannot be decrypted."""
    contents: list[bytes] = []
    while part := await load_part(tx, sha256, len(contents), keys):
        contents.append(part.content)
        if part.is_last:
            return b"".join(contents)
    return None


async def load_part(tx: Transaction, sha256: str, number: int, keys: Mapping[str, bytes]) -> FilePart | None:
    """Return a part of a file, or None if it is missing or cannot be decrypted."""
    stored = await document_files.get_part(tx, sha256, number)
    try:
        return None if stored is None else FilePart(content=open_part(stored, keys), is_last=stored.is_last)
    except Misconfigured:
        return None


def _encrypt_part(message: RegistrationFileUploaded, keys: Mapping[str, bytes]) -> StoredPart:
    """Encrypt a part with AES-256-GCM and the current key."""
    if not keys:
        raise Misconfigured("No key for documents is set (PMP_REPORT_KEYS). Create one with `pmp keys new --reports`.")
    key_id, key = next(iter(keys.items()))
    nonce = secrets.token_bytes(_NONCE_BYTES)
    box = AESGCM(key).encrypt(nonce, message.content, _describe_place(message))
    return StoredPart(message.sha256, message.part, message.is_last, key_id, nonce + box)


def open_part(part: StoredPart, keys: Mapping[str, bytes]) -> bytes:
    """Return the content of a stored part.

    Raises:
        Misconfigured: its key is missing, or the row was changed.
    """
    nonce, box = part.content[:_NONCE_BYTES], part.content[_NONCE_BYTES:]
    try:
        return AESGCM(keys[part.key_id]).decrypt(nonce, box, _describe_place(part))
    except KeyError, InvalidTag, ValueError:  # The last means that the content is too short to have a nonce.
        raise Misconfigured(f"A stored document cannot be decrypted with the key {part.key_id}.") from None


def _describe_place(part: RegistrationFileUploaded | StoredPart) -> bytes:
    """Return the associated data, which keeps a part from being moved to another file or position unnoticed."""
    return f"document {part.sha256} {part.part} {part.is_last}".encode()
