"""Log clients in with their broker users, and limit how often they may try."""

from __future__ import annotations

import asyncio
import base64
import binascii
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from ipaddress import ip_network

from yarl import URL

from handlers.secrets import SealingKey
from messages.errors import BrokerAway, Misconfigured, NotAuthorised, Permanent
from workers.client import Publisher

_LOGINS_MAX = 500
_CONNECTION_SECONDS = 45.0
"""How long RabbitMQ's check of a login counts. It does not check the password of an open connection again."""
_IDLE_SECONDS = 600.0
_REQUEST_SECONDS_MAX = 120.0
"""The longest time for publishing a message and waiting for its answer."""
_KEYS_MAX = 10_000
_LOGIN_CHARS_MAX = 4096  # In base64. RabbitMQ drops a connection whose first frame is longer than 4,096 bytes.
_SENDING = (50.0, 200)
"""Messages a second for each user, and how many may come at once."""
_FAILED_LOGINS = (10 / 60, 10)
"""Wrong passwords a second for each address, and how many may come at once."""
_OPENING_MAX = _FAILED_LOGINS[1]
"""Logins that RabbitMQ checks at the same time. Others wait, so many clients of one address can begin at once."""


class TooMany(Permanent):
    """The client must wait before it tries again."""

    code = "too_many_requests"

    def __init__(self, text: str, *, wait_seconds: float) -> None:
        super().__init__(text)
        self.wait_seconds = wait_seconds


@dataclass(slots=True)
class RateLimit:
    """Allow each key some events at once, and then only so many a second."""

    per_second: float
    burst: int
    clock: Callable[[], float] = time.monotonic
    _free_at: dict[str, float] = field(default_factory=dict)
    """For each key, when all its events are available again."""

    def wait_seconds(self, key: str) -> float:
        """Return how long this key must wait before its next event. 0 if it need not wait."""
        return max(0.0, self._free_at.get(key, 0.0) - self.clock() - (self.burst - 1) / self.per_second)

    def count(self, key: str) -> None:
        """Count one event."""
        now = self.clock()
        if len(self._free_at) >= _KEYS_MAX:
            self._free_at = {known: at for known, at in self._free_at.items() if at > now}
        self._free_at[key] = max(now, self._free_at.get(key, 0.0)) + 1 / self.per_second

    def take_back(self, key: str) -> None:
        """Forget one event that was counted."""
        self._free_at[key] = self._free_at.get(key, 0.0) - 1 / self.per_second


@dataclass(slots=True)
class _Connection:
    """Hold the connection of one login."""

    publisher: Publisher
    opened_at: float


