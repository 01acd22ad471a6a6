"""Tell the workers what needs a person on a server without a database: the portal or SFTP."""

from __future__ import annotations

import re
import socket
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final

import structlog

from messages.dispensation import FAULT_LENGTH_MAX, DispensationUploadsDelayed
from messages.errors import PmpError
from workers.broker.permissions import is_kind_refused
from workers.client import Publisher

log = structlog.get_logger("pmp.reports")

_FAULTS_AGAIN: Final = timedelta(seconds=15)
"""The workers believe a fault when they hear of it twice, and then for two minutes."""
_UPLOADS_AGAIN: Final = timedelta(minutes=5)
"""The workers drop a report of late uploads that is not repeated within a day."""
_NO_RIGHT: Final = (
    "This server cannot alert operators to a full disk or an expiring certificate. Give its broker user the kind "
    f"{DispensationUploadsDelayed.kind} in PMP_PUBLISHERS of the workers, and import `pmp publishers permissions` into RabbitMQ."
)


class Reports:
    """Publishes the state of one server when it changes, and again while something is wrong. The log repeats it, too.

    Args:
        publisher: the server's own broker user.
        now: the clock.
        suffix: tells this server from others on its machine. It must be the same after a restart.
        is_reported: whether an earlier process has left an alert. Otherwise a good start sends nothing.
        note_reported: keeps that for the next process.
    """

    def __init__(
        self,
        publisher: Publisher,
        now: Callable[[], datetime],
        *,
        suffix: str = "",
        is_reported: bool,
        note_reported: Callable[[bool], object],
    ) -> None:
        self._publisher, self._now, self._note_reported = publisher, now, note_reported
        server = re.sub(r"[^A-Za-z0-9._-]", "-", f"{socket.gethostname() or 'unnamed'}{suffix}")[-255:]
        self._state = self._well = DispensationUploadsDelayed(server=server, complete_files=0, unfinished_files=0)
        self._sent = None if is_reported else self._well
        self._sent_at = now()

    async def note(self, **results: int | str | None) -> None:
        """Take the results of checks, named as the fields of the message. Other fields keep their values."""
        fitted = {name: _as_line(value) if isinstance(value, str) else value for name, value in results.items()}
        state = self._state = self._state.model_copy(update=fitted)
        faults = {"disk_full": state.disk_fault, "server_fails": state.server_fault}
        again = _FAULTS_AGAIN if any(faults.values()) else _UPLOADS_AGAIN
        if state == self._sent and (state == self._well or abs(self._now() - self._sent_at) < again):
            return
        with suppress(OSError):  # The log and the note may be on the disk that is full.
            for need, fault in faults.items():
                if fault:
                    log.error("check_failed", role=need, reason=fault)
            if waiting := state.complete_files + state.unfinished_files:
                log.warning("uploads_wait", waiting=waiting, reason="`pmp sftp --waiting` lists them.")
        with suppress(OSError):
            await self._send(state)

    async def _send(self, state: DispensationUploadsDelayed) -> None:
        now = self._now()
        try:
            await self._publisher.publish(state)
        except PmpError as error:
            log.warning("checks_not_reported", kind=state.kind, reason=str(error))
        else:
            self._sent, self._sent_at = state, now
            self._note_reported(state != self._well)


async def warn_of_missing_right(amqp_url: str) -> None:
    """Tell the operator at the start if RabbitMQ would refuse this server's reports."""
    if await is_kind_refused(amqp_url, DispensationUploadsDelayed.kind):
        log.warning("checks_not_reported", reason=_NO_RIGHT)


def _as_line(text: str) -> str:
    """Return a sentence that the message accepts, whatever path it names."""
    return "".join(letter if letter.isprintable() else "?" for letter in text[:FAULT_LENGTH_MAX])
