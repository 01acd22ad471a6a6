"""Authenticate clients with their RabbitMQ users, and limit the rates of their messages and failed logins.

We store no passwords for these clients. A login, which is a user and a password, is valid if RabbitMQ accepts a connection with
it. That connection (a ``Publisher``) is then used for the client's messages.
"""

import asyncio
import base64
import binascii
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from ipaddress import ip_network
from typing import NamedTuple

import structlog
from yarl import URL

from messages.errors import BrokerAway, Misconfigured, NotAuthorised, Permanent
from messages.sealing_key import SealingKey
from workers.broker.connection import CertificateUnusable
from workers.client import Publisher

log = structlog.get_logger("pmp.web")

_LOGINS_MAX = 500
_CONNECTION_SECONDS = 45.0
"""How long RabbitMQ's check of a login stays valid. RabbitMQ never rechecks the password of an open connection."""
_IDLE_SECONDS = 600.0
_REQUEST_SECONDS_MAX = 120.0
"""The longest time for publishing a message and waiting for its answer."""
_KEYS_MAX = 10_000
_LOGIN_CHARS_MAX = 4096  # In base64. RabbitMQ drops a connection whose first frame is longer than 4,096 bytes.
_MESSAGES_PER_SECOND = 50.0
"""The sustained rate for each user."""
_MESSAGES_BURST = 200
_FAILED_LOGINS_PER_SECOND = 10 / 60
"""The sustained rate of wrong passwords for each IP address."""
_FAILED_LOGINS_BURST = 10
_OPENING_MAX = _FAILED_LOGINS_BURST
"""How many logins RabbitMQ checks at a time. Others wait instead of failing, so many clients of one address can start at once."""
_REFUSAL_LINES_PER_MINUTE = 60
"""For each IP address. A malformed login is no guess and has no other limit, so it could crowd everything out of the log."""


class TooMany(Permanent):
    """The client must wait before it tries again."""

    code = "too_many_requests"

    def __init__(self, text: str, *, wait_seconds: float) -> None:
        super().__init__(text)
        self.wait_seconds = wait_seconds


@dataclass(slots=True)
class RateLimit:
    """A token bucket for each key: it allows ``burst`` events at once, and then ``per_second``."""

    per_second: float
    burst: int
    clock: Callable[[], float] = time.monotonic
    _free_at: dict[str, float] = field(default_factory=dict)
    """For each key, the time at which its bucket is full again."""
    _warnings: RateLimit | None = field(default=None, init=False)

    def wait_seconds(self, key: str) -> float:
        """Return how long this key must wait before its next event. 0 if it need not wait."""
        seconds_until_full = self._free_at.get(key, 0.0) - self.clock()
        seconds_from_one_token_to_full = (self.burst - 1) / self.per_second
        return max(0.0, seconds_until_full - seconds_from_one_token_to_full)

    def count(self, key: str) -> None:
        """Count one event."""
        now = self.clock()
        if len(self._free_at) >= _KEYS_MAX:
            self._free_at = {other_key: full_at for other_key, full_at in self._free_at.items() if full_at > now}
        self._free_at[key] = max(now, self._free_at.get(key, 0.0)) + 1 / self.per_second

    def try_count(self, key: str) -> float:
        """Count an event and return 0, or return how long the key must wait."""
        wait_seconds = self.wait_seconds(key)
        if not wait_seconds:
            self.count(key)
        return wait_seconds

    def allows(self, key: str) -> bool:
        """Count an event if the key need not wait, and return whether it was counted."""
        return not self.try_count(key)

    def admit_address(self, address: str, what: str) -> float:
        """Do as ``try_count``, and log a warning about each limited address once a minute.

        ``what`` names the events, such as "public forms".
        """
        if not (wait := self.try_count(address)):
            return 0.0
        self._warnings = self._warnings or RateLimit(per_second=1 / 60, burst=1, clock=self.clock)
        if self._warnings.allows(address):
            log.warning("address_limited", where=address, reason=f"too many {what}")
        return wait

    def refund(self, key: str) -> None:
        """Forget one event that was counted."""
        self._free_at[key] = self._free_at.get(key, 0.0) - 1 / self.per_second


