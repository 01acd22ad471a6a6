"""Start the SFTP server from the site's settings. Importing this module needs the package's extra ``sftp``.

An upload is first saved in the spool, a folder on disk. The spool publisher then sends it to RabbitMQ as the pharmacy's user.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from datetime import datetime

from frontends.server_common.broker_logins import BrokerLogins
from frontends.server_common.reports import warn_of_missing_permission
from frontends.server_common.serve import open_listener, stay_ready
from frontends.server_common.watching import run_until, supervise_all, until_stopped_or_closed
from frontends.sftp.folder import UploadServices
from frontends.sftp.keys import host_keys, public_key
from frontends.sftp.server import KeyClient, listening_for_uploads, strip_login_suffix
from frontends.sftp.spool import Spool, open_spool
from frontends.sftp.spool_publisher import SpoolPublisher
from messages.codec import Limits
from messages.errors import Misconfigured
from workers import factory
from workers.broker.connection import refuse_wrong_login
from workers.client import Publisher
from workers.infrastructure.service_loop import wait_for_any
from workers.infrastructure.signals import stop_signals
from workers.settings import Settings

_FINISH_SECONDS = 10.0
"""Enough for RabbitMQ to confirm the largest file, and well within the time that systemd gives for stopping."""


async def run_sftp(settings: Settings, on_ready: Callable[[Sequence[str]], None]) -> None:
    """Serve SFTP until SIGTERM or SIGINT. ``on_ready`` gets the fingerprints of the host keys.

    Raises:
        Misconfigured: a setting is missing or wrong, or the address or the spool is taken.
    """
    with stop_signals(asyncio.Event()) as stopping:
        await refuse_wrong_login(settings.amqp_url.get_secret_value())
        # The server's broker user needs a permission to report the server's own problems.
        await warn_of_missing_permission(settings.amqp_url.get_secret_value())
        async with serving_sftp(settings) as fingerprints:
            await stay_ready(stopping, lambda: on_ready(fingerprints))


@asynccontextmanager
async def serving_sftp(settings: Settings, now: Callable[[], datetime] = factory.now) -> AsyncIterator[Sequence[str]]:
    """Serve SFTP while the block runs, and provide the fingerprints of the host keys. Raises as ``run_sftp``."""
    if not settings.sftp_listen:
        raise Misconfigured("The SFTP server is disabled because PMP_SFTP_LISTEN is empty.")
    key_clients = _load_key_clients(settings)
    async with AsyncExitStack() as stack:
        spool = stack.enter_context(open_spool(settings.sftp_spool, settings.sftp_spool_bytes_max, now))
        listening_socket = open_listener(settings.sftp_listen, "sftp")
        if listening_socket is None:
            raise Misconfigured(f"The SFTP server cannot listen on {settings.sftp_listen} (PMP_SFTP_LISTEN).")
        stack.enter_context(listening_socket)
        server_keys = await asyncio.to_thread(host_keys, settings.sftp_host_key)

        # The spool publisher starts first, so that it stops after the server has accepted its last upload.
        spool_publisher = await stack.enter_async_context(_running_spool_publisher(settings, spool, now))
        upload_services = UploadServices(
            state=settings.programme.state.upper(),
            limits=Limits(file_bytes_max=settings.file_bytes_max),
            spool=spool,
            courier=spool_publisher,
            now=now,
        )
        server_stopping = asyncio.Event()
        async with listening_for_uploads(listening_socket, upload_services, server_keys, key_clients):
            server_tasks = {"The SFTP server": until_stopped_or_closed(listening_socket, server_stopping)}
            async with supervise_all(server_tasks, server_stopping, spool_publisher.report_end):
                yield [f"{key.get_algorithm()} {key.get_fingerprint()}" for key in server_keys]


@asynccontextmanager
async def _running_spool_publisher(
    settings: Settings, spool: Spool, now: Callable[[], datetime]
) -> AsyncIterator[SpoolPublisher]:
    """Send the spool's files while the block runs. If that ends early, the workers are told why, and the process stops."""
    amqp_url = settings.amqp_url.get_secret_value()
    broker_passwords = {client.user: client.password.get_secret_value() for client in settings.sftp_clients.values()}
    stopping = asyncio.Event()

    async def pause_between_scans(seconds: float) -> None:
        await wait_for_any(stopping, seconds=seconds)

    async with AsyncExitStack() as stack:
        pharmacy_logins = BrokerLogins(amqp_url, app_id="pmp-sftp")
        health_reporter = Publisher(amqp_url, app_id="pmp-sftp", attempts_max=2)  # It uses the server's own user.
        stack.push_async_callback(pharmacy_logins.close)
        stack.push_async_callback(health_reporter.close)
        spool_publisher = SpoolPublisher(spool, pharmacy_logins, broker_passwords, health_reporter, now)
        tasks = {"The SFTP server's spool publisher": run_until(stopping, spool_publisher.run(pause_between_scans))}
        await stack.enter_async_context(supervise_all(tasks, stopping, spool_publisher.report_end))
        stack.push_async_callback(spool_publisher.finish, _FINISH_SECONDS)  # This waits for the files being sent.
        yield spool_publisher


def _load_key_clients(settings: Settings) -> dict[str, KeyClient]:
    """Return the clients that sign in with an SSH key, by their normalized login names."""
    key_clients = {}
    for login, client in settings.sftp_clients.items():
        public_keys = [public_key(key_text, login) for key_text in client.keys]
        key_clients[strip_login_suffix(login)] = KeyClient(client.user, public_keys)
    return key_clients
