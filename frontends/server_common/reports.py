"""Report failures of a server that has no database access (the portal or SFTP), so that the workers raise operator alerts.

The report is a ``DispensationUploadsDelayed`` message. Despite its name, it carries the server's whole health: the number of late
uploads, a full disk (``disk_fault``), and any other failure (``server_fault``).
"""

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

_FAILURE_REPEAT_INTERVAL: Final = timedelta(seconds=15)
"""The workers raise an alert after two reports of a failure, and keep it for two minutes."""
_UPLOAD_REPEAT_INTERVAL: Final = timedelta(minutes=5)
"""The workers drop a report of late uploads that is not repeated within a day."""
_MISSING_PERMISSION_TEXT: Final = (
    "This server cannot alert operators to a full disk or an expiring certificate. Give its broker user the message type "
    f"{DispensationUploadsDelayed.kind} in PMP_PUBLISHERS of the workers, and import `pmp publishers permissions` into RabbitMQ."
)


class HealthReporter:
    """Publishes the state of one server when it changes, and again while something is wrong. The log repeats it, too.

    Args:
        publisher: the server's own broker user.
        now: the clock.
        suffix: distinguishes this server from others on its machine. It must be the same after a restart.
        is_reported: whether an earlier process has left an alert. Otherwise a healthy start sends nothing.
        note_reported: stores that flag for the next process.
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
        self._publisher = publisher
        self._now = now
        self._store_reported_flag = note_reported
        host = socket.gethostname() or "unnamed"
        server = re.sub(r"[^A-Za-z0-9._-]", "-", f"{host}{suffix}")[-255:]
        self._healthy = DispensationUploadsDelayed(server=server, complete_files=0, unfinished_files=0)
        self._state = self._healthy
        # None differs from every state, so the first result is sent and clears the earlier process's alert.
        self._last_sent = None if is_reported else self._healthy
        self._sent_at = now()

    async def note(self, **results: int | str | None) -> None:
        """Record the results of checks, and publish them if needed.

        The keywords are fields of the message. Other fields keep their values.
        """
        updates = {name: _as_line(value) if isinstance(value, str) else value for name, value in results.items()}
        state = self._state.model_copy(update=updates)
        self._state = state
        if not self._is_due(state):
            return
        with suppress(OSError):  # The log may be on the disk that is full.
            _log_problems(state)
        with suppress(OSError):  # So may the flag that is stored after sending.
            await self._send(state)

    def _is_due(self, state: DispensationUploadsDelayed) -> bool:
        """Return whether the state has changed, or has a problem that must be repeated now."""
        if state != self._last_sent:
            return True
        if state == self._healthy:
            return False
        repeat_interval = (
            _FAILURE_REPEAT_INTERVAL if state.disk_fault or state.server_fault else _UPLOAD_REPEAT_INTERVAL
        )
        return abs(self._now() - self._sent_at) >= repeat_interval

    async def _send(self, state: DispensationUploadsDelayed) -> None:
        now = self._now()
        try:
            await self._publisher.publish(state)
        except PmpError as error:
            log.warning("checks_not_reported", kind=state.kind, reason=str(error))
        else:
            self._last_sent = state
            self._sent_at = now
            self._store_reported_flag(state != self._healthy)


def _log_problems(state: DispensationUploadsDelayed) -> None:
    failures_by_alert = {"disk_full": state.disk_fault, "server_fails": state.server_fault}
    for alert_name, failure in failures_by_alert.items():
        if failure:
            log.error("check_failed", role=alert_name, reason=failure)
    if late_uploads := state.complete_files + state.unfinished_files:
        log.warning("uploads_wait", waiting=late_uploads, reason="`pmp sftp --waiting` lists them.")


async def warn_of_missing_permission(amqp_url: str) -> None:
    """Tell the operator at the start if RabbitMQ would refuse this server's reports."""
    if await is_kind_refused(amqp_url, DispensationUploadsDelayed.kind):
        log.warning("checks_not_reported", reason=_MISSING_PERMISSION_TEXT)


def _as_line(text: str) -> str:
    """Return a text as one printable line that fits the message, even if it contains an unusual path."""
    return "".join(character if character.isprintable() else "?" for character in text[:FAULT_LENGTH_MAX])
