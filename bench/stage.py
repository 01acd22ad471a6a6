"""Start a broker, empty stores and processes, and measure rates while they work."""

import asyncio
import json
import os
import signal
import sqlite3
import subprocess
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import AbstractContextManager, AsyncExitStack, aclosing, asynccontextmanager, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from uuid import uuid4

import aio_pika

from bench.checkouts import THIS_CHECKOUT, find_python
from bench.configuration import AUDIT_KEYS, SEALING_KEYS, build_installed_variables
from bench.load import user
from messages.errors import Misconfigured
from messages.message import GROUPS
from store.engines.sqlite import open_sqlite
from workers.broker.database_marker import DatabaseMarker
from workers.broker.topology import JOURNAL, JOURNAL_ARGUMENTS, journal_bindings, plan_topology

_DEADLINE_SECONDS = 600.0
PMP = (
    "-c",
    "import os, pathlib, pkgutil, sys, tomllib; "
    "project = tomllib.loads(pathlib.Path(os.environ['PYTHONPATH'], 'pyproject.toml').read_text())['project']; "
    "sys.exit(pkgutil.resolve_name(project['scripts']['pmp'])())",
)
"""The arguments with which Python runs `pmp` of the checkout in PYTHONPATH, wherever that version keeps it."""

Process = subprocess.Popen[bytes]


@dataclass(slots=True)
class Stage:
    """The broker, the folder and the processes of one version in a run."""

    amqp_url: str
    management_url: str
    folder: Path
    checkout: Path = THIS_CHECKOUT
    other: Stage | None = None
    """The version that this one is compared with."""
    program: Sequence[str] = PMP
    """The arguments with which Python runs the long-running commands."""
    has_journal: bool = False
    """Whether the broker has a journal while commands are ``running``."""
    has_installed_features: bool = False
    """Whether the commands have the features of ``deploy/pmp.toml``, and its example thresholds for clinical alerts."""
    _logs: dict[Process, Path] = field(default_factory=dict)

    @property
    def versions(self) -> list[Stage]:
        """The stages of this version and of the other one."""
        return [self, self.other] if self.other else [self]

    def as_installed(self) -> Stage:
        """Return this stage with the journal and the features that the installation gives a site."""
        other = self.other and self.other.as_installed()
        return replace(self, has_journal=True, has_installed_features=True, other=other)

    async def fresh_store(self) -> Path:
        """Return an empty store with all tables."""
        path = self.folder / f"{uuid4().hex}.db"
        store = await open_sqlite(path)
        await store.migrate()
        await store.close()
        await self._free_host()
        return path

    async def _free_host(self) -> None:
        """Let the next store claim the virtual host, which all figures share."""
        async with aclosing(DatabaseMarker(self.amqp_url)) as mark:
            await mark.remove()

    @asynccontextmanager
    async def _new_journal(self) -> AsyncIterator[None]:
        """Provide an empty journal, because a new store refuses to start beside the journal of another one."""
        async with await aio_pika.connect(self.amqp_url) as connection:
            channel = await connection.channel()
            stream = await channel.declare_queue(JOURNAL, durable=True, arguments=dict(JOURNAL_ARGUMENTS))
            for binding in journal_bindings(plan_topology()):
                await stream.bind(binding.exchange, binding.routing_key)
        try:
            yield
        finally:
            await self._delete_journal()

    async def _delete_journal(self) -> None:
        async with await aio_pika.connect(self.amqp_url) as connection:
            channel = await connection.channel()
            await channel.queue_delete(JOURNAL)

    async def declare_topology(self) -> None:
        """Create this version's queues. The journal exists only while a benchmark that needs it runs."""
        await self.complete("no-store", "topology", "declare")
        await self._delete_journal()

    def environment(self, store: Path | str) -> dict[str, str]:
        """Return the settings of a process."""
        features = build_installed_variables(self.checkout) if self.has_installed_features else {}
        return os.environ | features | {
            "PMP_AMQP_URL": self.amqp_url, "PMP_MANAGEMENT_URL": self.management_url, "PMP_STORE": str(store),
            "PMP_PUBLISHERS": json.dumps({user(self.amqp_url): ["*", "import.*"]}),
            "PMP_SPEAKS_FOR": json.dumps({user(self.amqp_url): GROUPS}),
            "PMP_AUDIT_KEYS": json.dumps(AUDIT_KEYS), "PMP_SEALING_KEYS": json.dumps(SEALING_KEYS),
            "PMP_CONSOLE_LISTEN": "", "PMP_HEALTH_LISTEN": "",
            "PMP_MAIL_FOLDER": str(self.folder / "mail"), "PYTHONPATH": str(self.checkout),
        }  # fmt: skip

    def process(self, module: str, store: Path | str, *arguments: str, **extra: str) -> AbstractContextManager[Process]:
        """Run a module while the block runs."""
        return self._python(("-m", module, *arguments), store, extra)

    def pmp(self, store: Path | str, *arguments: str, **extra: str) -> AbstractContextManager[Process]:
        """Run a command of this version while the block runs."""
        return self._python((*self.program, *arguments), store, extra)

    @asynccontextmanager
    async def running(self, store: Path | str, *commands: str, **extra: str) -> AsyncIterator[list[Process]]:
        """Run commands such as ``worker``, and enter the block when all are ready."""
        await self._free_host()
        async with AsyncExitStack() as stack:
            if self.has_journal:
                await stack.enter_async_context(self._new_journal())
            processes = [stack.enter_context(self.pmp(store, command, **extra)) for command in commands]
            for process in processes:
                while "Ready: " not in self.said(process):
                    if process.poll() is not None:
                        raise Misconfigured("A command has ended before it was ready.")
                    await asyncio.sleep(0.05)
            yield processes

    async def complete(self, store: Path | str, *arguments: str, program: Sequence[str] = PMP, **extra: str) -> None:
        """Run a command of this version, or another program with its code, to the end."""
        with self._python((*program, *arguments), store, extra) as process:
            if await asyncio.to_thread(process.wait):
                raise Misconfigured(f"A command of {self.checkout} has failed.")

    @contextmanager
    def _python(self, arguments: Sequence[str], store: Path | str, extra: dict[str, str]) -> Iterator[Process]:
        """Run Python in the checkout, and end it with SIGTERM. Show its output if it fails."""
        path = self.folder / f"{len(self._logs)}.log"
        with path.open("wb") as log:
            process = subprocess.Popen(
                [find_python(self.checkout), *arguments],
                cwd=self.checkout,
                env=self.environment(store) | extra,
                stdout=log,
                stderr=log,
            )
        self._logs[process] = path
        try:
            yield process
        finally:
            if process.poll() is None:
                process.send_signal(signal.SIGTERM)
            if process.wait(60) not in (0, -signal.SIGTERM):
                print(self.said(process)[-2000:])

    def said(self, process: Process) -> str:
        """Return what the process has printed."""
        return self._logs[process].read_text()

    async def rate(self, store: Path, rows: int, processes: Sequence[Process]) -> float:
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
