"""Open temporary files, and explain a system that has no folder for them, such as a container with a read-only root."""

import os
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

from messages.errors import Misconfigured, Transient
from workers.infrastructure.disks import describe_full


def find_temporary_folder() -> Path:
    """Return the folder for temporary files. If no folder takes a file, return the one that should."""
    try:
        return Path(tempfile.gettempdir())
    except FileNotFoundError:
        return Path(os.environ.get("TMPDIR", "/tmp"))  # noqa: S108 - this is where Python looks first


def open_temporary_file() -> BinaryIO:
    """Return a new file, which is deleted when it is closed.

    Raises:
        Transient: the disk is full.
        Misconfigured: no temporary folder is writable.
    """
    try:
        return tempfile.TemporaryFile()
    except OSError as error:
        cause = error.strerror
    folder = find_temporary_folder()
    if full_disk := describe_full(folder, "temporary files"):
        raise Transient(full_disk)
    raise Misconfigured(
        f"The folder for temporary files, {folder}, is missing or not writable. Set TMPDIR to a writable folder. "
        f"In a container with a read-only root, mount a volume at /tmp. The system reports: {cause}."
    )


def refuse_unusable_temporary_folder() -> None:
    """Raise ``Misconfigured`` if no temporary folder is writable. A full disk has an alert, and does not prevent a start."""
    with suppress(Transient):
        open_temporary_file().close()
