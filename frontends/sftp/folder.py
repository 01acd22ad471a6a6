"""Show an SFTP client one virtual folder, named after the US state, into which it can only upload.

An entry with a temporary name, such as ``a.dat.part``, is not complete until the client renames it.

No path from a client reaches the disk. Some clients report success even though ``close`` failed, so everything that can be
rejected is rejected at ``open`` or ``write``.
"""

import posixpath
import stat
import unicodedata
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from datetime import datetime
from typing import Final, NoReturn, cast, override

import asyncssh
import structlog
from asyncssh import SFTPAttrs, SFTPFailure, SFTPName, SFTPNoSuchFile, SFTPPermissionDenied

from frontends.sftp.spool import Owner, Spool, SpoolEntry, Upload
from frontends.sftp.spool_publisher import SpoolPublisher
from messages.codec import Limits
from messages.errors import PmpError, Transient
from messages.files.archives import is_archive
from messages.files.text import decode_file

log = structlog.get_logger("pmp.sftp")

_NAME_CHARS_MAX: Final = 255
"""The workers keep no more of a file's name."""
_NAMES_MAX: Final = 5000
"""How many submitted files a connection still lists. A gateway may stay connected for months."""


@dataclass(frozen=True, slots=True)
class UploadServices:
    """What the folders of all clients share."""

    state: str
    """The abbreviation of the US state, which is the name of the folder."""
    limits: Limits
    spool: Spool
    courier: SpoolPublisher
    """The spool publisher."""
    now: Callable[[], datetime]


