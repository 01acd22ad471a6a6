"""Read files that are to be sent, and send them."""

from __future__ import annotations

import asyncio
import zlib
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from messages.answer import Answer
from messages.codec import Limits
from messages.envelope import ASAP
from messages.errors import Malformed
from messages.files.packing import wire_form
from workers.cli.output import hint
from workers.client import Publisher

APP_ID = "pmp-cli"
_ASAP_KIND = "dispensation.file_submitted"
_GZIP = b"\x1f\x8b"
_SILENT_SECONDS = 5.0


@dataclass(frozen=True, slots=True)
class Body:
    """The bytes that are sent, and their encoding."""

    wire: bytes
    content_encoding: str | None = None


def refuse_unreadable(files: Iterable[Path]) -> None:
    """Check that every file can be opened, before the first one is sent.

    Raises:
        Malformed: one cannot be read.
    """
    for file in files:
        try:
            file.open("rb").close()
        except OSError as error:
            raise _unreadable(file, error) from None


def read(file: Path) -> bytes:
    """Return the bytes of the file.

    Raises:
        Malformed: it cannot be read, or is larger than any file that the workers accept.
    """
    bytes_max = Limits().file_unpacked_bytes_max
    try:
        with file.open("rb") as opened:
            found = opened.read(bytes_max + 1)  # a device may have no end
    except OSError as error:
        raise _unreadable(file, error) from None
    if len(found) > bytes_max:
        raise Malformed(f"{file} has more than {bytes_max} bytes.")
    return found


def read_unpacked(file: Path, *, bytes_max: int) -> bytes:
    """Return the bytes of the file, unpacked if it is gzipped.

    Raises:
        Malformed: it cannot be read, is broken gzip, or unpacks to more than ``bytes_max``.
    """
    raw = read(file)
    if not raw.startswith(_GZIP):
        return raw
    unpacker = zlib.decompressobj(wbits=31)
    try:
        unpacked = unpacker.decompress(raw, bytes_max + 1)
    except zlib.error:
        raise Malformed(f"{file} is a damaged gzip file.") from None
    if len(unpacked) > bytes_max or not unpacker.eof:
        raise Malformed(f"{file} is incomplete, or larger than {bytes_max} bytes when unpacked.")
    return unpacked


def packed(file: Path, *, use_gzip: bool | None, bytes_max: int) -> Body:
    """Return the file as it is sent: a large one is gzipped.

    Args:
        file: the file.
        use_gzip: whether to gzip it; None: it depends on the size.
        bytes_max: the most bytes that the workers accept.

    Raises:
        Malformed: it cannot be read, or is too large.
    """
    body = Body(*wire_form(read(file), use_gzip=use_gzip))
    if len(body.wire) > bytes_max:
        raise Malformed(f"{file} has {len(body.wire)} bytes to send. At most {bytes_max} are allowed: split it.")
    return body


def _unreadable(file: Path, error: OSError) -> Malformed:
    return Malformed(f"{file} cannot be read: {error.strerror}.")


async def ask_about(publisher: Publisher, file: Path, body: Body, *, message_id: str, timeout_seconds: float) -> Answer:
    """Send a file and return its answer."""
    with telling_of_silence(file.name, timeout_seconds):
        return await publisher.ask_body(
            _ASAP_KIND, body.wire, content_type=ASAP, content_encoding=body.content_encoding, message_id=message_id,
            file_name=file.name, timeout_seconds=timeout_seconds,
        )  # fmt: skip


@contextmanager
def telling_of_silence(name: str, timeout_seconds: float) -> Iterator[None]:
    """Tell the user if the block still waits for an answer after a few seconds. A sender may not look at the queues."""
    text = f"No answer to {name} yet; waiting up to {timeout_seconds:g} s. `pmp status` shows whether a worker runs."
    timer = asyncio.get_running_loop().call_later(_SILENT_SECONDS, hint, text)
    try:
        yield
    finally:
        timer.cancel()
