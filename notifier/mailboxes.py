"""Read the emails in a file, and remove some of them. The file has one email, or is an mbox (RFC 4155).

The standard library's ``mailbox`` replaces an mbox with a new file. That needs permission to write to /var/mail, and loses the
email of a server that has the old file open and is waiting for the lock. So this module changes the file in place.

In an mbox, each email begins with a separator line, ``From sender date``. A span is a range of byte offsets in the file.
"""

import fcntl
import os
import re
import stat
import time
from codecs import BOM_UTF8
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import IO

from messages.errors import Transient
from messages.files import presence
from notifier.delivery_reports import EMAIL_BYTES_READ_MAX

_HEADER = re.compile(rb"[!-9;-~]+:|>From ")
_LOCK_WAIT_SECONDS = 5.0
"""A delivery holds the lock for milliseconds."""
_STALE_LOCK_SECONDS = 500
"""An older lock file was left by a crash. Postfix has the same limit (stale_lock_time)."""


@dataclass(frozen=True, slots=True)
class StoredMail:
    """The first ``EMAIL_BYTES_READ_MAX`` bytes of an email, and where all its bytes are in the file."""

    beginning: bytes
    span: range


class Mailbox:
    """The emails in an open file or a pipe."""

    def __init__(self, stream: IO[bytes]) -> None:
        self._stream = stream
        self.is_mbox = False

    def mails(self) -> Iterator[StoredMail]:
        """Yield every email, up to the end of the file. A "From " line begins a new email only if a header follows it."""
        mail_start = 0
        offset = 0
        beginning = bytearray()  # The first bytes of the current email.
        separator = b""  # The previous line, if it looked like an mbox separator.
        is_line_start = True  # False while a very long line is being read in pieces.
        for line in iter(partial(self._stream.readline, EMAIL_BYTES_READ_MAX), b""):
            if separator and _HEADER.match(line):
                # The previous line began a new email, so move it from the current email to the next.
                mail_end = offset - len(separator)
                yield StoredMail(
                    bytes(beginning.removesuffix(separator)[:EMAIL_BYTES_READ_MAX]), range(mail_start, mail_end)
                )
                mail_start = mail_end
                beginning = bytearray(separator)
            may_be_separator = self.is_mbox and is_line_start and line.startswith(b"From ")
            separator = line if may_be_separator else b""
            if not beginning:  # The first line that is not blank decides whether the file is an mbox.
                beginning += line.removeprefix(BOM_UTF8).lstrip()
                self.is_mbox = beginning.startswith(b"From ")
            elif len(beginning) < EMAIL_BYTES_READ_MAX:
                beginning += line
            offset += len(line)
            is_line_start = line.endswith(b"\n")
        if beginning:
            yield StoredMail(bytes(beginning[:EMAIL_BYTES_READ_MAX]), range(mail_start, offset))

    def remove(self, spans: Sequence[range], file: Path) -> None:
        """Remove these emails, given in their order. All other bytes stay, also those that were added after reading."""
        file_status = os.fstat(self._stream.fileno())
        if not stat.S_ISREG(file_status.st_mode):
            return
        # Keep the gaps before, between and after the removed spans.
        starts = [0, *(span.stop for span in spans)]
        stops = [*(span.start for span in spans), file_status.st_size]
        kept = [range(start, stop) for start, stop in zip(starts, stops, strict=True) if start < stop]
        if self.is_mbox and not _is_single_email_file(file):
            self._keep_only(kept, file_status.st_size)
        elif not kept:
            with suppress(FileNotFoundError):
                if os.path.samestat(file_status, file.stat()):
                    file.unlink()

    def _keep_only(self, kept: Sequence[range], size: int) -> None:
        """Copy the kept emails to the end, and from there to the beginning, so that a crash leaves a whole copy of each."""
        descriptor = self._stream.fileno()
        length = sum(len(span) for span in kept)
        try:
            _copy_spans(descriptor, kept, to=size)
        except OSError:  # the disk is full
            os.ftruncate(descriptor, size)
            raise
        _copy_spans(descriptor, [range(size, size + length)], to=0)
        os.ftruncate(descriptor, length)


@contextmanager
def open_mailbox(file: Path, *, to_change: bool) -> Iterator[Mailbox]:
    """Open a file of emails. To change an mbox, hold the locks of mail servers: ``fcntl`` and a lock file.

    Raises:
        OSError: it cannot be opened.
        Transient: another program keeps it locked.
    """
    with ExitStack() as stack:
        needs_lock = to_change and _may_be_mbox(file)
        stream = stack.enter_context(file.open("r+b" if needs_lock else "rb"))
        gives_up_at = time.monotonic() + _LOCK_WAIT_SECONDS
        while needs_lock and not _try_lock(file, stream, stack):
            if time.monotonic() >= gives_up_at:
                raise Transient(f"{file} is locked by another program and could not be read. Try again later.")
            time.sleep(0.05)
        yield Mailbox(stream)


def _is_single_email_file(file: Path) -> bool:
    """Return whether no server appends to this file, even if it begins like an mbox."""
    return file.suffix.lower() == ".eml" or file.parent.name in ("cur", "new")


def _may_be_mbox(file: Path) -> bool:
    if _is_single_email_file(file) or not presence.is_file(file):
        return False
    with file.open("rb") as stream:
        first_bytes = stream.read(EMAIL_BYTES_READ_MAX).removeprefix(BOM_UTF8).lstrip()[:5]
    return b"From ".startswith(first_bytes)  # an empty one may get its first email at any moment


def _try_lock(file: Path, stream: IO[bytes], stack: ExitStack) -> bool:
    """Take both locks until the stack ends, or neither. Holding one could deadlock, because servers differ in their order."""
    try:
        fcntl.lockf(stream, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError, PermissionError:
        return False
    lock_file = file.with_name(f"{file.name}.lock")
    with suppress(FileNotFoundError):
        if time.time() - lock_file.stat().st_mtime > _STALE_LOCK_SECONDS:
            lock_file.unlink()
    try:
        lock_file.touch(exist_ok=False)
    except FileExistsError:
        fcntl.lockf(stream, fcntl.LOCK_UN)
        return False
    except PermissionError:  # only the mail system may create files in /var/mail
        return True
    stack.callback(lock_file.unlink, missing_ok=True)
    return True


def _copy_spans(descriptor: int, spans: Sequence[range], *, to: int) -> None:
    """Copy spans of a file, one after the other, to the offset ``to`` of the same file, and flush it to disk."""
    for span in spans:
        for start in span[::EMAIL_BYTES_READ_MAX]:
            chunk = os.pread(descriptor, min(EMAIL_BYTES_READ_MAX, span.stop - start), start)
            while chunk:
                written = os.pwrite(descriptor, chunk, to)
                chunk = chunk[written:]
                to += written
    os.fsync(descriptor)
