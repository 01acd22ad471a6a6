"""Open a plain file, a ZIP archive or a gzip file as streams of bytes. The content decides, not the name."""

from __future__ import annotations

import io
import zipfile
import zlib
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import IO, Final

from messages.errors import Malformed
from messages.files.gunzip import GZIP_START, GunzipStream
from messages.files.uploads import is_system_file

_ZIP: Final = b"PK"
_ZIP_KINDS: Final = (b"\x03\x04", b"\x05\x06")  # the first file, or the end of an empty archive
_OLD_EXCEL: Final = b"\xd0\xcf\x11\xe0"
_WORKBOOK_PART: Final = "xl/workbook.xml"
_WORKBOOKS: Final = {
    _WORKBOOK_PART: "an Excel workbook (.xlsx)",
    "xl/workbook.bin": "a binary Excel workbook (.xlsb)",
    "content.xml": "an OpenDocument file (.ods)",
}
_DAMAGE: Final = (zipfile.BadZipFile, zlib.error, EOFError, NotImplementedError)
_ENCRYPTED: Final = 0x1
_BLOCK_BYTES: Final = 1024 * 1024


@dataclass(frozen=True, slots=True)
class ArchiveLimits:
    """How large a file may be, packed or unpacked, and how many files an archive may hold."""

    bytes_max: int
    members_max: int = 100


@dataclass(frozen=True, slots=True)
class Member:
    """One file with its unpacked size. ``name`` is empty unless the file is in a ZIP archive."""

    name: str
    size: int
    stream: IO[bytes]


@contextmanager
def members_of(file: IO[bytes], limits: ArchiveLimits) -> Iterator[Sequence[Member]]:
    """Provide the files in a seekable stream. Nothing is unpacked to the disk.

    Raises:
        Malformed: it is past a limit, a workbook, encrypted or damaged. Damage may show only when the block reads.
    """
    size = file.seek(0, io.SEEK_END)
    _check_size(size, limits)
    file.seek(0)
    start = file.read(4)
    file.seek(0)
    if start == _OLD_EXCEL:
        raise _workbook("an Excel workbook with a password, or of the old kind (.xls)")
    try:
        with ExitStack() as stack:
            if _is_zip(start):
                archive = stack.enter_context(zipfile.ZipFile(file))
                yield [
                    Member(entry.filename, entry.file_size, stack.enter_context(_opened(archive, entry)))
                    for entry in _entries(archive, limits)
                ]
            elif start.startswith(GZIP_START):
                unpacked = stack.enter_context(io.BufferedReader(GunzipStream(file)))
                yield [Member("", _measured(unpacked, limits), unpacked)]
            else:
                yield [Member("", size, file)]
    except _DAMAGE:
        raise Malformed("The archive is damaged or incomplete. Download or copy it again.") from None


def is_archive(raw: bytes) -> bool:
    """Return whether some bytes begin as a ZIP or gzip file does."""
    return _is_zip(raw[:4]) or raw.startswith(GZIP_START)


def is_workbook(file: IO[bytes]) -> bool:
    """Return whether a seekable stream is an .xlsx file, which is a ZIP archive, too."""
    file.seek(0)
    try:
        if not _is_zip(file.read(4)):
            return False
        with zipfile.ZipFile(file) as archive:
            return _WORKBOOK_PART in archive.namelist()
    except _DAMAGE:
        return False  # ``members_of`` names the damage.
    finally:
        file.seek(0)


def only_file_of(raw: bytes, limits: ArchiveLimits) -> bytes:
    """Return the one file of a ZIP or gzip archive. Other bytes are returned as they are.

    Raises:
        Malformed: as ``members_of``, or the archive has several files.
    """
    if not is_archive(raw):
        return raw
    with members_of(io.BytesIO(raw), limits) as members:
        if len(members) > 1:
            raise Malformed(f"The archive has {len(members):,} files. Send each file by itself.")
        return members[0].stream.read(members[0].size)


def _is_zip(start: bytes) -> bool:
    return start.startswith(_ZIP) and start.endswith(_ZIP_KINDS)


def _entries(archive: zipfile.ZipFile, limits: ArchiveLimits) -> list[zipfile.ZipInfo]:
    for name, form in _WORKBOOKS.items():
        if name in archive.namelist():
            raise _workbook(form)
    entries = [entry for entry in archive.infolist() if not entry.is_dir() and not _is_hidden(entry.filename)]
    if not entries:
        raise Malformed("The archive is empty.")
    if len(entries) > limits.members_max:
        raise Malformed(f"The archive has {len(entries):,} files. At most {limits.members_max:,} are allowed.")
    _check_size(sum(entry.file_size for entry in entries), limits)  # zipfile never returns more than an entry states
    return entries


def _is_hidden(name: str) -> bool:
    """Return whether a file is one that macOS or Windows adds to an archive."""
    return is_system_file(PurePosixPath(name.replace("\\", "/")).name) or name.startswith("__MACOSX/")


def _opened(archive: zipfile.ZipFile, entry: zipfile.ZipInfo) -> IO[bytes]:
    if entry.flag_bits & _ENCRYPTED:
        raise Malformed("The archive has a password. Unpack it first.")
    if entry.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):  # only these are unpacked block by block
        raise Malformed("The archive uses an unusual compression. Unpack it first.")
    return archive.open(entry)


def _measured(stream: IO[bytes], limits: ArchiveLimits) -> int:
    """Return the size of a stream that does not state it."""
    size = 0
    while block := stream.read(_BLOCK_BYTES):
        size += len(block)
        _check_size(size, limits)
    stream.seek(0)
    return size


def _check_size(size: int, limits: ArchiveLimits) -> None:
    if size > limits.bytes_max:
        raise Malformed(f"It has more than {limits.bytes_max:,} bytes, packed or unpacked.")


def _workbook(form: str) -> Malformed:
    return Malformed(f'This is {form}. Open it, save the sheet as "CSV UTF-8", and use that file.')
