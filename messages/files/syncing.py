"""Make files and their names survive a power failure."""

import os
import tempfile
from pathlib import Path


def sync(path: Path) -> None:
    """Flush a file, or a directory's entries, to disk. A new file can disappear in a crash until its directory is flushed."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def write_atomically(file: Path, content: bytes, *, prefix: str = "tmp", suffix: str = "") -> None:
    """Write a file atomically and durably, readable only by its owner. ``prefix`` and ``suffix`` name the temporary file."""
    handle, temporary_path = tempfile.mkstemp(suffix, prefix, file.parent)
    try:
        with os.fdopen(handle, "wb") as output:
            output.write(content)
            output.flush()
            os.fsync(handle)
        Path(temporary_path).replace(file)
    finally:
        Path(temporary_path).unlink(missing_ok=True)
    sync(file.parent)
