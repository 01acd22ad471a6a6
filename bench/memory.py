"""Repeat each kind of work on the real processes, and report what each process keeps of it."""

import asyncio
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import Final

from yarl import URL

from bench.entrance import add_users, free_port
from bench.figures import Row, Size
from bench.installation import GATEWAYS, templates
from bench.memory_work import PEOPLE, Work
from bench.stage import Stage
from tests.helpers import census
from tests.helpers.census import Census
from tests.helpers.mail_sink import MailSink
from tests.helpers.tcp_proxy import TcpProxy
from workers.bootstrap import ROLES
from workers.client import Publisher

_COMMANDS: Final = (*ROLES, "portal", "sftp")
_SERVERS: Final = ("console", "entrance", "portal", "sftp")


async def memory(stage: Stage, size: Size) -> list[Row]:
    """Return a row for each database, kind of work and process."""
    await add_users(stage, list(GATEWAYS))
    rows = []
    units = size.memory_units
    for engine in size.engines:
        async with _running_site(stage, engine) as (work, folder):
            kinds = {
                "messages": (work.send_record, 4 * units),
                "emails": (work.cause_email, 2 * units),
                "sign-ins": (work.sign_in_and_out, units),
                "abandoned sessions": (work.abandon_session, units),
                "SFTP uploads": (work.upload_file, units),
                "reconnections": (work.reconnect, max(units // 5, 1)),
            }
            for kind, (do_one, count) in kinds.items():
                # The first period warms up, and the other two are measured.
                censuses = [await _count_after(work, do_one, count, folder) for _ in range(3)]
                for name in censuses[0]:
                    rows.append(_describe(f"{engine}, {count} {kind}: {name}", [one[name] for one in censuses], count))
    return rows


async def _count_after(
    work: Work, do_one: Callable[[], Awaitable[None]], count: int, folder: Path
) -> dict[str, Census]:
    for _ in range(count):
        await do_one()
    await work.finish()
    return await census.request_census(folder)


def _describe(what: str, censuses: list[Census], count: int) -> Row:
    growth = census.compute_steady_growth(*censuses)
    resident = " > ".join(f"{one[census.RESIDENT_BYTES] / 1e6:.1f}" for one in censuses)
    details = [f"{resident} MB"]
    details += [f"+{growth[name]} {name}" for name in (census.TASKS, census.THREADS, census.OPEN_FILES) if growth[name]]
    if growth[census.OBJECTS] >= count:
        details.append(census.describe_types(growth))
    return what, f"+{growth[census.OBJECTS]:,} objects", "; ".join(details)


@asynccontextmanager
async def _running_site(stage: Stage, engine: str) -> AsyncIterator[tuple[Work, Path]]:
    """Run each role in its own process, with a journal, a mail server, and a line to RabbitMQ that can be cut."""
    broker = URL(stage.amqp_url)
    async with AsyncExitStack() as stack:
        template, *_ = await stack.enter_async_context(templates(stage, engine, PEOPLE))
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=stage.folder)))
        line = await stack.enter_async_context(TcpProxy(broker.host or "", broker.port or 5672))
        mail_server = await stack.enter_async_context(MailSink())
        ports = {server: free_port() for server in _SERVERS}
        settings = {
            census.FOLDER: str(folder), "PMP_AMQP_URL": str(broker.with_port(line.port)),
            "PMP_TRANSPORT": "smtp", "PMP_SMTP_HOST": mail_server.host, "PMP_SMTP_PORT": str(mail_server.port),
            "PMP_PORTAL_URL": f"http://127.0.0.1:{ports['portal']}", "PMP_PORTAL_DOCUMENTS": str(folder / "documents"),
            "PMP_PORTAL_FORMS_PER_MINUTE": "100000", "PMP_PROGRAMME__SECOND_FACTOR_REQUIRED": "false",
            "PMP_SFTP_SPOOL": str(folder / "spool"), "PMP_SFTP_HOST_KEY": str(folder / "host-key"),
        } | {f"PMP_{server.upper()}_LISTEN": f"127.0.0.1:{port}" for server, port in ports.items()}  # fmt: skip
        with_census = replace(template, stage=replace(stage, program=("-m", census.__name__), has_journal=True))
        site = await stack.enter_async_context(with_census.running(*_COMMANDS, **settings))
        publisher = await stack.enter_async_context(Publisher(stage.amqp_url, app_id="bench"))
        try:
            await site.warm_up()
            yield Work(site, publisher, line, mail_server, ports, folder / "host-key"), folder
        finally:
            for process in site.processes:  # The stage would block this event loop, which carries their connections.
                process.terminate()
                await asyncio.to_thread(process.wait)
