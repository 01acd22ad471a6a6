"""Accept SSH connections, and authenticate senders by their RabbitMQ password or by an SSH key.

The spool publisher (``intake.courier``) sends uploads to RabbitMQ with the sender's own user. A password login is that
user itself, and a key login is mapped to a user in the settings.
"""

import asyncio
import logging
import socket
from collections import Counter
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Final, override

import asyncssh
import structlog

from frontends.server_common.broker_logins import TooMany
from frontends.sftp.folder import UploadFolder, UploadServices
from frontends.sftp.session import SftpSession, refuse_incompatible_asyncssh
from frontends.sftp.spool import Owner, SpoolEntry
from messages.errors import PmpError, Transient

log = structlog.get_logger("pmp.sftp")

_LOGIN_SUFFIX: Final = "@prodpmpsftp"
"""The commercial service PMP Clearinghouse issues logins with this suffix, and some gateways add it themselves."""
_LOGIN_SECONDS: Final = 60
_KEEPALIVE_SECONDS: Final = 60
"""After three without an answer a connection is closed, so that a dead client's upload leaves the spool."""
_CONNECTIONS_MAX: Final = 2000
"""A quarter of the file descriptors that the systemd unit allows."""
_CONNECTIONS_PER_ADDRESS_MAX: Final = 100


@dataclass(frozen=True, slots=True)
class KeyClient:
    """A sender that logs in by key, and its broker user."""

    user: str
    keys: Sequence[asyncssh.SSHKey]


def strip_login_suffix(user_name: str) -> str:
    """Return a user name without the Clearinghouse suffix, which means nothing here."""
    return user_name[: -len(_LOGIN_SUFFIX)] if user_name.lower().endswith(_LOGIN_SUFFIX) else user_name


@dataclass(slots=True)
class _Connections:
    """The open connections, and their number for each address."""

    open: set[asyncssh.SSHServerConnection] = field(default_factory=set)
    by_address: Counter[str] = field(default_factory=Counter)


class _Client(asyncssh.SSHServer):
    """One connection. The base class refuses every kind of forwarding."""

    def __init__(self, intake: UploadServices, clients: Mapping[str, KeyClient], connections: _Connections) -> None:
        self._services = intake
        self._clients = clients
        self._connections = connections
        self._address = ""
        self._submitted: dict[str, SpoolEntry] = {}
        """The files that this connection has submitted, by name. All its sessions share them."""
        self._passwords: dict[str, str] = {}
        """The password that RabbitMQ has accepted from this connection, by login."""

    @override
    def connection_made(self, conn: asyncssh.SSHServerConnection) -> None:
        self._connection = conn
        peer = conn.get_extra_info("peername")
        self._address = peer[0] if peer else ""
        self._connections.open.add(conn)
        self._connections.by_address[self._address] += 1
        if (
            len(self._connections.open) > _CONNECTIONS_MAX
            or self._connections.by_address[self._address] > _CONNECTIONS_PER_ADDRESS_MAX
        ):
            conn.abort()

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        if isinstance(exc, asyncssh.KeyExchangeFailed):
            version = self._connection.get_extra_info("client_version", "")
            log.warning("sftp_negotiation_failed", where=self._address, reason=f"{version!r:.100}: {exc.reason!r:.500}")
        self._connections.open.discard(self._connection)
        self._connections.by_address -= Counter([self._address])

    @override
    def password_auth_supported(self) -> bool:
        return True

    @override
    def public_key_auth_supported(self) -> bool:
        return True

    @override
    async def validate_password(self, username: str, password: str) -> bool:
        try:
            await self._services.courier.log_in(strip_login_suffix(username), password, self._address)
        # RabbitMQ is unavailable, or this address has had too many failed logins.
        except (Transient, TooMany) as error:
            # "Wrong password" would make a pharmacy change a password that is right.
            cause = str(error) if isinstance(error, TooMany) else "The server cannot accept files right now."
            self._connection.disconnect(asyncssh.DISC_SERVICE_NOT_AVAILABLE, f"{cause} Please try again later.")
            return False
        except PmpError:
            log.info("sftp_login_refused", where=self._address)
            return False
        self._passwords[strip_login_suffix(username)] = password
        return True

    @override
    def validate_public_key(self, username: str, key: asyncssh.SSHKey) -> bool:
        client = self._clients.get(strip_login_suffix(username))
        return client is not None and any(
            key.public_data == authorized_key.public_data for authorized_key in client.keys
        )

    @override
    def session_requested(self) -> tuple[asyncssh.SSHServerChannel[bytes], SftpSession]:
        # Use the name of the completed login. Before that, a client may offer other people's names and public keys.
        login = strip_login_suffix(self._connection.get_extra_info("username"))
        password = self._passwords.get(login)
        broker_user = login if password is not None else self._clients[login].user
        owner = Owner(login, broker_user)
        channel = self._connection.create_server_channel(encoding=None)
        return channel, SftpSession(UploadFolder(channel, self._services, owner, self._submitted, password))


@asynccontextmanager
async def listening_for_uploads(
    listening: socket.socket,
    intake: UploadServices,
    host_keys: Sequence[asyncssh.SSHKey],
    clients: Mapping[str, KeyClient],
) -> AsyncIterator[None]:
    """Serve SFTP on a socket while the block runs. When it ends, uploads in progress are aborted."""
    refuse_incompatible_asyncssh()
    logging.getLogger("asyncssh").setLevel(logging.CRITICAL)  # Its lines have the names of files.
    connections = _Connections()
    acceptor = await asyncssh.listen(
        sock=listening,
        server_factory=lambda: _Client(intake, clients, connections),
        server_host_keys=host_keys,
        server_version="PMP",
        login_timeout=_LOGIN_SECONDS,
        keepalive_interval=_KEEPALIVE_SECONDS,
        allow_pty=False,
        line_editor=False,
        agent_forwarding=False,
        x11_forwarding=False,
        gss_host=None,  # This turns off GSSAPI (Kerberos) authentication.
        config=None,  # No OpenSSH configuration file is read.
    )
    try:
        yield
    finally:
        acceptor.close()
        remaining = list(connections.open)
        for connection in remaining:
            connection.abort()
        await asyncio.gather(acceptor.wait_closed(), *(connection.wait_closed() for connection in remaining))
