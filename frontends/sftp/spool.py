"""The SFTP spool: a directory that keeps uploads until RabbitMQ has confirmed them.

An upload is two files with a random name: ``ID.data`` has the bytes, and the record ``ID.json`` has the sender and the client's
file name. Writing the record is the commit. Data without a record is from a broken upload, and is deleted at the next start.

An entry is complete unless it has a temporary name, such as ``a.dat.part``, which the client is going to change.
"""

import asyncio
import errno
import fcntl
import os
import shutil
import uuid
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Final

from pydantic import TypeAdapter, ValidationError

from messages.errors import Misconfigured
from messages.files import presence
from messages.files.syncing import sync, write_atomically
from messages.files.uploads import is_unfinished
from workers.infrastructure.disks import describe_low_space

_COMPLETE_LATE_AFTER: Final = timedelta(minutes=15)
_UNFINISHED_LATE_AFTER: Final = timedelta(days=1)
_FILES_PER_USER_MAX: Final = 2000
"""More than a chain with a file for each store sends in a night."""
_OPEN_PER_USER_MAX: Final = 100
"""Each open upload takes a file descriptor."""
_DISK_RESERVE_BYTES: Final = 64 * 1024**2
"""Stays free for the commits. Some clients ignore an error at ``close``, so the disk must not fill up just then."""
_PIECES_MAX: Final = 1000
"""The most disjoint byte ranges of an upload. Writes arrive out of order, because clients have up to 64 in flight."""
_UPLOAD_FILES: Final = "[0-9a-f]" * 32 + ".*"
"""The glob pattern of files that are named after an upload's ID, which is a UUID in hexadecimal."""


@dataclass(frozen=True, slots=True)
class Owner:
    """An SFTP login, and the broker user that publishes its files."""

    login: str
    user: str


@dataclass(frozen=True, slots=True)
class SpoolEntry:
    """An upload that its client has closed. ``name`` is the client's, and may have patient data."""

    id: str
    owner: Owner
    name: str = field(repr=False)
    size_bytes: int
    stored_at: datetime
    message_id: str = ""
    """Empty in a spool of release 0.4.0, which may have published the file under a hash of its name and content."""

    @property
    def is_complete(self) -> bool:
        """Whether it is to be sent. Otherwise it waits for its final name."""
        return not is_unfinished(self.name)

    def is_late(self, now: datetime) -> bool:
        """Return whether it has waited long enough for an operator alert."""
        return now - self.stored_at >= (_COMPLETE_LATE_AFTER if self.is_complete else _UNFINISHED_LATE_AFTER)


_RECORD: Final = TypeAdapter(SpoolEntry)


@dataclass(slots=True, eq=False)
class Upload:
    """A file that a client is writing."""

    id: str
    owner: Owner
    name: str = field(repr=False)
    descriptor: int
    size_bytes: int = 0
    has_failed: bool = False
    pieces: list[tuple[int, int]] = field(default_factory=list)
    """The byte ranges that were written, as (start, end), merged and sorted."""

    @property
    def is_whole(self) -> bool:
        """Whether every write succeeded, and left no gap."""
        return not self.has_failed and self.pieces in ([], [(0, self.size_bytes)])

    def record_range(self, start: int, end: int) -> None:
        """Add a byte range to those that were written, and merge it with the ranges that it touches."""
        separate = []
        merged_start = start
        merged_end = end
        for piece_start, piece_end in self.pieces:
            if piece_start <= end and start <= piece_end:
                merged_start = min(merged_start, piece_start)
                merged_end = max(merged_end, piece_end)
            else:
                separate.append((piece_start, piece_end))
        self.pieces = sorted([(merged_start, merged_end), *separate])


def list_entries(folder: Path) -> list[SpoolEntry]:
    """Return the uploads in a spool, the oldest first. A server may be using it.

    Raises:
        Misconfigured: a record is damaged.
    """
    entries = []
    for record in folder.iterdir():
        try:
            if record.suffix == ".json":
                entries.append(_RECORD.validate_json(record.read_bytes()))
        except FileNotFoundError:
            continue  # It has just been sent.
        except ValidationError:
            raise Misconfigured(f"{record} is corrupted. Move it and its .data file out of the spool.") from None
    return sorted(entries, key=lambda entry: entry.stored_at)


