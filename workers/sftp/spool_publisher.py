"""Publish the spool's complete files, each with its sender's broker user, and report those that wait too long."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final

import structlog

from messages.dispensation import DispensationFileSubmitted
from messages.envelope import ASAP
from messages.errors import Malformed, PmpError
from messages.files.packing import wire_form
from messages.files.uploads import message_id_of
from workers.client import Publisher
from workers.infrastructure.logs import places
from workers.server_common.broker_logins import BrokerLogins
from workers.server_common.reports import Reports
from workers.sftp.spool import Entry, Spool

log = structlog.get_logger("pmp.sftp")

_LOOK_SECONDS: Final = 5.0
_UNSENDABLE_AGAIN: Final = timedelta(minutes=5)
"""A file that is unreadable or too large for RabbitMQ takes seconds to try, and only a person can change that."""
_SENDING_MAX: Final = 4
"""Files that are in memory at the same time, each with up to 96 MiB."""


class Courier:
    """Sends each broker user's files in the order of their completion. One user's trouble holds up no other.

    Args:
        spool: the files.
        logins: the connections to RabbitMQ.
        passwords: of the broker users in the settings. Others are known from their next login, and never stored.
        reporter: the server's own broker user, which tells the workers of late files and a full spool.
        now: the clock.
    """

    def __init__(
        self,
        spool: Spool,
        logins: BrokerLogins,
        passwords: Mapping[str, str],
        reporter: Publisher,
        now: Callable[[], datetime],
    ) -> None:
        self._spool = spool
        self._logins = logins
        self._passwords = dict(passwords)
        self._reports = Reports(reporter, now, is_reported=spool.is_reported, note_reported=spool.note_reported)
        self._now = now
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._sending = asyncio.Semaphore(_SENDING_MAX)
        self._unsendable_until: dict[str, datetime] = {}

    async def log_in(self, user: str, password: str, address: str) -> None:
        """Let RabbitMQ check a password, and send the user's waiting files with it. Raises as ``BrokerLogins.publisher``."""
        await self._logins.connection_of(user, password, address)
        self._passwords[user] = password
        self.wake(user)

    async def connection_of(self, user: str) -> Publisher:
        """Return the open connection of a user who has logged in. Raises as ``BrokerLogins.publisher``."""
        # A password that has changed is no guess, so it does not count against the client's address.
        return await self._logins.connection_of(user, self._passwords[user], f"spool of {user}")

    def wake(self, user: str) -> None:
        """Begin to send a user's files, unless that is under way or the password is not known."""
        if user in self._passwords and (user not in self._tasks or self._tasks[user].done()):
            self._tasks[user] = asyncio.create_task(self._send_all(user))

    async def run(self, pause: Callable[[float], Awaitable[None]] = asyncio.sleep) -> None:
        """Try the waiting files again and again, until this is cancelled."""
        try:
            while True:
                try:
                    await self.look()
                except Exception as error:  # noqa: BLE001 - a failing disk must not end the retries for good
                    log.error("spool_not_checked", error=type(error).__name__, where=places(error))
                await pause(_LOOK_SECONDS)
        finally:
            for task in self._tasks.values():
                task.cancel()
            await asyncio.gather(*self._tasks.values(), return_exceptions=True)

    async def finish(self, timeout_seconds: float) -> None:
        """Wait for the files that are being sent. After a restart, most would wait for their sender's next login."""
        with suppress(TimeoutError):
            await asyncio.wait_for(asyncio.gather(*self._tasks.values()), timeout_seconds)

    async def look(self) -> None:
        """Try the waiting files once, and report the late ones and a lack of room."""
        if folder_fault := self._spool.why_unusable():
            await self._reports.note(server_fault=folder_fault)
            return
        self._spool.forget_removed()
        entries, now = self._spool.entries(), self._now()
        self._unsendable_until = {key: until for key, until in self._unsendable_until.items() if until > now}
        for user in {entry.owner.user for entry in entries if entry.is_complete}:
            self.wake(user)
        late = [entry.is_complete for entry in entries if entry.is_late(now)]
        disk_fault = await self._spool.lack_of_room()
        await self._reports.note(
            complete_files=late.count(True),
            unfinished_files=late.count(False),
            disk_fault=disk_fault,
            server_fault=None,
        )

    async def report_end(self, cause: str) -> None:
        """Tell the workers why the server is ending by itself."""
        await self._reports.note(end_cause=cause)

    async def _send_all(self, user: str) -> None:
        try:
            while entry := next((entry for entry in self._spool.entries() if self._is_due(entry, user)), None):
                await self._send(entry, await self.connection_of(user))
        except PmpError as error:
            log.warning("upload_not_sent", where=user, reason=str(error))
        except Exception as error:  # noqa: BLE001 - the files stay, and other users' files must go on
            log.error("upload_not_sent", error=type(error).__name__, where=places(error))

    def _is_due(self, entry: Entry, user: str) -> bool:
        return entry.owner.user == user and entry.is_complete and entry.id not in self._unsendable_until

    async def _send(self, entry: Entry, publisher: Publisher) -> None:
        try:
            async with self._sending:
                wire, encoding, message_id = await asyncio.to_thread(self._packed, entry)
                await publisher.publish_body(
                    DispensationFileSubmitted.kind,
                    wire,
                    content_type=ASAP,
                    content_encoding=encoding,
                    message_id=message_id,
                    file_name=entry.name,
                )
        except (Malformed, OSError) as error:
            self._unsendable_until[entry.id] = self._now() + _UNSENDABLE_AGAIN
            log.error("upload_not_sent", where=entry.id, reason=str(error))
        else:
            self._spool.remove(entry)
            log.info("upload_sent", message_id=message_id)

    def _packed(self, entry: Entry) -> tuple[bytes, str | None, str]:
        wire, encoding = wire_form(self._spool.read(entry))
        return wire, encoding, entry.message_id or message_id_of(entry.name, wire)
