"""Prepare a store for each version once, and run that version's commands on copies of it."""

import asyncio
import json
import shutil
import tempfile
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final
from uuid import uuid4

import asyncpg

from bench import usage
from bench.configuration import SEALING_KEY, SEALING_KEYS
from bench.load import FILE_KIND, FILE_QUEUE, file_body, fill, user
from bench.stage import Process, Stage
from frontends.local.private import run_private_server
from handlers.secrets import Vault
from messages.errors import Misconfigured
from messages.message import GROUPS
from store.contract import Store
from store.engines.postgres import PostgresStore
from store.recovery import journal
from tests.helpers.databases import change, rows
from tests.helpers.postgres import own_database
from workers.factory import now, open_store
from workers.settings import load_settings

VAULT: Final = Vault({"bench": SEALING_KEY})
PASSWORD: Final = "Plain-Bench-Horse-7"
CORNER_PHARMACY: Final = "corner-pharmacy"
"""A second sender of files."""
GATEWAYS: Final = tuple(f"gateway-{number}" for number in range(8))
_DEADLINE_SECONDS, _SAMPLE_SECONDS = 900, 0.1
_POPULATE: Final = ("-P", str(Path(__file__).resolve().with_name("populate.py")))
SESSIONS: Final = """SELECT pid FROM pg_stat_activity
    WHERE datname = current_database() AND pid <> pg_backend_pid() AND backend_type = 'client backend'"""
_IS_PROJECTED: Final = """SELECT passed_seq >= (SELECT max(seq) FROM submissions)
    AND NOT EXISTS (SELECT 1 FROM projection_late WHERE seq IN (SELECT seq FROM submissions))
    AND NOT EXISTS (SELECT 1 FROM stale_patients) AND numbers NOT LIKE 'flagging %'
    FROM projections WHERE name = 'treatments'"""


@dataclass(frozen=True, slots=True)
class Installation:
    """The running commands of one version, with its broker and its store."""

    stage: Stage
    where: str
    store: Store
    processes: Sequence[Process]
    _seconds_by_session: dict[int, float] = field(default_factory=dict, init=False)
    """A session that has ended keeps its last reading, or the total would fall."""

    async def until(
        self, condition: str, *, poll_seconds: float = 0.02, deadline_seconds: float = _DEADLINE_SECONDS
    ) -> None:
        """Wait until a query returns true."""
        async with asyncio.timeout(deadline_seconds):
            while not (await rows(self.store, condition))[0][0]:
                if any(process.poll() is not None for process in self.processes):
                    raise Misconfigured("A command has ended.")
                await asyncio.sleep(poll_seconds)

    async def until_projected(self, *, poll_seconds: float = 0.2) -> None:
        """Wait until all accepted files are projected."""
        await self.until(_IS_PROJECTED, poll_seconds=poll_seconds)

    @asynccontextmanager
    async def processing(self, messages: int, *, poll_seconds: float = 0.02) -> AsyncIterator[None]:
        """Wait after the block until the messages that it has sent are done."""
        [(last_seq,)] = await rows(self.store, "SELECT coalesce(max(seq), 0) FROM inbox")
        yield
        done = f"SELECT count(*) >= {messages} FROM inbox WHERE seq > {last_seq} AND state = 'done'"
        await self.until(done, poll_seconds=poll_seconds)

    async def warm_up(self) -> None:
        """Store a small file, because the first one of a process takes longer."""
        async with self.processing(1):
            await fill(self.stage.amqp_url, FILE_KIND, [file_body(999_999, 1, now())])

    async def cpu_seconds(self) -> float:
        """Return the processor time of all processes, and of their sessions in PostgreSQL."""
        return sum(usage.cpu_seconds(process.pid) for process in self.processes) + await self.session_cpu_seconds()

    async def session_cpu_seconds(self) -> float:
        """Return the processor time of the processes' sessions in PostgreSQL, or 0 on SQLite."""
        sessions = await rows(self.store, SESSIONS) if isinstance(self.store, PostgresStore) else ()
        for (pid,) in sessions:
            self._seconds_by_session[pid] = max(usage.cpu_seconds(pid), self._seconds_by_session.get(pid, 0))
        return sum(self._seconds_by_session.values())

    def resident_mb(self) -> float:
        """Return the memory of all processes."""
        return sum(usage.resident_mb(process.pid) for process in self.processes)

    @asynccontextmanager
    async def sampling_memory(self) -> AsyncIterator[list[float]]:
        """Collect ``resident_mb`` while the block runs."""
        samples = []

        async def sample() -> None:
            while True:
                samples.append(self.resident_mb())
                await asyncio.sleep(_SAMPLE_SECONDS)

        async with asyncio.TaskGroup() as tasks:
            sampling = tasks.create_task(sample())
            yield samples
            sampling.cancel()


