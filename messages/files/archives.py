"""Open a plain file, a ZIP archive or a gzip file as byte streams. The format is detected from the content, not the name."""

import gzip
import io
import posixpath
import re
import zipfile
import zlib
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import IO, Final, cast

from messages.errors import Malformed
from messages.files.gunzip import GZIP_START, build_gzip_error
from messages.files.uploads import is_system_file

_ZIP: Final = b"PK"
_ZIP_RECORD_TYPES: Final = (b"\x03\x04", b"\x05\x06")  # the first file, or the end of an empty archive
_SAVE_AS_CSV: Final = 'Open it, save the sheet as "CSV UTF-8", and use that file instead.'
_UNPACK: Final = "Extract it first. Only ZIP and gzip archives are supported."
_EXPORT: Final = "Request the data in CSV format."
_UNSUPPORTED_FORMATS: Final = {
    rb"\xd0\xcf\x11\xe0": f"a password-protected or older-format (.xls) Excel workbook. {_SAVE_AS_CSV}",
    rb"7z\xbc\xaf\x27\x1c": f"a 7-Zip archive (.7z). {_UNPACK}",
    rb"Rar!\x1a\x07": f"a RAR archive (.rar). {_UNPACK}",
    rb"\xfd7zXZ\0": f"an xz file (.xz). {_UNPACK}",
    rb"BZh[1-9]1AY&SY": f"a bzip2 file (.bz2). {_UNPACK}",
    rb"\x28\xb5\x2f\xfd": f"a Zstandard file (.zst). {_UNPACK}",
    rb"(?s).{257}ustar(\0|  \0)": f"a tar archive (.tar). {_UNPACK}",
    rb"-----BEGIN PGP MESSAGE": "an encrypted file (PGP). Decrypt it first.",
    rb"%PDF-": f"a PDF document. {_EXPORT}",
    rb"PAR1\x15": f"a Parquet file. {_EXPORT}",
    rb"SQLite format 3\0": f"a SQLite database. {_EXPORT}",
    rb"\0\x01\0\0Standard (Jet|ACE) DB": f"an Access database. {_EXPORT}",
}
"""For each unsupported format, a pattern of its first bytes and the advice for the user."""
_START_BYTES: Final = 512
_UNSUPPORTED_WORKBOOKS: Final = {
    "xl/workbook.bin": "a binary Excel workbook (.xlsb)",
    "content.xml": "an OpenDocument file (.ods)",
    "index/document.iwa": "an Apple Numbers file",
}
_WORKBOOK_XML: Final = re.compile(r"workbook\d*\.xml$")
_DAMAGE_ERRORS: Final = (zipfile.BadZipFile, gzip.BadGzipFile, zlib.error, EOFError, NotImplementedError)
_ENCRYPTED_FLAG: Final = 0x1
_BLOCK_BYTES: Final = 1024 * 1024


@dataclass(frozen=True, slots=True)
class ArchiveLimits:
    """The maximum size of a file, compressed or not, and the maximum number of files in an archive."""

    bytes_max: int
    members_max: int = 100


@dataclass(frozen=True, slots=True)
class Member:
    """One file with its unpacked size. ``name`` is empty unless the file is in a ZIP archive."""

    name: str
    size: int
    stream: IO[bytes]


@contextmanager
def open_members(file: IO[bytes], limits: ArchiveLimits) -> Iterator[Sequence[Member]]:
    """Open the files in a seekable stream, which may be an archive or a single file. Nothing is extracted to disk.

    Raises:
        Malformed: the file exceeds a limit, or is unsupported, encrypted or damaged. This can also be raised while reading,
            so the caller's block must not raise ``EOFError``, ``NotImplementedError`` or ``UnicodeDecodeError`` itself.
    """
    size = file.seek(0, io.SEEK_END)
    _check_size(size, limits)
    signature = _read_signature(file)
    try:
        with ExitStack() as stack:
            if _is_zip(signature):
                archive = stack.enter_context(zipfile.ZipFile(file))
                yield [
                    Member(
                        name=entry.filename,
                        size=entry.file_size,
                        stream=stack.enter_context(_open_entry(archive, entry)),
                    )
                    for entry in _list_entries(archive, limits)
                ]
            elif signature.startswith(GZIP_START):
                unpacked = cast("IO[bytes]", stack.enter_context(gzip.GzipFile(fileobj=file, mode="rb")))
                _read_signature(unpacked)  # This raises if the decompressed content has an unsupported format.
                yield [Member(name="", size=_measure_size(unpacked, limits), stream=unpacked)]
            else:
                yield [Member(name="", size=size, stream=file)]
    except UnicodeDecodeError:
        raise Malformed(
            "The name of a file in the archive is not valid UTF-8. Remove the accents from the name, and zip it again."
        ) from None
    except _DAMAGE_ERRORS:
        if signature.startswith(GZIP_START):
            raise build_gzip_error() from None
        raise Malformed("The archive is corrupted or incomplete. Download or copy it again.") from None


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
            return _is_xlsx(archive)
    except (*_DAMAGE_ERRORS, UnicodeDecodeError):
        return False  # The damage is reported when the file is opened as an archive.
    finally:
        file.seek(0)


