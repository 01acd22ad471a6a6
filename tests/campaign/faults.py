"""Strike the site with one fault, and end the fault when the block ends."""

import asyncio
import re
import shutil
import signal
import sqlite3
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, closing, nullcontext, suppress
from pathlib import Path
from typing import NamedTuple

import asyncpg
from tenacity import stop_after_attempt

from frontends.local.private import Node
from tests.campaign.plan import WRONG_CLOCK, Fault
from tests.campaign.site import CampaignSite
from tests.helpers.looking import is_server
from tests.helpers.mail_sink import Action, HangUp, Say, Stage, Stall
from tests.helpers.servers import rabbitmqctl
from workers.infrastructure.retry import retrying

Strike = Callable[[CampaignSite, Fault], AbstractAsyncContextManager[None]]


class Kind(NamedTuple):
    """One type of fault: how it strikes, how often it is drawn, and whether this site can have it."""

    strike: Strike
    weight: float
    is_possible: Callable[[CampaignSite], bool]
    is_of_server: bool


FAULTS: dict[str, Kind] = {}


def fault(
    name: str,
    weight: float,
    is_possible: Callable[[CampaignSite], bool] = lambda _: True,
    *,
    is_of_server: bool = False,
) -> Callable[[Callable[[CampaignSite, Fault], AsyncIterator[None]]], Strike]:
    """Add a type of fault to the table."""

    def add(function: Callable[[CampaignSite, Fault], AsyncIterator[None]]) -> Strike:
        strike = asynccontextmanager(function)
        FAULTS[name] = Kind(strike, weight, is_possible, is_of_server)
        return strike

    return add


def weights(site: CampaignSite, only: str = "") -> dict[str, float]:
    """Return how often each possible fault is drawn. ``only`` is a regular expression for their names."""
    return {name: kind.weight for name, kind in FAULTS.items() if kind.is_possible(site) and re.search(only, name)}


async def strike(site: CampaignSite, one: Fault) -> None:
    """Wait until the fault begins, and end it after its time. Only one fault at a time strikes a whole server."""
    await asyncio.sleep(one.at)
    kind = FAULTS[one.name]
    async with site.one_server if kind.is_of_server else nullcontext(), kind.strike(site, one):
        await asyncio.sleep(one.seconds)


def _one_of[T](places: Sequence[T], fault: Fault) -> T:
    return places[int(fault.place * len(places))]


# Processes


@fault("process killed (SIGKILL)", 4)
async def killed(site: CampaignSite, fault: Fault) -> AsyncIterator[None]:
    _one_of(site.processes, fault).send(signal.SIGKILL)
    yield


@fault("process stopped (SIGTERM)", 2)
async def stopped(site: CampaignSite, fault: Fault) -> AsyncIterator[None]:
    _one_of(site.processes, fault).send(signal.SIGTERM)
    yield


@fault("process frozen, then resumed", 4)
async def frozen(site: CampaignSite, fault: Fault) -> AsyncIterator[None]:
    _one_of(site.processes, fault).send(signal.SIGSTOP)
    yield
    for one in site.processes:
        one.send(signal.SIGCONT)


@fault("bulk process killed (SIGKILL)", 6)
async def bulk_killed(site: CampaignSite, fault: Fault) -> AsyncIterator[None]:
    _one_of(site.processes, fault).send_to_bulk(signal.SIGKILL)
    yield


@fault("bulk process frozen, then resumed", 2)
async def bulk_frozen(site: CampaignSite, fault: Fault) -> AsyncIterator[None]:
    process = _one_of(site.processes, fault)
    process.send_to_bulk(signal.SIGSTOP)
    yield
    process.send_to_bulk(signal.SIGCONT)


@fault(WRONG_CLOCK, 3)
async def wrong_clock(site: CampaignSite, fault: Fault) -> AsyncIterator[None]:
    wrong = _one_of([-86_400, -3_600, -60, 60, 3_600, 86_400], fault)
    site.clock.value += wrong
    yield
    site.clock.value -= wrong


# Lines between a process and a server