@dataclass(frozen=True, slots=True)
class Template:
    """A store that one version has prepared. ``server`` is the address of PostgreSQL, or None for SQLite."""

    stage: Stage
    server: str | None
    where: str

    def without_journal(self) -> Template:
        """Return the same template for a site that has no journal."""
        return replace(self, stage=replace(self.stage, has_journal=False))

    @asynccontextmanager
    async def running(self, *commands: str, **settings: str) -> AsyncIterator[Installation]:
        """Run commands on a copy. The default is the layout that the installation guide prescribes."""
        commands = commands or (("worker", "relay", "scheduler") if self.server else ("run",))
        await self.stage.purge(FILE_QUEUE)  # an earlier round may have left its backlog
        async with (
            new_store(self.stage, self.server, self.where) as where,
            open_store(load_settings(store=where)) as store,
            self.stage.running(where, *commands, **build_site_settings(self.stage) | settings) as processes,
        ):
            yield Installation(self.stage, where, store, processes)
            if self.stage.has_journal:
                await require_journal_used(store)


async def require_journal_used(store: Store) -> None:
    """Make sure that no figure is published for a journal which the processes have ignored."""
    if not (await store.read(journal.head)).format:
        raise Misconfigured("The processes have not written to the journal.")


@asynccontextmanager
async def templates(
    stage: Stage, engine: str, people: int = 0, drugs: Path | None = None
) -> AsyncIterator[list[Template]]:
    """Provide a template for each version: doctors who can log in, persons with fills, and the drugs in a folder."""
    async with AsyncExitStack() as stack:
        server = await stack.enter_async_context(_durable_postgres()) if engine == "postgres" else None
        prepared = [
            Template(version, server, await stack.enter_async_context(new_store(version, server)))
            for version in stage.versions
        ]
        await asyncio.gather(*(_prepare(template, people, drugs) for template in prepared))
        yield prepared


async def _prepare(template: Template, people: int, drugs: Path | None) -> None:
    await template.stage.complete(template.where, str(people), program=_POPULATE)
    if drugs:
        files = str(drugs / "product.txt"), str(drugs / "package.txt")
        await template.stage.complete(template.where, "drugs", "load", *files)
    async with open_store(load_settings(store=template.where)) as store:
        await change(store, f"UPDATE accounts SET password_hash = '{VAULT.hash(PASSWORD)}'")


@asynccontextmanager
async def _durable_postgres() -> AsyncIterator[str]:
    """Provide a private cluster that syncs its commits, as a real one does."""
    with run_private_server("private-postgres", print) as node:
        connection = await asyncpg.connect(node.facts["url"])
        await connection.execute("ALTER SYSTEM SET fsync = on")
        await connection.execute("SELECT pg_reload_conf()")
        await connection.close()
        yield node.facts["url"]


@asynccontextmanager
async def new_store(stage: Stage, server: str | None, original: str = "") -> AsyncIterator[str]:
    """Provide the address of a store without tables, or of a copy. Delete it at the end."""
    if server:
        async with own_database(server, uuid4().hex, template=original.rpartition("/")[2] or "template1") as url:
            yield url
    else:
        with tempfile.TemporaryDirectory(dir=stage.folder) as folder:
            if original:
                shutil.copytree(Path(original).parent, folder, dirs_exist_ok=True)
            yield str(Path(folder, "pmp.db"))


def build_site_settings(stage: Stage) -> dict[str, str]:
    """Return the senders and the report key of an installation."""
    senders = (user(stage.amqp_url), CORNER_PHARMACY, *GATEWAYS)
    return {
        "PMP_PUBLISHERS": json.dumps(dict.fromkeys(senders, ("*", "import.*"))),
        "PMP_SPEAKS_FOR": json.dumps(dict.fromkeys(senders, GROUPS)),
        "PMP_REPORT_KEYS": json.dumps(SEALING_KEYS),
    }