class _Login(NamedTuple):
    user: str
    password: str


@dataclass(slots=True)
class _Connection:
    """Hold the connection of one login."""

    publisher: Publisher
    opened_at: float
    logged_addresses: set[str] = field(default_factory=set)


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
        self._connections: dict[_Login, _Connection] = {}
        self._retired: list[tuple[float, Publisher]] = []
        """Connections that no new request uses, each with the time when its last request must have ended."""
        self._message_limit = RateLimit(_MESSAGES_PER_SECOND, _MESSAGES_BURST, clock)
        self._failed_login_limit = RateLimit(_FAILED_LOGINS_PER_SECOND, _FAILED_LOGINS_BURST, clock)
        self._refusal_line_limit = RateLimit(_REFUSAL_LINES_PER_MINUTE / 60, _REFUSAL_LINES_PER_MINUTE, clock)
        self._certificate_line_limit = RateLimit(per_second=1 / 60, burst=1, clock=clock)
        self._login_slots = asyncio.Semaphore(_OPENING_MAX)

    async def publisher(self, authorization: str, address: str) -> Publisher:
        """Log an HTTP client in, count one message against its rate, and return its connection.

        Args:
            authorization: the HTTP header with user and password.
            address: the client's IP address.

        Raises:
            NotAuthorised: no login was given, or RabbitMQ refuses it.
            TooMany: this address gave too many wrong passwords, or this user sends too fast.
            BrokerAway: RabbitMQ is unavailable, or a certificate for the connection to it is unusable.
        """
        publisher = await self._log_in_over_http(authorization, address)
        if wait := self._message_limit.try_count(publisher.user):
            raise TooMany("This user has sent too many messages. Please wait and try again.", wait_seconds=wait)
        return publisher

    async def connection_of(self, user: str, password: str, address: str) -> Publisher:
        """Return the connection of a client that does not speak HTTP. Raises as ``publisher``, but counts no message."""
        return (await self._get_connection(_validate_login(user, password), address)).publisher

    @asynccontextmanager
    async def sending(self, authorization: str, address: str) -> AsyncIterator[Publisher]:
        """Provide the connection at the moment of publishing. A slow body may come minutes after ``publisher`` was called.

        Raises the same errors, but does not count another message.
        """
        publisher = await self._log_in_over_http(authorization, address)
        try:
            yield publisher
        except BrokerAway:  # RabbitMQ closes the connections of a user that is deleted
            await self._reconnect(_parse_basic_auth(authorization))
            raise

    async def _log_in_over_http(self, authorization: str, address: str) -> Publisher:
        """Log the address of each refused login, and that of an accepted login once for each of its connections."""
        try:
            connection = await self._get_connection(_parse_basic_auth(authorization), address)
        except NotAuthorised as error:
            # Many clients send their login only after a first request without one.
            is_attempt = error.code != "login_missing"
            if is_attempt and self._refusal_line_limit.allows(_client_network(address)):
                log.info("login_refused", where=address)  # The name may be a mistyped password.
            raise
        if address not in connection.logged_addresses:
            connection.logged_addresses.add(address)
            log.info("login_accepted", sender=connection.publisher.user, where=address)
        return connection.publisher

    async def _get_connection(self, login: _Login, address: str) -> _Connection:
        """Return an open connection whose login RabbitMQ has checked within the last minute."""
        await self._close_old()
        if not self._is_fresh(login):
            async with self._login_slots:
                if login not in self._connections:
                    await self._try_new_login(login, _client_network(address))
                elif not self._is_fresh(login):  # otherwise another request was faster
                    await self._reconnect(login)
        connection = self._connections.get(login)
        if connection is None:
            raise BrokerAway("The connection to RabbitMQ was lost.")
        await self._connect(connection.publisher, login)  # The connection may have been lost.
        return connection

    def _is_fresh(self, login: _Login) -> bool:
        return login in self._connections and self._clock() - self._connections[login].opened_at < _CONNECTION_SECONDS

    async def _try_new_login(self, login: _Login, network: str) -> None:
        """Let RabbitMQ check a new login. It is counted as failed in advance, so that parallel guesses are limited too.

        A success or an outage takes that back, but a refusal does not.
        """
        if wait := self._failed_login_limit.admit_address(network, "failed logins"):
            raise TooMany(
                "There have been too many failed sign-in attempts from this IP address. Please wait and try again.",
                wait_seconds=wait,
            )
        try:
            await self._reconnect(login)
        except BrokerAway:
            self._failed_login_limit.refund(network)
            raise
        self._failed_login_limit.refund(network)

    async def _reconnect(self, login: _Login) -> None:
        """Open a new connection. This skips the limit on failed logins, because a login that worked before is not a guess."""
        url = self._url.with_user(login.user).with_password(login.password)
        publisher = Publisher(str(url), app_id=self._app_id, attempts_max=2, sealing_key=self._sealing_key)
        previous = self._connections.get(login)
        opened_at = self._clock()
        await self._connect(publisher, login)
        if login in self._connections and self._connections[login] is not previous:  # another request was faster
            await publisher.close()
        else:
            self._retire(login)
            self._connections[login] = _Connection(publisher, opened_at)

    async def _connect(self, publisher: Publisher, login: _Login) -> None:
        """Connect, unless the connection is open. A bad certificate is our outage, and says nothing about the login."""
        try:
            await publisher.connect()
        except CertificateUnusable as error:
            if self._certificate_line_limit.allows("all logins"):
                log.error("broker_certificate_unusable", reason=str(error))
            raise BrokerAway("The encrypted connection to RabbitMQ cannot be opened.") from error
        except Misconfigured:
            self._retire(login)
            raise _login_refused() from None

    def _retire(self, login: _Login) -> None:
        """Stop using a login's connection for new requests. It is closed once running requests must have ended."""
        if (connection := self._connections.pop(login, None)) is not None:
            self._retired.append((self._clock() + _REQUEST_SECONDS_MAX, connection.publisher))

    async def _close_old(self) -> None:
        """Retire idle connections, and the oldest one if there are too many."""
        now = self._clock()
        for login, connection in list(self._connections.items()):  # oldest first
            if now - connection.opened_at < _IDLE_SECONDS and len(self._connections) < _LOGINS_MAX:
                break
            self._retire(login)
        while self._retired:
            closes_at, publisher = self._retired[0]
            if closes_at >= now:
                break
            del self._retired[0]
            await publisher.close()

    async def close(self) -> None:
        """Close all connections."""
        for login in list(self._connections):
            self._retire(login)
        while self._retired:
            _, publisher = self._retired.pop()
            await publisher.close()


