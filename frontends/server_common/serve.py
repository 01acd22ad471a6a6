"""Serve a small web application on one address until the process stops."""

import asyncio
import logging
import resource
import socket
import ssl
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from ipaddress import IPv4Network
from pathlib import Path
from typing import override

import structlog
import uvicorn
from starlette.applications import Starlette
from uvicorn.protocols.http.h11_impl import H11Protocol, RequestResponseCycle

from frontends.server_common._interrupted import answer_interrupted_requests
from frontends.server_common.watching import until_stopped_or_closed
from workers.infrastructure.logs import list_frames
from workers.infrastructure.systemd import notify, send_keepalives

log = structlog.get_logger("pmp.web")

_GRACE_SECONDS = 2
_IDLE_SECONDS = 15.0
_CONNECTIONS_MAX = resource.getrlimit(resource.RLIMIT_NOFILE)[0] // 4
"""The limit for each server. The remaining file descriptors are for the database and RabbitMQ, so that workers keep running."""
_reserved: dict[str, socket.socket] = {}
_NOT_IDLE = object()


class _Server(uvicorn.Server):
    """A server that leaves the signals to the process."""

    @contextmanager
    @override
    def capture_signals(self) -> Iterator[None]:
        """Do nothing. The process stops the server."""
        yield


class _Protocol(H11Protocol):
    """Close connections whose client sends nothing. They would use up the file descriptors of the process."""

    @override
    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        """Watch the new connection."""
        super().connection_made(transport)
        if len(self.connections) > _CONNECTIONS_MAX:
            transport.abort()
        self._close_if_silent(_NOT_IDLE)

    def _close_if_silent(self, last_idle_cycle: object) -> None:
        """Close the connection if it has been idle since the previous check. Otherwise, schedule the next check.

        A cycle is uvicorn's object for one request, and is None before the first. If the same cycle is found idle twice, no
        request has arrived in between.
        """
        cycle: RequestResponseCycle | None = self.cycle
        is_idle = cycle is None or cycle.response_complete
        if is_idle and self.cycle is last_idle_cycle:
            self.transport.close()
        elif not self.transport.is_closing():
            self.loop.call_later(_IDLE_SECONDS, self._close_if_silent, self.cycle if is_idle else _NOT_IDLE)


def _log_without_values(record: logging.LogRecord) -> bool:
    """Log only the type and stack frames of an unexpected error, because its text may contain patient data."""
    if record.exc_info and (error := record.exc_info[1]) is not None:
        log.error("request_failed", error=type(error).__name__, where=list_frames(error))
        return False
    return True


logging.getLogger("uvicorn.error").addFilter(_log_without_values)


def _listen(address: str) -> socket.socket:
    host, _, port = address.rpartition(":")
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    return socket.create_server((host.strip("[]"), int(port)), family=family)


@contextmanager
def reserve_address(address: str) -> Iterator[str]:
    """Reserve a ``host:port`` until a server takes its socket or the block ends. Yield the address that was reserved.

    If the port is in use, a free port of the same host is reserved instead. If the host is not ours, nothing is reserved, and the
    failure is logged when the server starts.
    """
    host, _, _ = address.rpartition(":")
    listening = None
    for candidate in (address, f"{host}:0"):  # Port 0 lets the system choose.
        with suppress(OSError):
            listening = _listen(candidate)
            break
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


def open_listener(address: str, server_name: str) -> socket.socket | None:
    """Return a listening socket for ``host:port``, or None if the address is empty or in use. Message processing must go on."""
    if not address:
        return None
    try:
        return _reserved.pop(address, None) or _listen(address)
    except OSError as error:
        log.warning(
            "address_not_opened",
            role=server_name,
            error=type(error).__name__,
            reason=f"{address} is in use or is not on this machine",
        )
        return None


def _add_ipv6_forms(proxies: str) -> str:
    """Add to a list of addresses and networks the form in which a dual-stack proxy names them: ``::ffff:10.42.7.3``."""
    entries = [entry.strip() for entry in proxies.split(",")]
    for entry in tuple(entries):
        with suppress(ValueError):
            network = IPv4Network(entry)
            entries.append(f"::ffff:{network.network_address}/{96 + network.prefixlen}")
    return ",".join(entries)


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
    certificate_file = None if isinstance(certificate, ssl.SSLContext) else certificate
    config = uvicorn.Config(
        answer_interrupted_requests(app, stopping),
        log_config=None,
        access_log=False,
        server_header=False,
        lifespan="off",
        ws="none",
        http=_Protocol,
        timeout_graceful_shutdown=_GRACE_SECONDS,
        ssl_certfile=certificate_file,
    )
    config.forwarded_allow_ips = _add_ipv6_forms(str(config.forwarded_allow_ips))  # It is FORWARDED_ALLOW_IPS.
    config.load()
    if isinstance(certificate, ssl.SSLContext):
        config.ssl = certificate
    server = _Server(config)
    serving = asyncio.create_task(server.serve(sockets=[listening]))
    # This task ends when the process stops, and fails if the listening socket is closed before that.
    stop = asyncio.create_task(until_stopped_or_closed(listening, stopping))
    try:
        await asyncio.wait([serving, stop], return_when=asyncio.FIRST_COMPLETED)
        server.should_exit = True
        await serving
        if stop.done():
            stop.result()  # Raises if the socket was closed.
    finally:
        stop.cancel()
        listening.close()


async def stay_ready(stopping: asyncio.Event, on_ready: Callable[[], None]) -> None:
    """Tell systemd and the caller that a server is ready. Then send watchdog heartbeats until the process stops."""
    notify("READY=1")
    on_ready()
    await send_keepalives(stopping)
