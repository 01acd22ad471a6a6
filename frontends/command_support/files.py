"""Read and write the files that commands name. Every error names the file and the cause."""

import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import IO

from messages.codec import Limits
from messages.errors import Invalid, Malformed, Permanent
from messages.files.packing import compress_for_sending

APP_ID = "pmp-cli"
"""The AMQP ``app_id`` of the messages that commands send."""


@dataclass(frozen=True, slots=True)
class Body:
    """The bytes that are sent, and their encoding."""

    wire: bytes
    content_encoding: str | None = None


class _FileError(Malformed, Invalid):
    """An error in accessing a file. Callers catch ``Malformed``, and ``Invalid`` has the faults."""


@contextmanager
def raise_os_errors_as_malformed(name: Path | str, verb: str = "read") -> Iterator[None]:
    """Turn an error of the operating system into ``Malformed``."""
    try:
        yield
    except OSError as error:
        raise _FileError(f"{name} cannot be {verb}: {error.strerror or 'it is not a regular file'}.") from None


@contextmanager
def prefix_errors_with_path(file: Path) -> Iterator[None]:
    """Put the name of a file before the errors of reading it."""
    with raise_os_errors_as_malformed(file):
        try:
            yield
        except Permanent as error:
            raise _FileError(f"{file}: {error.text}", faults=error.faults, field=error.field) from None


@contextmanager
def open_for_reading(file: Path) -> Iterator[IO[bytes]]:
    """Provide the bytes of a file as a stream."""
    with raise_os_errors_as_malformed(file), file.open("rb") as stream:
        yield stream


@contextmanager
def open_for_writing(
    file: Path, mode: str = "w", *, encoding: str = "utf-8", permissions: int = 0o600
) -> Iterator[IO[str]]:
    """Provide a text file. By default only its owner can read a new one, because it may get patient data."""
    opener = partial(os.open, mode=permissions)
    with (
        raise_os_errors_as_malformed(file, "written"),
        open(file, mode, encoding=encoding, errors="replace", newline="", opener=opener) as out,
    ):
        yield out


def check_writable(file: Path, *, must_be_new: bool = False) -> None:
    """Check that an output file can be written, before anything is sent or disclosed. The check leaves the file unchanged."""
    if not os.path.lexists(file):
        _probe_new_file(file)
    elif must_be_new:
        raise _FileError(f"{file} already exists, and this command does not overwrite files. Choose another file name.")
    elif not file.exists():
        _probe_new_file(Path(os.path.realpath(file)))  # Opening a dangling link would create its target.
    elif not file.is_fifo():  # Closing a pipe would tell its reader that the output has ended.
        _probe_existing_file(file)


def _probe_new_file(file: Path) -> None:
    with open_for_writing(file, "x") as probe:
        file.unlink()  # An open file can still be written, and nothing is left behind if that fails.
        probe.write("x")  # A full disk may have room for the name, but not for content.


def _probe_existing_file(file: Path) -> None:
    """Write zero bytes, which changes nothing, but fails on a device such as /dev/full."""
    with open_for_writing(file, "a") as probe:
        os.write(probe.fileno(), b"")


def check_readable(files: Iterable[Path]) -> None:
    """Check that every file can be opened, before the first one is sent.

    Raises:
        Malformed: one cannot be read.
    """
    for file in files:
        with open_for_reading(file):
            pass


def read_file_bytes(file: Path) -> bytes:
    """Return the bytes of the file.

    Raises:
        Malformed: it cannot be read, or is larger than any file that the workers accept.
    """
    bytes_max = Limits().file_unpacked_bytes_max
    with open_for_reading(file) as stream:
        content = stream.read(bytes_max + 1)  # a device may have no end
    if len(content) > bytes_max:
        raise Malformed(f"{file} is larger than {bytes_max} bytes.")
    return content


def pack_file(file: Path, *, use_gzip: bool | None, bytes_max: int) -> Body:
    """Return the file as it is sent: a large one is gzipped.

    Args:
        file: the file.
        use_gzip: whether to gzip it; None: it depends on the size.
        bytes_max: the most bytes that the workers accept.

    Raises:
        Malformed: it cannot be read, or is too large.
    """
    body = Body(*compress_for_sending(read_file_bytes(file), use_gzip=use_gzip))
    if len(body.wire) > bytes_max:
        raise Malformed(
            f"{file} is too large to send: {len(body.wire)} bytes, and the limit is "
            f"{bytes_max}. Split it into smaller files."
        )
    return body