class BrokerLogins:
    """Keep a connection to RabbitMQ for each login. RabbitMQ checks the password, and what the user may send.

    A connection takes new messages for less than a minute. Then a new one is opened, so RabbitMQ checks the login again.
    """

    def __init__(
        self,
        amqp_url: str,
        sealing_key: SealingKey | None = None,
        *,
        clock: Callable[[], float] = time.monotonic,
        app_id: str = "pmp-http",
    ) -> None:
        self._app_id = app_id
        self._url = URL(amqp_url).update_query(auth="plain")
        """RabbitMQ must check the client's password, also if the workers log in by certificate (``auth=external``).
        Their certificate then only opens the TLS connection, which a broker may refuse without one."""
        self._sealing_key = sealing_key
        self._clock = clock
        self._known: dict[tuple[str, str], _Connection] = {}
        self._retired: list[tuple[float, Publisher]] = []
        """Connections that no new request uses, each with the time when its last request must have ended."""
        self._sending = RateLimit(*_SENDING, clock)
        self._failed = RateLimit(*_FAILED_LOGINS, clock)
        self._opening = asyncio.Semaphore(_OPENING_MAX)

    async def publisher(self, authorization: str, address: str) -> Publisher:
        """Return the connection of a client.

        Args:
            authorization: the HTTP header with user and password.
            address: where the client is.

        Raises:
            NotAuthorised: no login was given, or RabbitMQ refuses it.
            TooMany: this address gave too many wrong passwords, or this user sends too fast.
            BrokerAway: RabbitMQ does not answer.
        """
        publisher = await self._checked(_login(authorization), address)
        if wait := self._sending.wait_seconds(publisher.user):
            raise TooMany("This user sends too many messages.", wait_seconds=wait)
        self._sending.count(publisher.user)
        return publisher

    async def connection_of(self, user: str, password: str, address: str) -> Publisher:
        """Return the connection of a client that does not speak HTTP. Raises as ``publisher``, but counts no message."""
        return await self._checked(_usable(user, password), address)

    @asynccontextmanager
    async def sending(self, authorization: str, address: str) -> AsyncIterator[Publisher]:
        """Provide the connection at the moment of publishing. A slow body may come minutes after ``publisher`` was called.

        Raises the same errors, but does not count another message.
        """
        login = _login(authorization)
        publisher = await self._checked(login, address)
        try:
            yield publisher
        except BrokerAway:  # RabbitMQ closes the connections of a user that is deleted
            await self._renew(login)
            raise

    async def _checked(self, login: tuple[str, str], address: str) -> Publisher:
        """Return an open connection whose login RabbitMQ has checked within the last minute."""
        await self._close_old()
        if not self._is_fresh(login):
            async with self._opening:
                if login not in self._known:
                    await self._open(login, _network(address))
                elif not self._is_fresh(login):  # otherwise another request was faster
                    await self._renew(login)
        known = self._known.get(login)
        if known is None:
            raise BrokerAway("The connection to RabbitMQ was lost.")
        try:
            await known.publisher.connect()
        except Misconfigured:  # the connection was lost, and the password is no longer right
            self._retire(login)
            raise _refused() from None
        return known.publisher

    def _is_fresh(self, login: tuple[str, str]) -> bool:
        return login in self._known and self._clock() - self._known[login].opened_at < _CONNECTION_SECONDS

    async def _open(self, login: tuple[str, str], network: str) -> None:
        """Let RabbitMQ check a new login. It counts as wrong until then, so that parallel attempts count, too."""
        if wait := self._failed.wait_seconds(network):
            raise TooMany("Too many wrong passwords came from this address.", wait_seconds=wait)
        self._failed.count(network)
        try:
            await self._renew(login)
        except BrokerAway:
            self._failed.take_back(network)
            raise
        self._failed.take_back(network)

    async def _renew(self, login: tuple[str, str]) -> None:
        """Open a new connection. A known login is no guess, so wrong passwords from its address do not hold it up."""
        user, password = login
        url = self._url.with_user(user).with_password(password)
        publisher = Publisher(str(url), app_id=self._app_id, attempts_max=2, sealing_key=self._sealing_key)
        before, opened_at = self._known.get(login), self._clock()
        try:
            await publisher.connect()
        except Misconfigured:
            self._retire(login)
            raise _refused() from None
        if login in self._known and self._known[login] is not before:  # another request was faster
            await publisher.close()
        else:
            self._retire(login)
            self._known[login] = _Connection(publisher, opened_at)

    def _retire(self, login: tuple[str, str]) -> None:
        if (known := self._known.pop(login, None)) is not None:
            self._retired.append((self._clock() + _REQUEST_SECONDS_MAX, known.publisher))

    async def _close_old(self) -> None:
        """Retire idle connections, and the oldest one if there are too many."""
        now = self._clock()
        for login, known in list(self._known.items()):  # oldest first
            if now - known.opened_at < _IDLE_SECONDS and len(self._known) < _LOGINS_MAX:
                break
            self._retire(login)
        while self._retired and self._retired[0][0] < now:
            await self._retired.pop(0)[1].close()

    async def close(self) -> None:
        """Close all connections."""
        for login in list(self._known):
            self._retire(login)
        while self._retired:
            await self._retired.pop()[1].close()


def _network(address: str) -> str:
    """Return the network that counts as one client. Somebody with IPv6 has endless addresses."""
    try:
        return str(ip_network(f"{address}/64", strict=False)) if ":" in address else address
    except ValueError:
        return address


def _refused() -> NotAuthorised:
    return NotAuthorised("RabbitMQ refuses this user or password.", code="login_refused")


def _login(authorization: str) -> tuple[str, str]:
    scheme, _, encoded = authorization.partition(" ")
    try:
        user, colon, password = base64.b64decode(encoded, validate=True).decode().partition(":")
    except (binascii.Error, ValueError):
        colon = user = password = ""
    if scheme.lower() != "basic" or not colon or not user:
        raise NotAuthorised("Log in with your broker user (HTTP Basic).", code="login_missing")
    return _usable(user, password)


def _usable(user: str, password: str) -> tuple[str, str]:
    # aiormq would send "guest" for an empty user or password. A zero byte separates the parts of a login (RFC 4616).
    if not user or not password or "\0" in user + password:
        raise NotAuthorised("The password is empty, or the login contains a zero byte.", code="login_refused")
    if len(base64.b64encode(f"{user}:{password}".encode())) > _LOGIN_CHARS_MAX:
        raise NotAuthorised("The user name and password are too long.", code="login_refused")
    if (user, password) == ("guest", "guest"):  # RabbitMQ has this login at first, but only for its own machine
        raise NotAuthorised("The first login of RabbitMQ cannot be used here.", code="login_refused")
    return user, password
