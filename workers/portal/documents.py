"""Keep uploaded documents in a folder, named by their SHA-256. They are never deleted (rules 4, 62)."""

from __future__ import annotations

import hashlib
from pathlib import Path
from typing import Final

from messages.files.syncing import write_whole

BYTES_MAX: Final = 10 * 2**20
"""A phone's photo or a scan of a few pages is smaller."""
PER_REGISTRATION_MAX: Final = 20
EXTENSIONS: Final = {"application/pdf": "pdf", "image/jpeg": "jpg", "image/png": "png"}
_SIGNATURES: Final = {b"%PDF-": "application/pdf", b"\xff\xd8\xff": "image/jpeg", b"\x89PNG\r\n\x1a\n": "image/png"}


def media_type_of(content: bytes) -> str | None:
    """Return the type that the first bytes of a file show, or None if it is not accepted."""
    return next((name for signature, name in _SIGNATURES.items() if content.startswith(signature)), None)


def keep(folder: Path, content: bytes) -> str:
    """Write a document so that it survives a power cut, and return its hash. A damaged copy is replaced."""
    sha256 = hashlib.sha256(content).hexdigest()
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    write_whole(folder / sha256, content, prefix=".upload-")
    return sha256


def find(folder: Path, sha256: str) -> bytes | None:
    """Return the document with this hash. None if it is missing or has changed."""
    try:
        content = (folder / sha256).read_bytes()
    except FileNotFoundError:
        return None
    return content if hashlib.sha256(content).hexdigest() == sha256 else None
