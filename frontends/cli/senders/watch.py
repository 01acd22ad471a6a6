"""`pmp submit --watch`: send each new file in a folder once, and write its status report beside it.

All retries for one version have the same message ID, so the workers handle it only once.
"""

import asyncio
import io
import sys
import time
from contextlib import redirect_stdout
from pathlib import Path

from frontends.cli.output import print_line
from frontends.cli.replies import print_reply
from frontends.cli.senders.watched_folder import (
    SETTLED_SECONDS,
    FileVersion,
    WatchedFolder,
    begin_attempt,
    remove_report,
    write_report,
)
from frontends.command_support.files import pack_file
from frontends.command_support.sending import submit_file
from frontends.command_support.terminal import print_stderr
from messages.answer import Answer
from messages.errors import BrokerAway, Malformed
from messages.files.uploads import derive_message_id
from workers.client import Publisher

_LOOK_SECONDS = 2.0
_RETRY_SECONDS_MAX = 3600.0
"""Each retry puts a copy of the file into the journal, and a deferral can last a week."""
_STATE = "CT"
"""The default US state. A subfolder with the state's code is watched too."""


class _ProblemReporter:
    """Prints a problem once, and not again while each scan finds it."""

    def __init__(self) -> None:
        self._previous: set[str] = set()
        self._current: set[str] = set()

    def report(self, problem: str) -> None:
        self._current.add(problem)
        if problem not in self._previous:
            print_stderr(problem)

    def end_scan(self) -> None:
        self._previous, self._current = self._current, set()


async def send_new_files(
    folder: Path, publisher: Publisher, *, bytes_max: int, timeout_seconds: float, state: str = _STATE
) -> None:
    """Send new files until this is cancelled. A file without a report is sent again, and takes effect only once."""
    print_line(f"Watching {folder}. A file status report will be saved next to each file. Press Ctrl-C to stop.")
    watched = WatchedFolder(folder, state, settled_seconds=SETTLED_SECONDS)
    problems = _ProblemReporter()
    while True:
        scan = await asyncio.to_thread(watched.look, time.monotonic())
        for path, reason in scan.skipped.items():
            problems.report(_replace_control_characters(f"{path} was skipped: {reason}."))
        for version in scan.new:
            if problem := await _try_send(version, publisher, bytes_max=bytes_max, timeout_seconds=timeout_seconds):
                problems.report(problem)
        problems.end_scan()
        sys.stdout.flush()  # Output to a log file would otherwise stay in the buffer for days.
        await asyncio.sleep(_LOOK_SECONDS)


async def _try_send(
    version: FileVersion, publisher: Publisher, *, bytes_max: int, timeout_seconds: float
) -> str | None:
    """Send a file. Return a description of the failure if it will be retried."""
    try:
        await _send(version, publisher, bytes_max=bytes_max, timeout_seconds=timeout_seconds)
    except BrokerAway as error:
        return _replace_control_characters(f"{version.file.name} was not sent: {error} It will be retried.")
    except OSError as error:
        return _replace_control_characters(f"{version.file.name} was skipped: {error.strerror}. It will be retried.")
    return None


async def _send(version: FileVersion, publisher: Publisher, *, bytes_max: int, timeout_seconds: float) -> None:
    file = version.file
    name = _replace_control_characters(file.name)
    try:
        body = pack_file(file, use_gzip=None, bytes_max=bytes_max)
        if not version.is_current():
            return  # It is being written again, and a later scan finds it.
        attempt_token = begin_attempt(file)  # It stays the same until the report is written.
        message_id = derive_message_id(file.name, body.wire, attempt=attempt_token)
        remove_report(file)
        answer = await submit_file(publisher, file, body, message_id=message_id, timeout_seconds=timeout_seconds)
    except Malformed as error:
        if version.is_current():
            _save_report(
                version,
                f"{_replace_control_characters(str(error))}\n",
                f"{name}: not sent; see its file status report for the reason",
            )
        return
    if answer.is_final:
        _save_report(version, _render_answer(name, answer), f"{name}: {answer.status.replace('_', ' ')}")
        return
    if not version.retry_seconds:
        print_reply(name, answer)
    version.retry_seconds = min(2 * version.retry_seconds or _LOOK_SECONDS, _RETRY_SECONDS_MAX)
    version.retry_at = time.monotonic() + version.retry_seconds


def _save_report(version: FileVersion, text: str, summary: str) -> None:
    try:
        write_report(version, text)
    except OSError as error:
        version.is_given_up = True  # Without a report, it would be sent after every scan.
        print_stderr(
            f"The file status report for {_replace_control_characters(version.file.name)} "
            f"cannot be written: {error.strerror}."
        )
        print_line(text.rstrip())
    else:
        print_line(summary)


def _replace_control_characters(text: str) -> str:
    """Return a text on one line. Others choose the names of the files."""
    return "".join(character if character.isprintable() else "�" for character in text)


def _render_answer(name: str, answer: Answer) -> str:
    with redirect_stdout(io.StringIO()) as text:
        print_reply(name, answer)
    return text.getvalue()
