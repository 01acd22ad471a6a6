"""Compress a pharmacy's file for sending. The CLI and the SFTP server share this, so both derive the same message ID."""

import gzip
from typing import Final

from messages.files.archives import is_archive
from messages.files.gunzip import GZIP_START

_WORTH_GZIP_BYTES: Final = 64 * 1024
"""For larger files, gzip saves more time than it takes. An ASAP file shrinks to about a tenth."""


def compress_for_sending(raw: bytes, *, use_gzip: bool | None = None) -> tuple[bytes, str | None]:
    """Return the bytes to send and their content encoding. Without ``use_gzip``, only a large file is gzipped."""
    if raw.startswith(GZIP_START):
        return raw, "gzip"
    if use_gzip is None:
        use_gzip = len(raw) >= _WORTH_GZIP_BYTES and not is_archive(raw)
    if use_gzip:
        return gzip.compress(raw, 6, mtime=0), "gzip"  # Without a timestamp, the output is reproducible.
    return raw, None
