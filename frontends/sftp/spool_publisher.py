"""Publish the spool's complete files, each with its sender's RabbitMQ user, and report those that wait too long."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final

import structlog

from frontends.server_common.broker_logins import BrokerLogins
from frontends.server_common.reports import HealthReporter
from frontends.sftp.spool import Spool, SpoolEntry
from messages.dispensation import DispensationFileSubmitted
from messages.envelope import ASAP
from messages.errors import Malformed, NotAuthorised, PmpError, Transient
from messages.files.packing import compress_for_sending
from messages.files.uploads import derive_message_id
from workers.client import Publisher
from workers.infrastructure.logs import list_frames

log = structlog.get_logger("pmp.sftp")

_POLL_SECONDS: Final = 5.0
_UNSENDABLE_RETRY_DELAY: Final = timedelta(minutes=5)
"""A file that is unreadable or too large for RabbitMQ takes seconds to try, and only a person can change that."""
_SENDING_MAX: Final = 4
"""Files that are in memory at the same time, each with up to 96 MiB."""


class _Passwords:
    """The password with which each user's files are sent. It is the one that RabbitMQ accepted last."""

    def __init__(self, configured: Mapping[str, str]) -> None:
        self._configured = dict(configured)
        self.latest = dict(configured)

    def get_for_session(self, user: str, password: str | None) -> str:
        """Return the password that a session depends on. One that began with a key has the password in the settings."""
        return password or self._configured.get(user) or self.latest[user]