def _line_faults(to: str, weight: float, is_possible: Callable[[CampaignSite], bool] = lambda _: True) -> None:
    @fault(f"connection to the {to} cut", weight, is_possible)
    async def cut(site: CampaignSite, fault: Fault) -> AsyncIterator[None]:
        _one_of(site.lines(to), fault).cut_all()
        yield

    @fault(f"connection to the {to} silent, then cut", weight / 2, is_possible)
    async def silent(site: CampaignSite, fault: Fault) -> AsyncIterator[None]:
        line = _one_of(site.lines(to), fault)
        line.is_silent = True
        line.deaden_all()
        yield
        line.is_silent = False
        line.cut_all()

    @fault(f"connection to the {to} slow", weight / 2, is_possible)
    async def slow(site: CampaignSite, fault: Fault) -> AsyncIterator[None]:
        line = _one_of(site.lines(to), fault)
        line.delay_seconds = 0.2
        yield
        line.delay_seconds = 0.0

    @fault(f"{to} not reachable", weight / 2, is_possible)
    async def away(site: CampaignSite, fault: Fault) -> AsyncIterator[None]:
        line = _one_of(site.lines(to), fault)
        line.is_away = True
        line.cut_all()
        yield
        line.is_away = False


def _on_server(site: CampaignSite) -> bool:
    return is_server(site.base.store)


_line_faults("broker", 4)
_line_faults("mail", 2)
_line_faults("store", 3, _on_server)


@fault("connection to the broker half-open for good", 0.2)
async def half_open(site: CampaignSite, fault: Fault) -> AsyncIterator[None]:
    """Only heartbeats can notice this."""
    _one_of(site.lines("broker"), fault).deaden_all()
    yield


# Servers


def _server_faults(name: str, node_of: Callable[[CampaignSite], Node | None], weight: float) -> None:
    @fault(f"{name} restarted", weight, lambda site: node_of(site) is not None, is_of_server=True)
    async def restarted(site: CampaignSite, _: Fault) -> AsyncIterator[None]:
        node = node_of(site)
        assert node is not None
        await asyncio.to_thread(node.stop)
        yield
        await asyncio.to_thread(node.start)

    @fault(f"{name} killed", weight, lambda site: node_of(site) is not None, is_of_server=True)
    async def killed(site: CampaignSite, _: Fault) -> AsyncIterator[None]:
        node = node_of(site)
        assert node is not None
        await asyncio.to_thread(node.kill)
        yield
        await asyncio.to_thread(node.start)


_server_faults("broker", lambda site: site.broker_node, 0.2)
_server_faults("store", lambda site: site.store_node, 0.5)


def _fill(disk: Path, *, left_mb: int) -> Path:
    """Write a file that leaves so much space."""
    filler, megabyte = disk / "filler", bytes(1024 * 1024)
    with filler.open("wb", buffering=0) as file, suppress(OSError):  # the last piece finds no space
        while shutil.disk_usage(disk).free > left_mb * len(megabyte):
            file.write(megabyte)
    return filler


@fault("disk of the broker full", 0.2, lambda site: "broker" in site.disks, is_of_server=True)
async def broker_full(site: CampaignSite, _: Fault) -> AsyncIterator[None]:
    """RabbitMQ blocks all publishers while less than 50 MB are free."""
    filler = _fill(site.disks["broker"], left_mb=30)
    yield
    await asyncio.sleep(5)
    filler.unlink()


@fault(
    "memory alarm of the broker", 0.5, lambda site: bool(site.broker_node and site.broker_node.pid), is_of_server=True
)
async def memory_alarm(site: CampaignSite, _: Fault) -> AsyncIterator[None]:
    """RabbitMQ blocks all publishers while it uses more than its share of the memory."""
    assert site.broker_node is not None
    await rabbitmqctl(site.broker_node, "set_vm_memory_high_watermark", "0")
    yield
    await rabbitmqctl(site.broker_node, "set_vm_memory_high_watermark", "0.4")


@fault("disk of the store full", 1, lambda site: "store" in site.disks, is_of_server=True)
async def store_full(site: CampaignSite, _: Fault) -> AsyncIterator[None]:
    """Start PostgreSQL again if it has ended, as it does when it cannot write its log."""
    filler = _fill(site.disks["store"], left_mb=0)
    yield
    filler.unlink()
    if site.store_node is not None:
        await asyncio.to_thread(site.store_node.stop)
        await asyncio.to_thread(site.store_node.start)


