"""Tell systemd that this process is ready, and then that it still works (sd_notify(3)). Without systemd, do nothing."""

import asyncio
import os
import socket
from typing import Final

from workers.infrastructure.service_loop import wait_for_any

_KEEPALIVE_SECONDS: Final = 20.0
"""A third of the time after which the unit file lets systemd start the process again."""


def notify(state: str) -> None:
    """Send a state, such as ``READY=1``."""
    address = os.environ.get("NOTIFY_SOCKET", "")
    if address:
        if address.startswith("@"):  # a socket in Linux's abstract namespace
            address = address.replace("@", "\0", 1)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify_socket:
            notify_socket.connect(address)
            notify_socket.sendall(state.encode())


async def send_keepalives(stopping: asyncio.Event) -> None:
    """Send systemd's watchdog keepalive until the process stops. None is sent if the event loop hangs."""
    while not stopping.is_set():
        notify("WATCHDOG=1")
        await wait_for_any(stopping, seconds=_KEEPALIVE_SECONDS)
    notify("STOPPING=1")
