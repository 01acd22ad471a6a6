"""`pmp submit --watch`: send each new file of a folder once, and write its report beside it."""

from __future__ import annotations

import asyncio
import io
import time
from contextlib import redirect_stdout
from pathlib import Path

from messages.answer import Answer
from messages.errors import BrokerAway, Malformed
from messages.files.uploads import message_id_of
from workers.cli.output import hint, say
from workers.cli.program_staff.submissions import show_answer
from workers.cli.senders.watched_folder import (
    SETTLED_SECONDS,
    Version,
    WatchedFolder,
    begin_attempt,
    remove_report,
    write_report,
)
from workers.client import Publisher
from workers.command_support.files import ask_about, packed

_LOOK_SECONDS = 2.0
_STATE = "CT"


async def send_new_files(
    folder: Path, publisher: Publisher, *, bytes_max: int, timeout_seconds: float, state: str = _STATE
) -> None:
    """Send new files until this is cancelled. A file without a report is sent again, and takes effect only once."""
    say(f"Watching {folder}. Each file gets a report beside it. Ctrl-C stops.")
    watched = WatchedFolder(folder, state, settled_seconds=SETTLED_SECONDS)
    said: set[str] = set()
    while True:
        look = await asyncio.to_thread(watched.look, time.monotonic())
        remarks = [_printable(f"{path} is skipped: {why}.") for path, why in look.skipped.items()]
        for remark in remarks:
            if remark not in said:
                hint(remark)
        for version in look.new:
            if remark := await _why_not_sent(version, publisher, bytes_max=bytes_max, timeout_seconds=timeout_seconds):
                remarks.append(remark)
                if remark not in said:
                    hint(remark)
        said = set(remarks)
        await asyncio.sleep(_LOOK_SECONDS)


async def _why_not_sent(version: Version, publisher: Publisher, *, bytes_max: int, timeout_seconds: float) -> str:
    """Send a file, and return what went wrong, if anything."""
    try:
        await _send(version, publisher, bytes_max=bytes_max, timeout_seconds=timeout_seconds)
    except BrokerAway as error:
        return _printable(f"{version.file.name} was not sent: {error} It is tried again.")
    except OSError as error:
        return _printable(f"{version.file.name} was left out: {error.strerror}. It is tried again.")
    return ""


async def _send(version: Version, publisher: Publisher, *, bytes_max: int, timeout_seconds: float) -> None:
    file, name = version.file, _printable(version.file.name)
    try:
        body = packed(file, use_gzip=None, bytes_max=bytes_max)
        if not version.is_current():
            return  # It is being written again, and a later look finds it.
        own_id = message_id_of(file.name, body.wire, attempt=begin_attempt(file))
        remove_report(file)
        answer = await ask_about(publisher, file, body, message_id=own_id, timeout_seconds=timeout_seconds)
    except Malformed as error:
        if version.is_current():
            _report(version, f"{_printable(str(error))}\n", f"{name}: not sent; its report says why")
        return
    if answer.is_final:
        _report(version, _text(name, answer), f"{name}: {answer.status.replace('_', ' ')}")


def _report(version: Version, text: str, summary: str) -> None:
    try:
        write_report(version, text)
    except OSError as error:
        version.is_given_up = True  # Without a report, it would be sent at every look.
        hint(f"The report on {_printable(version.file.name)} cannot be written: {error.strerror}.")
        say(text.rstrip())
    else:
        say(summary)


def _printable(text: str) -> str:
    """Return a text on one line. Others choose the names of the files."""
    return "".join(sign if sign.isprintable() else "�" for sign in text)


def _text(name: str, answer: Answer) -> str:
    with redirect_stdout(io.StringIO()) as text:
        show_answer(name, answer)
    return text.getvalue()