@fault("store locked by another program", 2, is_of_server=True)
async def locked(site: CampaignSite, _: Fault) -> AsyncIterator[None]:
    if _on_server(site):
        connection = await asyncpg.connect(site.base.store)
        try:
            await connection.execute("BEGIN; LOCK TABLE inbox, outbox IN EXCLUSIVE MODE")
            yield
        finally:
            await connection.close()
        return
    with closing(sqlite3.connect(site.base.store, isolation_level=None, timeout=0)) as file:
        while not file.in_transaction:  # a frozen process may have the lock, so this must not block its resumption
            with suppress(sqlite3.OperationalError):
                file.execute("BEGIN IMMEDIATE")
            await asyncio.sleep(0.02)
        yield
        file.execute("ROLLBACK")


_SLOW_ON_POSTGRES = """
    CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        PERFORM pg_sleep(0.2), pg_cancel_backend(pg_backend_pid()), pg_sleep(60);
        RETURN new;
    END $$;
    CREATE TRIGGER slow BEFORE INSERT ON {table} FOR EACH ROW WHEN ({when}) EXECUTE FUNCTION slow()
"""
_SLOW_ON_SQLITE = """
    CREATE TRIGGER slow BEFORE INSERT ON {table} WHEN {when} BEGIN
        SELECT count(*) FROM (WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200000) SELECT i FROM n);
    END
"""


@fault("slow statements", 2, is_of_server=True)
async def slow_statements(site: CampaignSite, fault: Fault) -> AsyncIterator[None]:
    """Slow down some tickets, or all messages. PostgreSQL ends these statements as its time limit does. SQLite has no limit."""
    table, when = _one_of([("tickets", "substr(new.ticket_id, length(new.ticket_id)) < '5'"), ("inbox", "true")], fault)
    on_server = _on_server(site)
    await _change_store(site, (_SLOW_ON_POSTGRES if on_server else _SLOW_ON_SQLITE).format(table=table, when=when))
    yield
    await _change_store(site, "DROP FUNCTION slow CASCADE" if on_server else "DROP TRIGGER slow")


async def _change_store(site: CampaignSite, script: str) -> None:
    def in_file() -> None:
        with closing(sqlite3.connect(site.base.store, timeout=120)) as file:
            file.executescript(script)

    if not _on_server(site):
        await asyncio.to_thread(in_file)
        return
    connection = await asyncpg.connect(site.base.store)
    try:
        await retrying(asyncpg.DeadlockDetectedError, stop=stop_after_attempt(10))(connection.execute, script)
    finally:
        await connection.close()


@fault("all sessions of the store ended", 1.5, _on_server, is_of_server=True)
async def sessions_ended(site: CampaignSite, _: Fault) -> AsyncIterator[None]:
    connection = await asyncpg.connect(site.base.store)
    try:
        await connection.execute(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity"
            " WHERE datname = current_database() AND pid <> pg_backend_pid()"
        )
        yield
    finally:
        await connection.close()


_MAIL_FAULTS: tuple[tuple[Stage, Action], ...] = (
    ("connect", Say("421 4.3.2 try later")),
    ("mail", Say("451 4.3.0 try later")),
    ("rcpt", Say("450 4.2.1 busy")),
    ("data", HangUp()),
    ("content", Say("452 4.3.1 mail system full")),
    ("content", HangUp()),
    ("content", HangUp(keep=True)),
    ("content", Stall(keep=True)),
    ("content", Stall()),
)


@fault("mail server refuses, stalls or hangs up", 5)
async def bad_mail_server(site: CampaignSite, fault: Fault) -> AsyncIterator[None]:
    site.sink.fail(*_one_of(_MAIL_FAULTS, fault), times=None)
    yield
    site.sink.repair()
    site.sink.hang_up_all()


@fault("mail server throttles", 3)
async def throttled(site: CampaignSite, fault: Fault) -> AsyncIterator[None]:
    """Limit the connections as Microsoft 365 does (432), or the rate as Amazon SES does (454)."""
    sink = site.sink
    sink.at_once, sink.seconds_each, sink.rate = _one_of([(1, 0.2, None), (None, 0.0, (2, 1.0))], fault)
    yield
    sink.at_once, sink.seconds_each, sink.rate = None, 0.0, None
