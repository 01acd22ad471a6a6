"""Start a broker, empty stores and processes, and measure rates while they work."""

from __future__ import annotations

import asyncio
import json
import os
import signal
import sqlite3
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import aio_pika

from bench.load import user
from messages.errors import Misconfigured
from messages.message import GROUPS
from store.sqlite import open_sqlite

_DEADLINE_SECONDS = 600.0


@dataclass(slots=True)
class Stage:
    """The broker, the folder and the processes of a run."""

    amqp_url: str
    management_url: str
    folder: Path
    stores: int = 0

    async def fresh_store(self) -> Path:
        """Return an empty store with all tables."""
        self.stores += 1
        path = self.folder / f"{self.stores}.db"
        store = await open_sqlite(path)
        await store.migrate()
        await store.close()
        return path

    def environment(self, store: Path | str) -> dict[str, str]:
        """Return the settings of a process."""
        return os.environ | {
            "PMP_AMQP_URL": self.amqp_url, "PMP_MANAGEMENT_URL": self.management_url, "PMP_STORE": str(store),
            "PMP_PUBLISHERS": json.dumps({user(self.amqp_url): ["*", "import.*"]}),
            "PMP_SPEAKS_FOR": json.dumps({user(self.amqp_url): GROUPS}),
        }  # fmt: skip

    @contextmanager
    def process(
        self, module: str, store: Path | str, *arguments: str, **extra: str
    ) -> Iterator[subprocess.Popen[bytes]]:
        """Run a module as a process, and end it with SIGTERM. Show its output if it fails."""
        environment = self.environment(store) | extra
        said = self.folder / f"{module}.log"
        with said.open("wb") as log:
            process = subprocess.Popen(
                [sys.executable, "-m", module, *arguments], env=environment, stdout=log, stderr=log
            )
        try:
            yield process
        finally:
            if process.poll() is None:
                process.send_signal(signal.SIGTERM)
            if process.wait(60) not in (0, -signal.SIGTERM):
                print(said.read_text()[-2000:])

    def said(self, module: str) -> str:
        """Return what the last process of the module printed."""
        return (self.folder / f"{module}.log").read_text()

    async def rate(self, store: Path, rows: int, processes: Sequence[subprocess.Popen[bytes]]) -> float:
        """Return the rows committed per second, from the first fiftieth to the last row."""
        with reading(store) as count:
            deadline = time.monotonic() + _DEADLINE_SECONDS
            first: tuple[float, int] | None = None
            while True:
                seen = count()
                now = time.monotonic()
                if first is None and seen >= rows // 50:
                    first = now, seen
                if seen >= rows and first is not None:
                    return (seen - first[1]) / (now - first[0]) if now > first[0] else float("nan")
                if now > deadline or any(process.poll() is not None for process in processes):
                    raise Misconfigured(f"Only {seen} of {rows} rows came; a process ended, or none works.")
                await asyncio.sleep(0.01)

    async def depth(self, queue: str) -> int:
        """Return the number of messages that wait in the queue."""
        connection = await aio_pika.connect(self.amqp_url)
        async with connection:
            channel = await connection.channel()
            found = await channel.declare_queue(queue, passive=True)
            return found.declaration_result.message_count or 0

    async def purge(self, queue: str) -> None:
        """Remove the messages that wait in the queue."""
        connection = await aio_pika.connect(self.amqp_url)
        async with connection:
            channel = await connection.channel()
            await (await channel.get_queue(queue)).purge()

    async def consumed(self, queue: str, process: subprocess.Popen[bytes]) -> None:
        """Return whether the queue has a consumer."""
        connection = await aio_pika.connect(self.amqp_url)
        async with connection:
            channel = await connection.channel()
            for _ in range(600):
                found = await channel.declare_queue(queue, passive=True)
                if found.declaration_result.consumer_count:
                    return
                if process.poll() is not None:
                    break
                await asyncio.sleep(0.1)
        raise Misconfigured(f"No process consumes {queue}.")


class Count:
    """Return the number of records. The highest id is enough, because rows are never deleted."""

    def __init__(self, connection: sqlite3.Connection) -> None:
        self._connection = connection

    def __call__(self) -> int:
        """Return the number of records stored."""
        return int(self._connection.execute("SELECT coalesce(max(rowid), 0) FROM dispensations").fetchone()[0])


@contextmanager
def reading(store: Path) -> Iterator[Count]:
    """Open a store for reading only."""
    connection = sqlite3.connect(store, isolation_level=None, timeout=30)
    try:
        yield Count(connection)
    finally:
        connection.close()


def peak_mib(process: subprocess.Popen[bytes]) -> float:
    """Return the highest memory use of the process."""
    for line in Path(f"/proc/{process.pid}/status").read_text().splitlines():
        if line.startswith("VmHWM:"):
            return int(line.split()[1]) / 1024
    return float("nan")


def cpu_seconds(pid: int) -> float:
    """Return the processor time of the process so far, in user and system mode."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
