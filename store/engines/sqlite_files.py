"""Notice that an open SQLite file was deleted or replaced. SQLite would keep writing to it, and all of that would be lost."""

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from messages.errors import StoreUnusable

_DESCRIPTORS: Final = Path("/dev/fd")
_WAL_MODE: Final = b"\2"
_WAL_MODE_OFFSET: Final = 18  # The "file format write version" in the file's header.


class OpenFiles:
    """Remembers which database file and write-ahead log a connection has open."""

    def __init__(self, path: Path) -> None:
        self._path = path.absolute()
        self._database = path.stat()
        self._log_path = Path(f"{path.resolve()}-wal")  # SQLite puts it beside the target of a link.
        self._log: os.stat_result | None = None
        self._descriptor: int | None = None

    def refuse_if_lost(self) -> None:
        """Make sure that a new process would find what this connection writes. Call this first within a transaction.

        Raises:
            StoreUnusable: the database file or its log was deleted or replaced.
        """
        with suppress(FileNotFoundError, NotADirectoryError):
            if self._log is None:  # A new database has no log before its first transaction.
                self._log = self._log_path.stat()
                self._descriptor = _find_descriptor(self._database)
            is_same_database = os.path.samestat(self._database, self._path.stat())
            if is_same_database and os.path.samestat(self._log, self._log_path.stat()) and not self._is_overwritten():
                return
        raise StoreUnusable(
            "The database file or its -wal file was deleted or replaced while in use. Messages wait in RabbitMQ. "
            "Stop all processes. Then put the files in PMP_STORE back, or follow the manual's steps to restore a backup. "
            "If you have just restored one, start again: the old -wal and -shm files damage it unless you move them first."
        )

    def _is_overwritten(self) -> bool:
        """Return whether a backup was copied into the file. That keeps the inode, but a backup is not in WAL mode."""
        if self._descriptor is None or not _is_descriptor_of(self._database, self._descriptor):
            return False
        return os.pread(self._descriptor, 1, _WAL_MODE_OFFSET) != _WAL_MODE


def _find_descriptor(file: os.stat_result) -> int | None:
    """Return SQLite's own descriptor of a file. Closing one of ours would drop the locks that SQLite holds on the file.

    For the same reason, SQLite closes none of its descriptors while any connection of this process has the file open.
    """
    descriptors = (int(entry.name) for entry in _DESCRIPTORS.glob("*"))
    return next((descriptor for descriptor in descriptors if _is_descriptor_of(file, descriptor)), None)


def _is_descriptor_of(file: os.stat_result, descriptor: int) -> bool:
    try:
        return os.path.samestat(file, os.fstat(descriptor))
    except OSError:  # It is closed.
        return False
