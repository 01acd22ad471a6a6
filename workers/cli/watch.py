"""`pmp submit --watch`: send each new file of a folder once, and write its report beside it."""

from __future__ import annotations

import asyncio
import hashlib
import io
import os
import time
from collections.abc import Iterator
from contextlib import redirect_stdout
from pathlib import Path

from messages.answer import Answer
from messages.errors import BrokerAway, Malformed
from workers.cli.files import ask_about, packed
from workers.cli.output import hint, say
from workers.cli.submissions import show_answer
from workers.client import Publisher

_REPORT = ".report.txt"
_UNFINISHED = (".part", ".tmp", ".filepart")
_LOOK_SECONDS = 2.0
_SETTLED_SECONDS = 5.0
"""A file that changed more recently may still be written."""


async def send_new_files(folder: Path, publisher: Publisher, *, bytes_max: int, timeout_seconds: float) -> None:
    """Send new files until this is cancelled. A file without a report is sent again, and takes effect only once."""
    say(f"Watching {folder}. Each file gets a report beside it. Ctrl-C stops.")
    while True:
        for file in new_files(folder, time.time()):
            try:
                await _send(file, publisher, bytes_max=bytes_max, timeout_seconds=timeout_seconds)
            except BrokerAway as error:
                hint(f"{_printable(file.name)} was not sent: {error} It is tried again.")
            except OSError as error:
                hint(f"{_printable(file.name)} was left out: {error.strerror}.")
        await asyncio.sleep(_LOOK_SECONDS)


async def _send(file: Path, publisher: Publisher, *, bytes_max: int, timeout_seconds: float) -> None:
    try:
        body = packed(file, use_gzip=None, bytes_max=bytes_max)
        name = hashlib.sha256(os.fsencode(file.name) + b"\0" + body.wire).hexdigest()
        answer = await ask_about(publisher, file, body, message_id=f"file-{name}", timeout_seconds=timeout_seconds)
    except Malformed as error:
        _write_report(file, f"{_printable(str(error))}\n")
        return
    if answer.is_final:
        _write_report(file, _text(_printable(file.name), answer))
        say(f"{_printable(file.name)}: {answer.status.replace('_', ' ')}")


def _printable(text: str) -> str:
    """Return a text on one line. Others choose the names of the files."""
    return "".join(sign if sign.isprintable() else "�" for sign in text)


def new_files(folder: Path, now: float) -> Iterator[Path]:
    """Yield the files without a report, or with an older one. Skip files that may still be written."""
    for file in sorted(folder.iterdir()):
        if file.name.startswith(".") or file.name.endswith((_REPORT, *_UNFINISHED)):
            continue
        if file.is_symlink() or not file.is_file():  # a link could lead to any file of this machine
            continue
        changed_at, report = file.stat().st_mtime, _report_of(file)
        if now - changed_at >= _SETTLED_SECONDS and not (report.exists() and report.stat().st_mtime >= changed_at):
            yield file


def _report_of(file: Path) -> Path:
    return file.with_name(file.name + _REPORT)


def _write_report(file: Path, text: str) -> None:
    """Write the report in one step, so that nobody reads half of it."""
    unfinished = file.with_name(f".{file.name}{_REPORT}")
    unfinished.unlink(missing_ok=True)
    with unfinished.open("x", encoding="utf-8") as report:  # this never follows a link
        report.write(text)
    unfinished.replace(_report_of(file))


def _text(name: str, answer: Answer) -> str:
    with redirect_stdout(io.StringIO()) as text:
        show_answer(name, answer)
    return text.getvalue()
