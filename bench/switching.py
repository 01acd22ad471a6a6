"""Migrate a state by the guide, as installed on PostgreSQL, and report what each stage costs.

The projection is held back during the imports, so that no two stages overlap. CPU time includes the database server's.
"""

import asyncio
import random
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import timedelta
from functools import partial
from pathlib import Path
from statistics import mean
from typing import Final, NamedTuple

import aio_pika
from aio_pika.abc import AbstractIncomingMessage

from bench import usage
from bench.catch_up import time_alert
from bench.comparison import Reading, compare
from bench.extracts import OldSystem, describe_fill, describe_review, write_table
from bench.figures import Row, Size, print_rows
from bench.installation import Installation, Template, build_site_settings, templates
from bench.load import user
from bench.stage import Stage
from bench.state import add_drugs
from messages.errors import Misconfigured
from tests.helpers.databases import change, rows
from workers.broker.topology import JOURNAL
from workers.factory import now

_POLL_SECONDS: Final = 0.25
_LEASE_SECONDS: Final = 8
"""The projection notices within this time that it has lost its lease."""
_WAITS: Final = 12
_WAIT_FILLS_MAX: Final = 20_000
"""The waits need an import of their own. A new fill waits for one step of it, however many steps remain."""
_FILLS_PER_BIRTH_DATE: Final = 1300
"""A state of three million patients has about 130 for each birth date, and the average patient has ten fills."""
_SETTINGS: Final = {"PMP_PROGRAMME__BEGINS_ON": str(now().date() - timedelta(days=1))}
_IS_STARTED: Final = "SELECT numbers <> '' AND numbers NOT LIKE 'flagging %' FROM projections WHERE name = 'treatments'"
_HAS_PASSED = """(SELECT passed_seq FROM projections WHERE name = '{}')
    >= greatest((SELECT max(seq) FROM dispensations), (SELECT max(seq) FROM reviews))"""
_IS_INDEXED: Final = f"SELECT {_HAS_PASSED.format('treatments')}"
_IS_COMPUTED: Final = f"{_IS_INDEXED} AND NOT EXISTS (SELECT 1 FROM stale_patients WHERE since_on <> '')"
_IS_DONE: Final = f"""SELECT {_HAS_PASSED.format("proposals")} AND NOT EXISTS (SELECT 1 FROM stale_patients)
    AND NOT EXISTS (SELECT 1 FROM patient_identities WHERE last_sound = '' AND is_animal = 0)
    AND NOT EXISTS (SELECT 1 FROM patient_proposals WHERE state = 'open' AND is_checked = 0 AND other_id <> '')
    AND NOT EXISTS (SELECT 1 FROM patient_proposals WHERE state = 'merged' AND is_checked = 0 AND merge_seq < 0)"""
_PROJECTION: Final = {"index": _IS_INDEXED, "treatments": _IS_COMPUTED, "duplicates and merges": _IS_DONE}
"""The stages of the projection, each with the condition that ends it."""


class _Cost(NamedTuple):
    """What one stage needed. The time and the bytes are for each fill."""

    cpu_ms: float
    peak_mb: float
    journal_bytes: float


_Costs = dict[str, _Cost]


async def switching(stage: Stage, size: Size) -> list[Row]:
    """Migrate the full size and a tenth of it. With another version, only compare the two versions on the tenth.

    This can take hours, so each stage's figures are printed as soon as they are known.
    """
    small_size, full_size = size.switching_fills // 10, size.switching_fills
    async with templates(stage.as_installed(), "postgres", drugs=size.drugs) as versions:
        if stage.other:
            measure = partial(_measure_first_import, size, small_size)
            return await compare(f"{small_size:,} fills", versions, size.rounds, measure)
        (template,) = versions
        small = await _migrate(template, size, small_size, tenth={})
        print_rows([await _compare_waits(template, size, min(small_size, _WAIT_FILLS_MAX))])
        await _migrate(template, size, full_size, tenth=small)
    return []


