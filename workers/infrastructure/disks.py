"""Check whether a folder's disk is full or nearly full."""

import errno
import os
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Final

_NO_SPACE: Final = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EFBIG})
_LOW_SPACE_BYTES: Final = 512 * 2**20
_LOW_SPACE_SHARE: Final = 0.05
"""Space is short only below both limits. The share alone would nag large disks, and the bytes alone small ones."""
_PROBE: Final = bytes(64 * 1024)
"""About one commit or email. The file is gone before it is synced, so it costs no disk access."""


def describe_low_space(folder: Path, contents: str) -> str | None:
    """Return an error message if the folder's disk is full or nearly full, or else None.

    ``contents`` says what the folder holds, such as "the database". Other problems with the folder are ignored. This
    blocks, so call it in a thread.
    """
    return describe_full(folder, contents) or describe_nearly_full(folder, contents)


def describe_nearly_full(folder: Path, contents: str) -> str | None:
    """Return an error message if little space is left, or else None."""
    try:
        disk = os.statvfs(_find_existing_ancestor(folder))
    except OSError:
        return None
    free_bytes = disk.f_bavail * disk.f_frsize
    is_low = free_bytes < _LOW_SPACE_BYTES and disk.f_bavail < disk.f_blocks * _LOW_SPACE_SHARE
    is_read_only = bool(disk.f_flag & os.ST_RDONLY)
    return f"The disk for {contents} is nearly full: {folder}" if is_low and not is_read_only else None


def describe_full(folder: Path, contents: str) -> str | None:
    """Return an error message if no file can be written to the folder for lack of space, or else None."""
    with suppress(OSError):
        if is_full(folder):
            return f"The disk for {contents} is full: {folder}"
    return None


def is_full(folder: Path) -> bool:
    """Try to write a file. The number of free bytes would show neither a quota nor a lack of inodes.

    Raises:
        OSError: the folder takes no file for another reason.
    """
    try:
        with tempfile.TemporaryFile(dir=_find_existing_ancestor(folder), prefix=".") as file:
            file.write(_PROBE)
    except OSError as error:
        if error.errno not in _NO_SPACE:
            raise
        return True
    return False


def _find_existing_ancestor(folder: Path) -> Path:
    return next(candidate for candidate in (folder, *folder.absolute().parents) if candidate.is_dir())
