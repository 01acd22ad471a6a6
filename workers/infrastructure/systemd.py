"""Tell systemd that this process is ready, and then that it still works (sd_notify(3)). Without systemd, do nothing."""

from __future__ import annotations

import asyncio
import os
import socket
from typing import Final

from workers.infrastructure.service_loop import wait_for_any

_SIGN_SECONDS: Final = 20.0
"""A third of the time after which the unit file lets systemd start the process again."""


def notify(state: str) -> None:
    """Send a state, such as ``READY=1``."""
    address = os.environ.get("NOTIFY_SOCKET", "")
    if address:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sending:
            sending.connect(address.replace("@", "\0", 1) if address.startswith("@") else address)
            sending.sendall(state.encode())


async def show_life(stopping: asyncio.Event) -> None:
    """Send a sign of life until the process stops. It stays away if the event loop hangs."""
    while not stopping.is_set():
        notify("WATCHDOG=1")
        await wait_for_any(stopping, seconds=_SIGN_SECONDS)
    notify("STOPPING=1")
