"""Measure `pmp recover` on PostgreSQL after real searches, sign-ins and files, and after ten times as many."""

import asyncio
import resource
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import NamedTuple

from bench import state, usage
from bench.figures import Row, Size
from bench.installation import SESSIONS, Installation, Template, build_site_settings, new_store, templates
from bench.stage import Stage
from bench.waiting import PEOPLE, start_users
from messages.errors import Misconfigured
from store.contract import Store
from store.recovery import changes, journal
from tests.helpers.databases import rows
from workers.factory import now, open_store
from workers.settings import load_settings

_CONNECTICUT_FILLS_PER_DAY = 17_600
"""Each fill comes with a search, as in docs/operations/sizing.md."""
_FILE_RECORDS = 20
_SEARCHES_PER_SIGN_IN = 5
_PAGES = """SELECT sum(heap_blks_read + heap_blks_hit + coalesce(idx_blks_read + idx_blks_hit, 0))
    FROM pg_statio_user_tables"""


class _Cost(NamedTuple):
    change_records: int
    pages: int
    cpu_seconds: float


async def recovery(stage: Stage, size: Size) -> list[Row]:
    """Return each version's costs. If there is another version, both recover the journal that it has written."""
    installed = stage.as_installed()
    writer = installed.other or installed
    versions = [replace(writer, checkout=version.checkout) for version in installed.versions]
    few, many = size.day_fills // 10, size.day_fills
    async with templates(writer, "postgres", PEOPLE) as (template,):
        small_costs = await _lose_and_recover(template, versions, few)
        large_costs = await _lose_and_recover(template, versions, many)
    results = []
    for name, small, large in zip(("this version", "the other version"), small_costs, large_costs, strict=False):
        for field, before, after in zip(_Cost._fields, small, large, strict=True):
            label = f"{name}, {many:,} fills: {field.replace('_', ' ')}"
            results.append((label, f"{after:,.1f}", f"÷ a tenth of the fills {after / before:.1f}"))
        day_minutes = (large.cpu_seconds - small.cpu_seconds) / (many - few) * _CONNECTICUT_FILLS_PER_DAY / 60
        label = f"{name}: CPU minutes for Connecticut's day, if linear"
        results.append((label, f"{day_minutes:.1f}", f"a week {7 * day_minutes:.0f}"))
    return results


async def _lose_and_recover(template: Template, versions: list[Stage], fills: int) -> list[_Cost]:
    stage, server = template.stage, template.server
    costs = []
    # Without commands, ``running`` provides only the journal, which must outlast the processes.
    async with new_store(stage, server, template.where) as lost, stage.running(lost):
        async with _running(stage, lost, "scheduler"):  # The first start begins the chain of change records.
            pass
        async with new_store(stage, server, lost) as backup:
            async with _running(stage, lost, "worker", "relay", "scheduler") as site:
                await _work(site, fills)
            for version in versions:
                async with new_store(stage, server, backup) as restored, new_store(stage, server, lost) as expected:
                    await version.complete(expected, "migrate", PMP_AMQP_URL="")  # A recovery migrates too.
                    costs.append(await _measure_recovery(version, restored))
                    print(f"{version.checkout}, {fills:,} fills: {costs[-1]}", flush=True)
                    await _require_same_rows(expected, restored)
    return costs


@asynccontextmanager
async def _running(stage: Stage, where: str, *commands: str) -> AsyncIterator[Installation]:
    async with (
        open_store(load_settings(store=where)) as store,
        replace(stage, has_journal=False).running(where, *commands, **build_site_settings(stage)) as processes,
    ):
        yield Installation(stage, where, store, processes)


async def _work(site: Installation, fills: int) -> None:
    """Send one message at a time, so that no two share a commit."""
    async with start_users(site, Size(big_file_records=_FILE_RECORDS)) as users:
        for number in range(fills):
            if number % _FILE_RECORDS == 0:
                await users.send([state.state_file(number // _FILE_RECORDS, _FILE_RECORDS, now())])
            if number % _SEARCHES_PER_SIGN_IN == 0:
                await users.log_in()
            await users.search()
    await site.until_projected()


async def _measure_recovery(version: Stage, where: str) -> _Cost:
    async with open_store(load_settings(store=where)) as store:
        before = await _read_totals(store)
        await version.complete(where, "recover", **build_site_settings(version))
        while await rows(store, SESSIONS):  # A session reports its pages when it ends.
            await asyncio.sleep(0.1)
        after = await _read_totals(store)
    return _Cost._make(end - start for start, end in zip(before, after, strict=True))


async def _read_totals(store: Store) -> _Cost:
    """Return the totals so far. The CPU time is that of the finished commands and the whole PostgreSQL server."""
    [(session, pages)] = await rows(store, f"SELECT pg_backend_pid(), ({_PAGES})")
    commands = resource.getrusage(resource.RUSAGE_CHILDREN)
    cpu_seconds = commands.ru_utime + commands.ru_stime + usage.cpu_seconds(usage.parent_pid(session))
    return _Cost((await store.read(journal.head)).note_no, int(pages), cpu_seconds)


async def _require_same_rows(lost_url: str, restored_url: str) -> None:
    async with (
        open_store(load_settings(store=lost_url)) as lost,
        open_store(load_settings(store=restored_url)) as restored,
    ):
        for name, table in (await lost.read(changes.tables)).items():
            compared = table.key if name == "outbox" else table.types  # The recovery holds unsent emails.
            columns = ", ".join(f'"{column}"' for column in compared)
            query = f"SELECT md5(ROW({columns})::text) FROM {name} ORDER BY 1"
            if await rows(lost, query) != await rows(restored, query):
                raise Misconfigured(f"The recovered table {name} differs from the lost one.")