def _client_network(address: str) -> str:
    """Return the network that counts as one client. An IPv6 client controls a whole /64 of addresses."""
    try:
        return str(ip_network(f"{address}/64", strict=False)) if ":" in address else address
    except ValueError:
        return address


def _login_refused() -> NotAuthorised:
    return NotAuthorised("RabbitMQ rejected this username or password.", code="login_refused")


def _parse_basic_auth(authorization: str) -> _Login:
    scheme, _, encoded = authorization.partition(" ")
    try:
        user, colon, password = base64.b64decode(encoded, validate=True).decode().partition(":")
    except binascii.Error, ValueError:
        colon = user = password = ""
    if scheme.lower() != "basic" or not colon or not user:
        raise NotAuthorised("Authenticate with your RabbitMQ username and password (HTTP Basic).", code="login_missing")
    return _validate_login(user, password)


def _validate_login(user: str, password: str) -> _Login:
    # aiormq would send "guest" for an empty user or password. A zero byte separates the parts of a login (RFC 4616).
    if not user or not password or "\0" in user + password:
        raise NotAuthorised("The password is empty, or the credentials contain a null byte.", code="login_refused")
    if len(base64.b64encode(f"{user}:{password}".encode())) > _LOGIN_CHARS_MAX:
        raise NotAuthorised("The username and password are too long.", code="login_refused")
    if (user, password) == ("guest", "guest"):  # RabbitMQ's default login is meant only for its own machine.
        raise NotAuthorised(
            "RabbitMQ's default account cannot be used here. Use your own RabbitMQ user.", code="login_refused"
        )
    return _Login(user, password)