class UploadFolder(asyncssh.SFTPServer):
    """Answers the requests of one SFTP session, one after the other.

    Args:
        channel: the session.
        intake: the spool and its limits.
        owner: who has logged in.
        submitted: the complete files of this connection, by name. Clients ask for them after the upload.
        password: the password of this connection, or None if it has logged in with a key.
    """

    def __init__(
        self,
        channel: asyncssh.SSHServerChannel[bytes],
        intake: UploadServices,
        owner: Owner,
        submitted: dict[str, SpoolEntry],
        password: str | None = None,
    ) -> None:
        super().__init__(channel)
        self._services = intake
        self._spool = intake.spool
        self._owner = owner
        self._password = password
        self._submitted = submitted
        self._size_limits: dict[Upload, int] = {}
        """The uploads that are open for writing, each with its maximum size."""
        self._reserved_ids: set[str] = set()
        """The IDs of this session's temporary files. ``spool.held`` has those of all live sessions."""
        self.is_answering = False
        """Whether a request of the client is being handled. Otherwise, a call comes from asyncssh's own cleanup."""

    @override
    async def open(self, path: bytes, pflags: int, _attrs: SFTPAttrs) -> Upload:
        """Begin an upload, provided that RabbitMQ is available and accepts the client's user."""
        if not pflags & asyncssh.FXF_WRITE:
            self._refuse()
        name = self._file_name(path)
        await self._check_login(needs_broker=True)
        earlier = self._temporary_files().get(name)
        appends_to_submitted = pflags & asyncssh.FXF_APPEND and name in self._submitted
        if not pflags & asyncssh.FXF_TRUNC and (earlier or appends_to_submitted):
            raise SFTPFailure("Uploads cannot be resumed. Please upload the entire file again.")
        # The upload starts with the size limit for uncompressed files. ``write`` lowers it for an archive.
        upload = self._spool.begin(self._owner, name)
        self._size_limits[upload] = self._services.limits.file_unpacked_bytes_max
        self._submitted.pop(name, None)
        if earlier is not None:
            self._spool.remove(earlier)
        return upload

    @override
    def write(self, file_obj: object, offset: int, data: bytes) -> int:
        """Write a chunk of a file. After one failure the file is never sent, although clients still close it."""
        upload = cast(Upload, file_obj)
        if offset == 0 and is_archive(data):  # An archive cannot be compressed further, so the lower limit applies.
            self._size_limits[upload] = self._services.limits.file_bytes_max
        had_failed = upload.has_failed
        upload.has_failed = True  # This stays set if anything below raises.
        if max(offset + len(data), upload.size_bytes) > self._size_limits[upload]:
            raise SFTPFailure(
                f"The file is larger than {self._size_limits[upload]} bytes. Please split it into smaller files."
            )
        if had_failed:
            raise SFTPFailure("An earlier part of this file was rejected. Please upload the entire file again.")
        self._spool.write(upload, offset, data)
        upload.has_failed = False
        return len(data)

    @override
    async def close(self, file_obj: object) -> None:
        """Store a file durably before replying. asyncssh also calls this when a session breaks, and then the file is dropped."""
        upload = cast(Upload, file_obj)
        try:
            # An upload is whole if every write succeeded and left no gap.
            if self.is_answering and upload.is_whole:
                await self._check_login()
                self._accept(await self._spool.commit(upload))
                return
        except OSError as error:
            log.error("upload_not_stored", where=self._owner.user, reason=error.strerror)
            raise
        finally:
            self._size_limits.pop(upload, None)
            self._spool.abandon(upload)
        log.warning("upload_broken", where=self._owner.user)
        if self.is_answering:
            raise SFTPFailure("The file is incomplete and was not submitted. Please upload it again.")

    @override
    async def rename(self, oldpath: bytes, newpath: bytes) -> None:
        """Rename a file. A temporary file that gets its final name is complete. A submitted one is not sent again."""
        old_name, new_name = self._file_name(oldpath), self._file_name(newpath)
        await self._check_login()
        if any(upload.name == old_name for upload in self._size_limits):
            raise SFTPFailure("Close the file before you rename it.")
        if entry := self._temporary_files().get(old_name):
            self._reserve(entry)
            self._accept(await self._spool.rename(entry, new_name))
        elif old_name in self._submitted:
            self._submitted[new_name] = self._submitted.pop(old_name)
        else:
            raise _no_such_file_error()

    posix_rename = rename

    @override
    def remove(self, path: bytes) -> None:
        """Delete a temporary file. Clients may do that, because an abandoned upload would otherwise raise an operator alert."""
        name = self._file_name(path)
        if entry := self._temporary_files().get(name):
            self._spool.remove(entry)
        elif name in self._submitted:
            raise SFTPPermissionDenied(
                "This file has already been submitted. Please submit a correction or a void instead."
            )
        else:
            raise _no_such_file_error()

    @override
    def mkdir(self, path: bytes, _attrs: SFTPAttrs) -> None:
        """Succeed for the state's folder, because senders' scripts often create it first."""
        if not self._is_state_folder(_normalize_path(path)):
            raise self._wrong_folder_error()

    @override
    def realpath(self, path: bytes) -> bytes:
        """Return the absolute form of a path."""
        return _normalize_path(path)

    @override
    def stat(self, path: bytes) -> SFTPAttrs:
        """Return the attributes of a folder, or of one of the client's own files."""
        absolute_path = _normalize_path(path)
        if absolute_path == b"/" or self._is_state_folder(absolute_path):
            return self._folder_attributes()
        folder, name = posixpath.split(absolute_path)
        if not self._is_state_folder(folder):
            raise SFTPNoSuchFile(self._wrong_folder_error().reason)
        if file := self._visible_files().get(decode_file(name)):
            return self._attributes(file)
        raise _no_such_file_error()

    lstat = stat

    @override
    def fstat(self, file_obj: object) -> SFTPAttrs:
        """Return the attributes of an open file."""
        return self._attributes(cast(Upload, file_obj))

    @override
    async def scandir(self, path: bytes) -> AsyncIterator[SFTPName[bytes]]:
        """List the state's folder, or the client's own files in it."""
        absolute_path = _normalize_path(path)
        if absolute_path == b"/":
            yield SFTPName(self._services.state.encode(), b"", self._folder_attributes())
        elif self._is_state_folder(absolute_path):
            for name, file in self._visible_files().items():
                yield SFTPName(name.encode(), b"", self._attributes(file))
        else:
            raise SFTPNoSuchFile(self._wrong_folder_error().reason)

    @override
    def exit(self) -> None:
        """Delete what is still open, and leave the temporary files to the client's next session."""
        for upload in self._size_limits:
            self._spool.abandon(upload)
        self._spool.held -= self._reserved_ids
        self._reserved_ids.clear()

    def _ignore(self, *_arguments: object, **_keywords: object) -> None:
        """Accept times and permissions, which clients set after an upload."""

    setstat = lsetstat = fsetstat = fsync = _ignore

    def _refuse(self, *_arguments: object, **_keywords: object) -> NoReturn:
        raise SFTPPermissionDenied("This server accepts uploads only.")

    # The base class works on the real disk. It maps every path first, so an operation that asyncssh adds is refused too.
    map_path = open56 = read = rmdir = readlink = symlink = link = lock = unlock = statvfs = fstatvfs = _refuse

    async def _check_login(self, *, needs_broker: bool = False) -> None:
        """Reject a session whose password no longer works. An upload that began before an outage may still finish."""
        try:
            await self._services.courier.check_session(self._owner.user, self._password)
        except Transient:
            if needs_broker:
                raise SFTPFailure("The server cannot accept files right now. Please try again later.") from None
        except PmpError:
            raise SFTPPermissionDenied(
                "This account is not authorized to submit files. Please contact the program office."
            ) from None

    def _accept(self, entry: SpoolEntry) -> None:
        """Submit a stored file. If it still has a temporary name, reserve it for this session instead."""
        if not entry.is_complete:
            self._reserve(entry)
            return
        self._reserved_ids.discard(entry.id)
        self._spool.held.discard(entry.id)
        self._submitted[entry.name] = entry
        if len(self._submitted) > _NAMES_MAX:
            oldest_name = next(iter(self._submitted))
            del self._submitted[oldest_name]
        self._services.courier.wake(entry.owner.user)

    def _reserve(self, entry: SpoolEntry) -> None:
        self._reserved_ids.add(entry.id)
        self._spool.held.add(entry.id)

    def _temporary_files(self) -> dict[str, SpoolEntry]:
        """Return the owner's temporary files, except those of other live sessions. Of two with one name, this session's wins."""
        if self._services.courier.is_replaced(self._owner.user, self._password):
            return {}
        reserved_by_others = self._spool.held - self._reserved_ids
        entries = [
            entry
            for entry in self._spool.entries()
            if entry.owner == self._owner and not entry.is_complete and entry.id not in reserved_by_others
        ]
        return {entry.name: entry for entry in sorted(entries, key=lambda entry: entry.id in self._reserved_ids)}

    def _visible_files(self) -> dict[str, SpoolEntry | Upload]:
        return {**self._submitted, **self._temporary_files(), **{upload.name: upload for upload in self._size_limits}}

    def _file_name(self, path: bytes) -> str:
        folder, raw_name = posixpath.split(_normalize_path(path))
        if not self._is_state_folder(folder):
            raise self._wrong_folder_error()
        name = decode_file(raw_name)
        if len(name) > _NAME_CHARS_MAX or not all(map(_is_allowed_in_name, name)):
            raise SFTPFailure(
                f"A file name can have up to {_NAME_CHARS_MAX} characters, all of which must be printable."
            )
        return name

    def _is_state_folder(self, normal_path: bytes) -> bool:
        return normal_path.upper() == f"/{self._services.state}".encode().upper()

    def _wrong_folder_error(self) -> SFTPPermissionDenied:
        return SFTPPermissionDenied(
            f"Upload files to the /{self._services.state} folder. No other folder is available."
        )

    def _folder_attributes(self) -> SFTPAttrs:
        seconds = int(self._services.now().timestamp())
        return SFTPAttrs(size=0, permissions=stat.S_IFDIR | 0o700, atime=seconds, mtime=seconds)

    def _attributes(self, file: SpoolEntry | Upload) -> SFTPAttrs:
        seconds = int((file.stored_at if isinstance(file, SpoolEntry) else self._services.now()).timestamp())
        return SFTPAttrs(size=file.size_bytes, permissions=stat.S_IFREG | 0o600, atime=seconds, mtime=seconds)


def _normalize_path(path: bytes) -> bytes:
    """Return an absolute path without dots. The parent of the root is the root."""
    return posixpath.normpath(b"/" + path.lstrip(b"/"))


def _is_allowed_in_name(character: str) -> bool:
    """Return whether a character is printable or a space. macOS writes times with a space that Python does not call printable."""
    return character.isprintable() or unicodedata.category(character) == "Zs"


def _no_such_file_error() -> SFTPNoSuchFile:
    return SFTPNoSuchFile("The file was not found. Files are removed from the folder once they are submitted.")
