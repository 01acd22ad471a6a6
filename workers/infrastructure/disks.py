"""Tell whether a folder's disk is full, or soon will be."""

from __future__ import annotations

import errno
import os
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Final

_NO_SPACE: Final = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EFBIG})
_LITTLE_BYTES: Final = 512 * 2**20
_LITTLE_SHARE: Final = 0.05
"""Space is short only below both limits. The share alone would nag large disks, and the bytes alone small ones."""
_PROBE: Final = bytes(64 * 1024)
"""About one commit or e-mail. The file is gone before it is synced, so it costs no disk access."""


def lack_of_space(folder: Path, what: str) -> str | None:
    """Return a sentence if the disk of the folder is full or nearly full. ``what`` is kept there, such as "the database".

    Other faults of the folder are not a lack of space. This blocks, so call it in a thread.
    """
    return why_full(folder, what) or why_nearly_full(folder, what)


def why_nearly_full(folder: Path, what: str) -> str | None:
    """Return a sentence if little space is left."""
    try:
        disk = os.statvfs(_nearest_existing(folder))
    except OSError:
        return None
    is_short = disk.f_bavail * disk.f_frsize < _LITTLE_BYTES and disk.f_bavail < disk.f_blocks * _LITTLE_SHARE
    return f"The disk of {what} is nearly full: {folder}" if is_short and not disk.f_flag & os.ST_RDONLY else None


def why_full(folder: Path, what: str) -> str | None:
    """Return a sentence if the folder takes no file for lack of space."""
    with suppress(OSError):
        if is_full(folder):
            return f"The disk of {what} is full: {folder}"
    return None


def is_full(folder: Path) -> bool:
    """Try to write a file. The number of free bytes would show neither a quota nor a lack of inodes.

    Raises:
        OSError: the folder takes no file for another reason.
    """
    try:
        with tempfile.TemporaryFile(dir=_nearest_existing(folder), prefix=".") as file:
            file.write(_PROBE)
    except OSError as error:
        if error.errno not in _NO_SPACE:
            raise
        return True
    return False


def _nearest_existing(folder: Path) -> Path:
    return next(place for place in (folder, *folder.absolute().parents) if place.is_dir())
