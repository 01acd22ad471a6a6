"""Make files and their names survive a power failure."""

from __future__ import annotations

import os
import tempfile
from pathlib import Path


def sync(path: Path) -> None:
    """Write a file, or a folder's list of names, to the disk. Until its folder is written, a new file may lose its name."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def write_whole(file: Path, content: bytes, *, prefix: str = "tmp", suffix: str = "") -> None:
    """Write a private file that survives a power cut. Until it is complete, it has a name with this prefix and suffix."""
    handle, beside = tempfile.mkstemp(suffix, prefix, file.parent)
    try:
        with os.fdopen(handle, "wb") as out:
            out.write(content)
            out.flush()
            os.fsync(handle)
        Path(beside).replace(file)
    finally:
        Path(beside).unlink(missing_ok=True)
    sync(file.parent)
