"""Serve a small web application on one address until the process stops."""

from __future__ import annotations

import asyncio
import logging
import resource
import socket
import ssl
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import structlog
import uvicorn
from starlette.applications import Starlette
from uvicorn.protocols.http.h11_impl import H11Protocol, RequestResponseCycle

from workers.infrastructure.logs import places
from workers.infrastructure.systemd import notify, show_life
from workers.server_common.watching import until_stopped_or_closed

log = structlog.get_logger("pmp.web")

_GRACE_SECONDS = 2
_SILENT_SECONDS = 15.0
_CONNECTIONS_MAX = resource.getrlimit(resource.RLIMIT_NOFILE)[0] // 4
"""For each address. The others of the file descriptors are for the database and RabbitMQ, so that messages are still handled."""
_reserved: dict[str, socket.socket] = {}


class _Server(uvicorn.Server):
    """A server that leaves the signals to the process."""

    @contextmanager
    def capture_signals(self) -> Iterator[None]:
        """Do nothing. The process stops the server."""
        yield


class _Protocol(H11Protocol):
    """Close connections whose client sends nothing. They would use up the file descriptors of the process."""

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        """Watch the new connection."""
        super().connection_made(transport)
        if len(self.connections) > _CONNECTIONS_MAX:
            transport.abort()
        self._close_if_silent(object())

    def _close_if_silent(self, last: object) -> None:
        cycle: RequestResponseCycle | None = self.cycle  # none before the first request
        is_idle = cycle is None or cycle.response_complete
        if is_idle and self.cycle is last:
            self.transport.close()
        elif not self.transport.is_closing():
            self.loop.call_later(_SILENT_SECONDS, self._close_if_silent, self.cycle if is_idle else object())


def _log_without_values(record: logging.LogRecord) -> bool:
    """Log the place of an unexpected error. Its text may contain values, so nobody sees it."""
    if record.exc_info and (error := record.exc_info[1]) is not None:
        log.error("request_failed", error=type(error).__name__, where=places(error))
        return False
    return True


logging.getLogger("uvicorn.error").addFilter(_log_without_values)


def _listening(address: str) -> socket.socket:
    host, _, port = address.rpartition(":")
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    return socket.create_server((host.strip("[]"), int(port)), family=family)


@contextmanager
def reserved(address: str) -> Iterator[str]:
    """Keep other processes from an address until ``bound`` takes it or the block ends. Yield the address that is kept.

    If the port is taken, that is another port of the same host. If the host is not ours, nothing is kept, and ``bound`` says so.
    """
    host, listening = address.rpartition(":")[0], None
    for wanted in (address, f"{host}:0"):
        with suppress(OSError):
            listening = listening or _listening(wanted)
    if listening is None:
        yield address
        return
    address = f"{host}:{listening.getsockname()[1]}"
    _reserved[address] = listening
    try:
        yield address
    finally:
        if _reserved.pop(address, None) is not None:
            listening.close()


def bound(address: str, what: str) -> socket.socket | None:
    """Return a socket for ``host:port``. Return None if the address is empty or taken, because messages matter more."""
    if not address:
        return None
    try:
        return _reserved.pop(address, None) or _listening(address)
    except OSError as error:
        log.warning(
            "address_not_opened", role=what, error=type(error).__name__, reason=f"{address} is taken or not ours"
        )
        return None


async def serve(
    app: Starlette,
    listening: socket.socket,
    stopping: asyncio.Event,
    *,
    certificate: ssl.SSLContext | Path | None = None,
) -> None:
    """Answer requests until the process stops. With a certificate, the connections are encrypted.

    Raises:
        Transient: the socket was closed.
    """
    config = uvicorn.Config(
        app, log_config=None, access_log=False, server_header=False, lifespan="off", ws="none", http=_Protocol,
        timeout_graceful_shutdown=_GRACE_SECONDS, ssl_certfile=None if isinstance(certificate, ssl.SSLContext) else certificate,
    )  # fmt: skip
    config.load()
    if isinstance(certificate, ssl.SSLContext):
        config.ssl = certificate
    server = _Server(config)
    serving = asyncio.create_task(server.serve(sockets=[listening]))
    stop = asyncio.create_task(until_stopped_or_closed(listening, stopping))
    try:
        await asyncio.wait([serving, stop], return_when=asyncio.FIRST_COMPLETED)
        server.should_exit = True
        await serving
        if stop.done():
            stop.result()
    finally:
        stop.cancel()
        listening.close()


async def stay_ready(stopping: asyncio.Event, on_ready: Callable[[], None]) -> None:
    """Tell systemd and the caller that a server is ready. Then send signs of life until the process stops."""
    notify("READY=1")
    on_ready()
    await show_life(stopping)
