"""Compress a pharmacy's file for sending. Commands and SFTP share this, so a file gets the same message id either way."""

from __future__ import annotations

import gzip
from typing import Final

from messages.files.archives import is_archive
from messages.files.gunzip import GZIP_START

_WORTH_GZIP_BYTES: Final = 64 * 1024
"""For larger files, gzip saves more time than it takes. An ASAP file shrinks to about a tenth."""


def wire_form(raw: bytes, *, use_gzip: bool | None = None) -> tuple[bytes, str | None]:
    """Return the bytes to send and their content encoding. Without ``use_gzip``, only a large file is gzipped."""
    if raw.startswith(GZIP_START):
        return raw, "gzip"
    if use_gzip or (use_gzip is None and len(raw) >= _WORTH_GZIP_BYTES and not is_archive(raw)):
        return gzip.compress(raw, 6, mtime=0), "gzip"  # Without the time, the same file is the same message.
    return raw, None