@dataclass(slots=True)
class _Migration:
    """A running site, and what its stages have cost so far."""

    site: Installation
    old_system: OldSystem
    server_pid: int
    costs: _Costs = field(default_factory=dict)
    journal_bytes: int = 0
    _command_seconds: float = 0
    """The CPU time of all commands so far, without their startup."""
    _startup_seconds: float = 0
    _command_mb: float = 0

    async def prepare(self) -> None:
        """Import the small tables. The last one has a single row, and so shows what starting a command costs."""
        folder = self.site.stage.folder
        await self.site.until(_IS_STARTED)
        await self.hold_projection()
        accounts = self.old_system.list_accounts()
        dispensers = self.old_system.list_dispensers(user(self.site.stage.amqp_url))
        await self.run("import", "dispensers", write_table(folder / "dispensers.csv", dispensers))
        await self.run("import", "accounts", write_table(folder / "accounts.csv", accounts))
        self._command_seconds = 0
        await self.run("import", "accounts", write_table(folder / "accounts.csv", accounts[:1]))
        self._startup_seconds = self._command_seconds

    async def hold_projection(self) -> None:
        await change(self.site.store, "UPDATE projections SET leased_by = 'bench', leased_until = '9999'")
        await asyncio.sleep(_LEASE_SECONDS)

    async def release_projection(self) -> None:
        await change(self.site.store, "UPDATE projections SET leased_until = NULL")

    async def run(self, *arguments: str | Path) -> None:
        """Run a command to its end. An import fails if it rejects a row."""
        reason = ("--why", "Benchmark") if arguments[0] == "import" else ()
        settings = build_site_settings(self.site.stage) | _SETTINGS
        seconds = 0.0
        with self.site.stage.pmp(self.site.where, *map(str, arguments), *reason, **settings) as command:
            while command.poll() is None:
                seconds = max(seconds, usage.cpu_seconds(command.pid))
                self._command_mb = max(self._command_mb, usage.resident_mb(command.pid))
                await asyncio.sleep(0.05)
        if command.returncode:
            raise Misconfigured(f"`pmp {arguments[0]}` has failed.")
        self._command_seconds += seconds - self._startup_seconds

    async def measure(self, name: str, work: Awaitable[None]) -> None:
        """Add the cost of a stage."""
        seconds_before, bytes_before = self._read_cpu_seconds(), self.journal_bytes
        self._command_mb = 0
        async with self.site.sampling_memory() as samples:
            await work
        fills = self.old_system.fills
        self.costs[name] = _Cost(
            cpu_ms=1000 * (self._read_cpu_seconds() - seconds_before) / fills,
            peak_mb=max(samples) + self._command_mb,
            journal_bytes=(self.journal_bytes - bytes_before) / fills,
        )

    async def count_journal_bytes(self, message: AbstractIncomingMessage) -> None:
        self.journal_bytes += len(message.body)
        await message.ack()

    def write_extracts(self) -> tuple[Path, Path]:
        """Write the files of fills and of reviews."""
        folder, visits = self.site.stage.folder, self.old_system.list_visits()
        fills = write_table(folder / "fills.csv", map(describe_fill, visits))
        return fills, write_table(folder / "reviews.csv", map(describe_review, visits))

    def _read_cpu_seconds(self) -> float:
        pids = (self.server_pid, *(process.pid for process in self.site.processes))
        return self._command_seconds + sum(map(usage.cpu_seconds, pids))


@asynccontextmanager
async def _start_migration(template: Template, size: Size, fills: int) -> AsyncIterator[_Migration]:
    async with template.running(**_SETTINGS) as site, await aio_pika.connect(site.stage.amqp_url) as connection:
        old_system = OldSystem(
            fills=fills,
            ndcs=await _choose_ndcs(site),
            last_on=now().date() - timedelta(days=4),
            prescribers=size.switching_accounts,
            pharmacies=size.switching_pharmacies,
            birth_dates=max(1, round(fills / _FILLS_PER_BIRTH_DATE)),
        )
        [(session_pid,)] = await rows(site.store, "SELECT pg_backend_pid()")
        migration = _Migration(site, old_system, usage.parent_pid(session_pid))
        channel = await connection.channel()
        await channel.set_qos(prefetch_count=100)
        await (await channel.get_queue(JOURNAL)).consume(migration.count_journal_bytes)
        await migration.prepare()
        yield migration


async def _choose_ndcs(site: Installation) -> list[str]:
    """Return up to 500 scheduled products, from the FDA's directory if it is loaded."""
    scheduled = await rows(
        site.store, "SELECT ndc FROM drugs WHERE schedule IN ('II', 'IV') ORDER BY md5(ndc) LIMIT 500"
    )
    return [ndc.ljust(11, "0") for (ndc,) in scheduled]