@contextmanager
def open_spool(folder: Path, bytes_max: int, now: Callable[[], datetime]) -> Iterator[Spool]:
    """Lock the spool for this process, delete the remains of broken uploads, and yield it.

    Raises:
        Misconfigured: the folder cannot be used, or another process has it.
    """
    try:
        folder.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        folder.mkdir(mode=0o700, exist_ok=True)
        folder.chmod(0o700)
        # This calls fsync on the directory, so that a new spool survives a power failure.
        sync(folder.parent)
        lock = (folder / "lock").open("a")
    except OSError as error:
        raise Misconfigured(f"The folder {folder} (PMP_SFTP_SPOOL) cannot be used: {error.strerror}.") from None
    with lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Misconfigured(
                f"Another process is using {folder} (PMP_SFTP_SPOOL). Each process needs its own folder."
            ) from None
        for file in folder.glob(_UPLOAD_FILES):
            is_unfinished_record = file.suffix == ".new"
            is_uncommitted_data = file.suffix == ".data" and not presence.exists(file.with_suffix(".json"))
            if is_unfinished_record or is_uncommitted_data:
                file.unlink()
        yield Spool(folder, bytes_max, now)


class Spool:
    """The uploads of all senders. One broker user may take half of the space, so that it cannot shut the others out."""

    def __init__(self, folder: Path, bytes_max: int, now: Callable[[], datetime]) -> None:
        self._folder = folder
        self._bytes_max = bytes_max
        self._now = now
        self._entries = {entry.id: entry for entry in list_entries(folder)}
        self._open_uploads: set[Upload] = set()
        self._used_bytes = Counter[str]()
        for entry in self._entries.values():
            self._used_bytes[entry.owner.user] += entry.size_bytes
        self._refused_bytes: dict[str, int] = {}
        """For each broker user, how large the last upload that was rejected for lack of space would have been."""
        self.held: set[str] = set()
        """The ids of temporary files whose client is still connected. Only that client may rename or replace them."""

    def entries(self) -> list[SpoolEntry]:
        """Return the uploads that were closed and not yet sent, the oldest first."""
        return sorted(self._entries.values(), key=lambda entry: entry.stored_at)

    def begin(self, owner: Owner, name: str) -> Upload:
        """Open a new upload.

        Raises:
            OSError: there is no room.
        """
        open_count = sum(upload.owner.user == owner.user for upload in self._open_uploads)
        waiting_count = sum(entry.owner.user == owner.user for entry in self._entries.values())
        if open_count >= _OPEN_PER_USER_MAX or waiting_count >= _FILES_PER_USER_MAX:
            raise OSError(errno.EDQUOT, "Too many of your files are open or pending. Please try again later.")
        self._require_space(owner, 1, written_bytes=0)
        upload_id = uuid.uuid4().hex
        descriptor = os.open(self._data_path(upload_id), os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        upload = Upload(upload_id, owner, name, descriptor)
        self._open_uploads.add(upload)
        return upload

    def write(self, upload: Upload, offset: int, data: bytes) -> None:
        """Write a part of an upload.

        Raises:
            OSError: there is no room, or the disk fails.
        """
        if not data:
            return
        if len(upload.pieces) >= _PIECES_MAX:
            raise OSError(errno.EINVAL, "The file has too many gaps. Please upload it in order from the beginning.")
        added_bytes = max(0, offset + len(data) - upload.size_bytes)
        self._require_space(upload.owner, added_bytes, written_bytes=upload.size_bytes)
        upload.size_bytes += added_bytes
        self._used_bytes[upload.owner.user] += added_bytes
        if os.pwrite(upload.descriptor, data, offset) < len(data):
            raise _no_space_error()
        upload.record_range(offset, offset + len(data))

    async def commit(self, upload: Upload) -> SpoolEntry:
        """Make an upload survive a power failure, and close it."""
        entry = SpoolEntry(upload.id, upload.owner, upload.name, upload.size_bytes, self._now(), f"upload-{upload.id}")
        await asyncio.to_thread(os.fsync, upload.descriptor)
        await self._store(entry)
        self._open_uploads.remove(upload)
        os.close(upload.descriptor)
        return entry

    def abandon(self, upload: Upload) -> None:
        """Delete an upload, unless it was committed."""
        if upload in self._open_uploads:
            self._open_uploads.remove(upload)
            os.close(upload.descriptor)
            self._delete(upload)

    async def rename(self, entry: SpoolEntry, name: str) -> SpoolEntry:
        """Give an upload another name, which survives a power failure."""
        renamed = replace(entry, name=name, stored_at=self._now())
        await self._store(renamed)
        return renamed

    def read(self, entry: SpoolEntry) -> bytes:
        """Return the bytes of an upload.

        Raises:
            OSError: they cannot be read, or are not all there.
        """
        content = self._data_path(entry.id).read_bytes()
        if len(content) != entry.size_bytes:
            raise OSError(errno.EIO, "The size of the spooled file has changed.")
        return content

    def remove(self, entry: SpoolEntry) -> None:
        """Delete an upload. If a crash brings it back, it is sent again with the same message id."""
        if self._entries.pop(entry.id, None) is not None:
            self._delete(entry)

    def drop_deleted_entries(self) -> None:
        """Drop the uploads whose record an operator has deleted from the directory."""
        for entry in self.entries():
            if not presence.exists(self._record_path(entry.id)):
                self.remove(entry)

    def check_folder(self) -> str | None:
        """Return a sentence if the folder is gone or cannot be written."""
        if os.access(self._folder, os.W_OK | os.X_OK):
            return None
        return f"The folder {self._folder} (PMP_SFTP_SPOOL) is missing or is not writable"

    async def check_space(self) -> str | None:
        """Return an alert text if the disk is nearly full, or if an upload that was rejected would still not fit."""
        reasons_by_user = {}
        for user, size_bytes in self._refused_bytes.items():
            if reason := self._explain_lack_of_space(user, size_bytes):
                reasons_by_user[user] = reason
        self._refused_bytes = {user: self._refused_bytes[user] for user in reasons_by_user}
        disk_warning = await asyncio.to_thread(describe_low_space, self._folder, "the SFTP spool")
        return disk_warning or next(iter(reasons_by_user.values()), None)

    @property
    def is_reported(self) -> bool:
        """Whether a problem was reported to operators. The flag is on disk, so that a new process can clear the alert."""
        return (self._folder / "reported").exists()

    def note_reported(self, is_reported: bool) -> None:
        """Store whether a problem was reported to operators."""
        if is_reported:
            (self._folder / "reported").touch()
        else:
            (self._folder / "reported").unlink(missing_ok=True)

    async def _store(self, entry: SpoolEntry) -> None:
        record = _RECORD.dump_json(entry)
        await asyncio.to_thread(
            write_atomically, self._record_path(entry.id), record, prefix=f"{entry.id}.", suffix=".new"
        )
        self._entries[entry.id] = entry

    def _delete(self, file: SpoolEntry | Upload) -> None:
        self._used_bytes[file.owner.user] -= file.size_bytes
        self._record_path(file.id).unlink(missing_ok=True)
        self._data_path(file.id).unlink(missing_ok=True)

    def _require_space(self, owner: Owner, size_bytes: int, *, written_bytes: int) -> None:
        if self._explain_lack_of_space(owner.user, size_bytes):
            self._refused_bytes[owner.user] = written_bytes + size_bytes
            raise _no_space_error()

    def _explain_lack_of_space(self, user: str, size_bytes: int) -> str | None:
        if self._used_bytes.total() + size_bytes > self._bytes_max:
            return "The SFTP spool is rejecting uploads because it has reached PMP_SFTP_SPOOL_BYTES_MAX"
        if self._used_bytes[user] + size_bytes > self._bytes_max // 2:
            return (
                f"The SFTP spool is rejecting uploads from {user}, who is limited to half of PMP_SFTP_SPOOL_BYTES_MAX"
            )
        if shutil.disk_usage(self._folder).free - size_bytes < _DISK_RESERVE_BYTES:
            return f"The disk for the SFTP spool is full: {self._folder}"
        return None

    def _data_path(self, upload_id: str) -> Path:
        return self._folder / f"{upload_id}.data"

    def _record_path(self, upload_id: str) -> Path:
        return self._folder / f"{upload_id}.json"


def _no_space_error() -> OSError:
    return OSError(
        errno.ENOSPC, "The server does not have enough space for this file right now. Please try again later."
    )
