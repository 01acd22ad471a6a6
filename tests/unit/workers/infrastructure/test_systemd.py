"""systemd learns when a process is ready, that it works, and that it stops."""

import asyncio
import socket
from pathlib import Path

import pytest

from workers.bootstrap import report_ready
from workers.infrastructure.systemd import send_keepalives


async def test_systemd_hears_each_state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A socket of this test takes the place of systemd."""
    monkeypatch.chdir(tmp_path)  # the path of a socket must be short
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind("notify")
        systemd.setblocking(False)
        loop, stopping = asyncio.get_running_loop(), asyncio.Event()
        monkeypatch.setenv("NOTIFY_SOCKET", "notify")
        await report_ready(["relay"], [], None)
        assert await loop.sock_recv(systemd, 100) == b"READY=1"
        living = asyncio.create_task(send_keepalives(stopping))
        assert await loop.sock_recv(systemd, 100) == b"WATCHDOG=1"
        stopping.set()
        assert await loop.sock_recv(systemd, 100) == b"STOPPING=1"
        await living