class SpoolPublisher:
    """The spool publisher. It sends each user's files in the order of their completion. One user's failure blocks no other.

    Args:
        spool: the files.
        logins: the connections to RabbitMQ.
        passwords: those of the broker users in the settings. Others are learned at their next login, and never stored on disk.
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
        self._passwords = _Passwords(passwords)
        self._health_reporter = HealthReporter(
            reporter, now, is_reported=spool.is_reported, note_reported=spool.note_reported
        )
        self._now = now
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._send_slots = asyncio.Semaphore(_SENDING_MAX)
        self._unsendable_until: dict[str, datetime] = {}

    async def log_in(self, user: str, password: str, address: str) -> None:
        """Let RabbitMQ check a password, and send the user's waiting files with it. Raises as ``BrokerLogins.publisher``."""
        await self._logins.connection_of(user, password, address)
        self._passwords.latest[user] = password
        self.wake(user)

    async def check_session(self, user: str, password: str | None) -> None:
        """Let RabbitMQ check the password with which a session began, and send the user's files with it from now on.

        Raises as ``BrokerLogins.publisher``. Checking the user's latest password instead would readmit the holder of an old one
        after the pharmacy's next login.
        """
        own_password = self._passwords.get_for_session(user, password)
        try:
            await self._logins.connection_of(user, own_password, _build_pseudo_address(user, own_password))
        except Transient:
            if self.is_replaced(user, password):
                raise NotAuthorised("This password has been replaced.", code="login_refused") from None
            raise
        self._passwords.latest[user] = own_password

    def is_replaced(self, user: str, password: str | None) -> bool:
        """Return whether RabbitMQ has accepted another password of this user since it accepted a session's."""
        return self._passwords.get_for_session(user, password) != self._passwords.latest[user]

    async def connection_of(self, user: str) -> Publisher:
        """Return the open connection of a user who has logged in. Raises as ``BrokerLogins.publisher``."""
        # A changed password is not a guess, so a pseudo-address keeps it from counting against the client's IP address.
        return await self._logins.connection_of(user, self._passwords.latest[user], f"spool of {user}")

    def wake(self, user: str) -> None:
        """Begin to send a user's files, unless that is under way or the password is not known."""
        if user in self._passwords.latest and (user not in self._tasks or self._tasks[user].done()):
            self._tasks[user] = asyncio.create_task(self._send_all(user))

    async def run(self, pause: Callable[[float], Awaitable[None]] = asyncio.sleep) -> None:
        """Retry the waiting files periodically, until this task is canceled."""
        try:
            while True:
                try:
                    await self.look()
                except Exception as error:  # noqa: BLE001 - a failing disk must not end the retries for good
                    log.error("spool_not_checked", error=type(error).__name__, where=list_frames(error))
                await pause(_POLL_SECONDS)
        finally:
            for task in self._tasks.values():
                task.cancel()
            await asyncio.gather(*self._tasks.values(), return_exceptions=True)

    async def finish(self, timeout_seconds: float) -> None:
        """Wait for the files that are being sent. After a restart, most would wait for their sender's next login."""
        with suppress(TimeoutError):
            await asyncio.wait_for(asyncio.gather(*self._tasks.values()), timeout_seconds)

    async def look(self) -> None:
        """Start sending the waiting files, and report late files and a lack of space."""
        if folder_failure := self._spool.check_folder():
            await self._health_reporter.note(server_fault=folder_failure)
            return
        self._spool.drop_deleted_entries()
        entries = self._spool.entries()
        now = self._now()
        self._wake_senders(entries, now)
        await self._report_health(entries, now)

    def _wake_senders(self, entries: Sequence[SpoolEntry], now: datetime) -> None:
        self._unsendable_until = {entry_id: until for entry_id, until in self._unsendable_until.items() if until > now}
        for user in {entry.owner.user for entry in entries if entry.is_complete}:
            self.wake(user)

    async def _report_health(self, entries: Sequence[SpoolEntry], now: datetime) -> None:
        late_complete = [entry for entry in entries if entry.is_late(now) and entry.is_complete]
        late_unfinished = [entry for entry in entries if entry.is_late(now) and not entry.is_complete]
        disk_failure = await self._spool.check_space()
        # This publishes the server's health if it has changed or a problem persists. None clears an earlier failure.
        await self._health_reporter.note(
            complete_files=len(late_complete),
            unfinished_files=len(late_unfinished),
            disk_fault=disk_failure,
            server_fault=None,
        )

    async def report_end(self, cause: str) -> None:
        """Tell the workers why the server is ending unexpectedly."""
        await self._health_reporter.note(end_cause=cause)

    async def _send_all(self, user: str) -> None:
        try:
            while entry := self._find_next_entry(user):
                await self._send(entry, await self.connection_of(user))
        except PmpError as error:
            log.warning("upload_not_sent", where=user, reason=str(error))
        except Exception as error:  # noqa: BLE001 - the files stay, and other users' files must go on
            log.error("upload_not_sent", error=type(error).__name__, where=list_frames(error))

    def _find_next_entry(self, user: str) -> SpoolEntry | None:
        """Return the user's oldest file that can be sent now."""
        for entry in self._spool.entries():
            if entry.owner.user == user and entry.is_complete and entry.id not in self._unsendable_until:
                return entry
        return None

    async def _send(self, entry: SpoolEntry, publisher: Publisher) -> None:
        try:
            async with self._send_slots:
                body, encoding, message_id = await asyncio.to_thread(self._encode_upload, entry)
                await publisher.publish_body(
                    DispensationFileSubmitted.kind,
                    body,
                    content_type=ASAP,
                    content_encoding=encoding,
                    message_id=message_id,
                    file_name=entry.name,
                )
        except (Malformed, OSError) as error:
            self._unsendable_until[entry.id] = self._now() + _UNSENDABLE_RETRY_DELAY
            log.error("upload_not_sent", where=entry.id, reason=str(error))
        else:
            self._spool.remove(entry)
            log.info("upload_sent", message_id=message_id)

    def _encode_upload(self, entry: SpoolEntry) -> tuple[bytes, str | None, str]:
        """Return the body, content encoding and message ID. Entries of release 0.4.0 have no ID, and get a content hash."""
        body, encoding = compress_for_sending(self._spool.read(entry))
        return body, encoding, entry.message_id or derive_message_id(entry.name, body)


def _build_pseudo_address(user: str, password: str) -> str:
    """Return a key for the limit on failed logins. Each password has its own, so that an old one never delays the new one."""
    return f"sessions of {hash((user, password))}"