async def _migrate(template: Template, size: Size, fills: int, *, tenth: _Costs) -> _Costs:
    """Run and print every stage. A stage is compared with its cost in ``tenth``, if it has one."""
    async with _start_migration(template, size, fills) as migration:

        async def report(name: str, work: Awaitable[None]) -> None:
            await migration.measure(name, work)
            print_rows(_describe(name, migration.costs[name], fills, tenth.get(name)))

        fills_file = await _run_first_import(migration, report)
        period = f"--complete-for=2000-01-01..{migration.old_system.last_on}"
        await report("complete extract", migration.run("import", "fills", fills_file, _extracted(days_ago=2), period))
        began = time.monotonic()
        await migration.run("prove")
        print_rows([(f"{fills:,} fills: pmp prove", "passed", f"in {time.monotonic() - began:.0f} s")])
        return migration.costs


async def _measure_first_import(size: Size, fills: int, template: Template, _round_no: int) -> list[Reading]:
    async with _start_migration(template, size, fills) as migration:
        await _run_first_import(migration, migration.measure)
    cpu_ms = {name: cost.cpu_ms for name, cost in migration.costs.items()}
    cpu_ms["all"] = sum(cpu_ms.values())
    return [Reading(f"CPU ms per fill, {name}", value) for name, value in cpu_ms.items()]


async def _run_first_import(migration: _Migration, measure: Callable[[str, Awaitable[None]], Awaitable[None]]) -> Path:
    """Import and project the fills and reviews. Return the file of fills."""
    # The broker would close a connection that is silent for as long as a large state's files take.
    fills_file, reviews_file = await asyncio.to_thread(migration.write_extracts)
    await measure("fills", migration.run("import", "fills", fills_file, _extracted(days_ago=3)))
    await measure("reviews", migration.run("import", "reviews", reviews_file))
    await migration.release_projection()
    seconds_max = 900 + migration.old_system.fills / 100
    for name, condition in _PROJECTION.items():
        await measure(name, migration.site.until(condition, poll_seconds=_POLL_SECONDS, deadline_seconds=seconds_max))
    return fills_file


def _extracted(*, days_ago: int) -> str:
    return f"--extracted-at={now() - timedelta(days=days_ago):%Y-%m-%dT%H:%M}"


async def _compare_waits(template: Template, size: Size, fills: int) -> Row:
    """Measure how long a new fill waits for its alert while an import is processed, and afterward."""
    chance = random.Random(1)
    async with _start_migration(template, size, fills) as migration:
        site = migration.site
        await add_drugs(site.store, now())  # The new fills have one of these.
        await migration.release_projection()
        await time_alert(site, 0)  # The first file of a process takes longer.
        await migration.hold_projection()
        fills_file, reviews_file = migration.write_extracts()
        await migration.run("import", "fills", fills_file, _extracted(days_ago=3))
        await migration.run("import", "reviews", reviews_file)
        await migration.release_projection()
        busy: list[float] = []
        idle: list[float] = []
        while len(idle) < _WAITS:
            await asyncio.sleep(chance.uniform(0, 1))  # An idle scheduler looks for work once a second.
            [(is_done,)] = await rows(site.store, _IS_DONE)
            waits = idle if is_done or idle else busy
            waits.append(await time_alert(site, 1 + len(busy) + len(idle)))
    busy_ms, idle_ms = 1000 * mean(busy), 1000 * mean(idle)
    details = f"{busy_ms:.0f} ms (mean of {len(busy)}) ÷ {idle_ms:.0f} ms"
    return f"{fills:,} fills: wait for an alert, behind the import ÷ idle", f"{busy_ms / idle_ms:.2f}", details


def _describe(name: str, cost: _Cost, fills: int, tenth: _Cost | None) -> Iterator[Row]:
    details = f"{cost.peak_mb:.0f} MB, {cost.journal_bytes:.0f} journal bytes per fill"
    yield f"{fills:,} fills: CPU ms per fill, {name}", f"{cost.cpu_ms:.3f}", details
    if tenth:
        memory = f"memory {cost.peak_mb / tenth.peak_mb:.2f}x"
        yield f"CPU time per fill ÷ that of a tenth, {name}", f"{cost.cpu_ms / tenth.cpu_ms:.2f}", memory