def unpack_single_file(raw: bytes, limits: ArchiveLimits) -> bytes:
    """Return the content of the only file in a ZIP or gzip archive. Any other input is returned unchanged.

    Raises:
        Malformed: as ``open_members``, or the archive has several files.
    """
    if not is_archive(raw):
        return raw
    with open_members(io.BytesIO(raw), limits) as members:
        if len(members) > 1:
            raise Malformed(f"The archive contains {len(members):,} files. Submit each file separately.")
        return members[0].stream.read(members[0].size)


def _normalize_part_name(name: str) -> str:
    """Normalize the path of a file inside a workbook. Case is ignored, and some programs write backslashes."""
    return posixpath.normpath(name.replace("\\", "/")).lstrip("/").lower()


def _read_signature(stream: IO[bytes]) -> bytes:
    """Return the first four bytes, or raise ``Malformed`` if the format is unsupported."""
    stream.seek(0)
    start = stream.read(_START_BYTES)
    stream.seek(0)
    for pattern, description in _UNSUPPORTED_FORMATS.items():
        # An archive can match too, if it holds such a file uncompressed.
        if re.match(pattern, start) and not is_archive(start):
            raise Malformed(f"This is {description}")
    return start[:4]


def _is_xlsx(archive: zipfile.ZipFile) -> bool:
    names = set(map(_normalize_part_name, archive.namelist()))
    return "xl/workbook.xml" in names or ("_rels/.rels" in names and any(map(_WORKBOOK_XML.search, names)))


def _is_zip(start: bytes) -> bool:
    return start.startswith(_ZIP) and start.endswith(_ZIP_RECORD_TYPES)


def _list_entries(archive: zipfile.ZipFile, limits: ArchiveLimits) -> list[zipfile.ZipInfo]:
    """Return the files of an archive, without folders and system files. Reject a workbook, and enforce the limits."""
    if _is_xlsx(archive):
        raise _build_workbook_error("an Excel workbook (.xlsx)")
    for name in archive.namelist():
        if description := _UNSUPPORTED_WORKBOOKS.get(_normalize_part_name(name)):
            raise _build_workbook_error(description)
    entries = [entry for entry in archive.infolist() if not entry.is_dir() and not _is_hidden(entry.filename)]
    if not entries:
        raise Malformed("The archive is empty.")
    if len(entries) > limits.members_max:
        raise Malformed(f"The archive contains {len(entries):,} files. The maximum is {limits.members_max:,}.")
    _check_size(sum(entry.file_size for entry in entries), limits)  # zipfile never returns more than an entry states
    return entries


def _is_hidden(name: str) -> bool:
    """Return whether a file is one that macOS or Windows adds to an archive."""
    return is_system_file(PurePosixPath(name.replace("\\", "/")).name) or name.startswith("__MACOSX/")


def _open_entry(archive: zipfile.ZipFile, entry: zipfile.ZipInfo) -> IO[bytes]:
    if entry.flag_bits & _ENCRYPTED_FLAG:
        raise Malformed("The archive is password-protected. Extract it first.")
    if entry.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):  # only these can be streamed
        raise Malformed("The archive uses an unsupported compression method. Extract it first.")
    return archive.open(entry)


def _measure_size(stream: IO[bytes], limits: ArchiveLimits) -> int:
    """Return the size of a stream that does not state it."""
    size = 0
    while block := stream.read(_BLOCK_BYTES):
        size += len(block)
        _check_size(size, limits)
    stream.seek(0)
    return size


def _check_size(size: int, limits: ArchiveLimits) -> None:
    if size > limits.bytes_max:
        raise Malformed(f"The file is larger than {limits.bytes_max:,} bytes, either compressed or uncompressed.")


def _build_workbook_error(description: str) -> Malformed:
    return Malformed(f"This is {description}. {_SAVE_AS_CSV}")
