"""The site of a campaign: two real workers, a mail server, and proxies on all lines between them and the servers."""

import asyncio
import ctypes
import json
import multiprocessing
import os
import signal
from collections.abc import AsyncIterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field
from multiprocessing.context import ForkServerProcess
from pathlib import Path
from urllib.parse import urlsplit

from frontends.local.private import Node
from messages.message import GROUPS
from tests.campaign import clock
from tests.campaign.plan import FILE, GATEWAYS
from tests.campaign.process import command, main
from tests.fault.wire import proxy_to, through
from tests.helpers import site
from tests.helpers.broker_users import broker_user
from tests.helpers.children import children_of
from tests.helpers.looking import is_server
from tests.helpers.mail_sink import MailSink
from tests.helpers.tcp_proxy import TcpProxy

PROCESSES = 2
ROLES = ("worker", "relay", "scheduler")
RESTART_SECONDS = 5.0  # RestartSec in deploy/systemd
_HEARTBEAT_SECONDS = 5  # a dead line is noticed after 18 s. The default needs 48 s, and a campaign has many of them
_forked = multiprocessing.get_context("forkserver")  # the modules are loaded only once, so a new process starts soon
_forked.set_forkserver_preload(["tests.campaign.process"])


@dataclass(slots=True)
class SiteProcess:
    """One process of the site, and the proxies on its lines to ``broker``, ``mail`` and ``store``."""

    variables: Mapping[str, str]
    lines: Mapping[str, TcpProxy]
    process: ForkServerProcess | None = None

    def send(self, number: signal.Signals) -> None:
        """Send a signal, if the process runs."""
        if self.process is not None and self.process.pid is not None and self.process.is_alive():
            with suppress(ProcessLookupError):
                os.kill(self.process.pid, number)

    def send_to_bulk(self, number: signal.Signals) -> None:
        """Send a signal to its bulk process, if that runs."""
        for child in children_of(self.process.pid) if self.process is not None else ():
            with suppress(ProcessLookupError):
                os.kill(child, number)


@dataclass(slots=True)
class CampaignSite:
    """Everything that a fault can strike. A server without a node was started elsewhere, so nobody may stop it."""

    base: site.SubprocessSite
    sink: MailSink
    portal_line: TcpProxy
    broker_node: Node | None = None
    store_node: Node | None = None
    disks: Mapping[str, Path] = field(default_factory=dict)
    """Small disks that a fault can fill, of ``broker`` and ``store``."""
    gateways: dict[str, str] = field(default_factory=dict)
    """The address of each further broker user."""
    processes: list[SiteProcess] = field(default_factory=list)
    clock: ctypes.c_double = field(init=False)
    """By how many seconds the clock of the processes is ahead."""
    one_server: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Held by a fault that strikes a whole server."""

    def __post_init__(self) -> None:
        self.clock = clock.shared_offset(self.base.folder / "clock")

    def lines(self, to: str) -> list[TcpProxy]:
        """Return the proxies on all lines to the broker, the store or the mail server."""
        found = [one.lines[to] for one in self.processes if to in one.lines]
        return [*found, self.portal_line] if to == "broker" else found

    async def pmp(self, *argv: str, store: str = "") -> str:
        """Run the command ``pmp`` and return its output. ``store`` names another one than the site's."""
        variables = self.base.variables | ({"PMP_STORE": store} if store else {})
        output = self.base.folder / "output"
        process = _forked.Process(target=command, args=(argv, variables, output), daemon=True)
        process.start()
        await asyncio.to_thread(process.join)
        return output.read_text()

    async def supervise(self, one: SiteProcess) -> None:
        """Start the process again whenever it has ended. If nobody killed it, wait first, as systemd does."""
        while True:
            given = (ROLES, one.variables, self.base.folder / "log")
            one.process = _forked.Process(target=main, args=given, daemon=True)
            one.process.start()
            while one.process.is_alive():
                await asyncio.sleep(0.1)
            if one.process.exitcode:
                await asyncio.sleep(0.1 if one.process.exitcode < 0 else RESTART_SECONDS)


@asynccontextmanager
async def running(
    base: site.SubprocessSite,
    *,
    broker_node: Node | None = None,
    store_node: Node | None = None,
    disks: Mapping[str, Path] | None = None,
) -> AsyncIterator[CampaignSite]:
    """Provide the site, and end its processes when the block ends."""
    async with AsyncExitStack() as stack:
        sink = await stack.enter_async_context(MailSink())
        portal_line = await stack.enter_async_context(proxy_to(base.amqp_url))
        made = CampaignSite(base, sink, portal_line, broker_node, store_node, disks or {})
        for number in range(GATEWAYS):
            user = f"gateway-{os.getpid()}-{number}"  # other processes may use the same broker
            joining = broker_user(user, [FILE], base.amqp_url, base.management_url)
            made.gateways[user] = await stack.enter_async_context(joining)
        table = base.publishers | dict.fromkeys(made.gateways, (FILE,))
        base.more |= {"PMP_PUBLISHERS": json.dumps(table), "PMP_SPEAKS_FOR": json.dumps(dict.fromkeys(table, GROUPS))}
        for _ in range(PROCESSES):
            lines = {"broker": proxy_to(base.amqp_url), "mail": TcpProxy(sink.host, sink.port)}
            if is_server(base.store):
                server = urlsplit(base.store)
                lines["store"] = TcpProxy(server.hostname or "", server.port or 5432)
            for line in lines.values():
                await stack.enter_async_context(line)
            made.processes.append(SiteProcess(_variables(base, lines), lines))
        async with asyncio.TaskGroup() as tasks:
            supervising = [tasks.create_task(made.supervise(one)) for one in made.processes]
            try:
                yield made
            finally:
                for task in supervising:
                    task.cancel()
                for one in made.processes:
                    one.send(signal.SIGKILL)


def _variables(base: site.SubprocessSite, lines: Mapping[str, TcpProxy]) -> dict[str, str]:
    store = base.store
    if "store" in lines:
        store = store.replace(f":{lines['store'].server_port}/", f":{lines['store'].port}/")
    return base.variables | {
        "PMP_AMQP_URL": through(lines["broker"], base.amqp_url, heartbeat=_HEARTBEAT_SECONDS),
        "PMP_STORE": store,
        clock.VARIABLE: str(base.folder / "clock"),
        "PMP_TRANSPORT": "smtp",
        "PMP_SMTP_HOST": "127.0.0.1",
        "PMP_SMTP_PORT": str(lines["mail"].port),
    }
