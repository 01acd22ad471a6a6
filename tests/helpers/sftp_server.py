"""Run the SFTP server in this process, with a stand-in for RabbitMQ."""

import socket
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime

import asyncssh

from frontends.sftp.folder import UploadServices
from frontends.sftp.server import KeyClient, listening_for_uploads
from frontends.sftp.spool import open_spool
from frontends.sftp.spool_publisher import SpoolPublisher
from messages.codec import Limits
from messages.errors import BrokerAway, NotAuthorised

HOST_KEY = asyncssh.generate_private_key("ssh-ed25519")
CLIENT_KEY = asyncssh.generate_private_key("ssh-ed25519")
LIMITS = Limits(file_bytes_max=1000, file_unpacked_bytes_max=100_000)


@dataclass
class Broker:
    """Stands for the logins and for every publisher."""

    now: datetime = datetime(2026, 6, 15, tzinfo=UTC)
    is_away: bool = False
    password: str = ""
    """The only password that is accepted. If it is empty, all are."""
    refusals: dict = field(default_factory=dict)
    sent: list = field(default_factory=list)
    reports: list = field(default_factory=list)
    faults: list = field(default_factory=list)

    async def connection_of(self, user, password, address):
        if self.is_away:
            raise BrokerAway("away")
        if self.password not in ("", password):
            raise NotAuthorised("refused")
        return self

    async def publish_body(self, kind, body, *, file_name, message_id, **_):
        if file_name in self.refusals:
            raise self.refusals[file_name]
        self.sent.append((file_name, body, message_id))

    async def publish(self, message):
        self.reports.append((message.complete_files, message.unfinished_files))
        self.faults.append(message.disk_fault or message.server_fault)


@dataclass
class Served:
    courier: SpoolPublisher
    port: int
    keys: list

    @asynccontextmanager
    async def client(self, user="elm", password="made-up", client_keys=None, **offer):
        async with (
            asyncssh.connect(
                "127.0.0.1", self.port, username=user, password=password, config=None, client_keys=client_keys, agent_path=None,
                known_hosts=([key.convert_to_public() for key in self.keys], [], []), **offer,
            ) as connection,
            connection.start_sftp_client() as sftp,
        ):  # fmt: skip
            yield sftp

    async def look(self):
        await self.courier.finish(10)
        await self.courier.look()
        await self.courier.finish(10)


@asynccontextmanager
async def served(folder, broker, *, bytes_max=10**6, passwords=(), keys=(HOST_KEY,)):
    with open_spool(folder, bytes_max, lambda: broker.now) as spool, socket.create_server(("127.0.0.1", 0)) as at:
        courier = SpoolPublisher(spool, broker, dict(passwords), broker, lambda: broker.now)
        clients = {user: KeyClient(user, [CLIENT_KEY.convert_to_public()]) for user in passwords}
        async with listening_for_uploads(
            at, UploadServices("CT", LIMITS, spool, courier, lambda: broker.now), [*keys], clients
        ):
            yield Served(courier, at.getsockname()[1], keys)
        await courier.finish(10)


async def put(sftp, path, content=b"TH*"):
    async with sftp.open(path, "wb") as opened:
        await opened.write(content)
