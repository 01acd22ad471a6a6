"""Strike one machine after the other while messages arrive, and measure each pause."""

import asyncio
import json
import shutil
import signal
import socket
import sys
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from messages.errors import BrokerAway, Misconfigured
from tests.cluster.load import Load, Mailbox
from tests.cluster.machines import DISK, Machine, network
from tests.cluster.servers import AWAY, PASSWORD, PostgreSQL, RabbitMQ, address, primary
from tests.helpers.site import SubprocessSite
from workers.broker.management import Management
from workers.broker.topology import FILES
from workers.infrastructure import logs

ROLES = ("worker", "relay", "scheduler")
PER_SECOND = 10
LOST_SECONDS = 240.0
_ALERTS_OF_A_NEW_SITE = {"drugs_missing"}
_ALERT_POLL_SECONDS = 10
_FALSE_ALERT_SECONDS = 360
"""How long a node stays down. A check that fails all the time raises its alert after five minutes."""
_AMQP_URL = f"amqp://pmp:{PASSWORD}@mq/pmp?heartbeat=5"
_MANAGEMENT_URL = f"http://pmp:{PASSWORD}@mq:15672"
_PMP = str(Path(sys.executable).with_name("pmp"))


def say(line: str) -> None:
    """Print a line at once."""
    print(f"{time.strftime('%H:%M:%S')}  {line}", flush=True)


async def until(condition: Callable[[], Awaitable[bool]], what: str, seconds: float = LOST_SECONDS) -> None:
    """Return when the condition is true. An unreachable server counts as false."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            if await condition():
                return
        except (*AWAY, BrokerAway, Misconfigured):
            pass
        if time.monotonic() > deadline:
            raise TimeoutError(f"Not within {seconds:.0f} s: {what}")
        await asyncio.sleep(0.5)


@dataclass(slots=True)
class Cluster:
    """The machines with their servers and processes."""

    machines: dict[str, Machine]
    rabbitmq: dict[str, RabbitMQ]
    postgres: dict[str, PostgreSQL]
    site: SubprocessSite
    management: Management = field(default_factory=lambda: Management(_MANAGEMENT_URL, "pmp"))

    async def start(self) -> None:
        """Start everything in the order that ``docs/operations/high-availability.md`` gives."""
        for node in self.rabbitmq.values():
            node.start()
        first, standby = self.postgres.values()
        first.create(standby.machine.name)
        first.start()
        await until(lambda: answers("db1", 5432), "db1 answers")
        await asyncio.sleep(1)
        await sql("SET synchronous_commit = local", f"CREATE ROLE replicator REPLICATION LOGIN PASSWORD '{PASSWORD}'")
        await asyncio.to_thread(standby.copy_from, "db1")
        standby.start()
        await until(self.is_whole, "RabbitMQ has three nodes")
        await sql(f"CREATE ROLE pmp LOGIN PASSWORD '{PASSWORD}'", "CREATE DATABASE pmp OWNER pmp")
        await self.pmp("topology", "declare", "--journal")
        await self.pmp("migrate")

    def supervise(self, tasks: asyncio.TaskGroup) -> list[asyncio.Task[None]]:
        """Run one process for each role on both machines, and start it again as systemd does."""
        apps = [self.machines["app1"], self.machines["app2"]]
        return [tasks.create_task(self._run(app, role)) for app in apps for role in ROLES]

    async def _run(self, machine: Machine, role: str) -> None:
        while True:
            process = machine.launch(_PMP, role, log=f"{machine.name}-{role}", variables=self.site.variables)
            while process.poll() is None:
                await asyncio.sleep(0.5)
            say(f"{role} on {machine.name} ended with {process.returncode}; it starts again")
            await asyncio.sleep(5)

    async def alerts(self) -> dict[str, str]:
        """Return the text of each operator alert by its name, without those that every new site has."""
        status = json.loads(await self.pmp("status", "--json", may_fail=True))
        return {need["name"]: need["text"] for need in status["needs"] if need["name"] not in _ALERTS_OF_A_NEW_SITE}

    async def pmp(self, *argv: str, may_fail: bool = False) -> str:
        """Run the command ``pmp`` on app2 and return its output. With ``may_fail``, any exit code will do if there is output."""
        process = await asyncio.create_subprocess_exec(
            *self.machines["app2"].command(_PMP, *argv),
            env=self.site.environment, stdout=asyncio.subprocess.PIPE,
        )  # fmt: skip
        output, _ = await process.communicate()
        if process.returncode and not (may_fail and output):
            raise SystemExit(f"pmp {' '.join(argv)}: exit code {process.returncode}\n{output.decode()}")
        return output.decode()

    async def ask(self, path: str) -> Any:
        """Ask the management API."""
        return json.loads(await self.management.ask("GET", path))

    async def is_whole(self) -> bool:
        """Return whether all nodes run, and each queue has all its members."""
        nodes = await self.ask("nodes")
        queues = await self.ask("queues/pmp")
        replicated = [queue for queue in queues if queue["durable"]]  # A worker's own test queue has no replicas.
        has_all_members = all(len(queue.get("online", ())) == 3 for queue in replicated)
        return sum(node["running"] for node in nodes) == 3 and has_all_members

    async def leader(self) -> RabbitMQ:
        """Return the node that leads the queue of the tickets."""
        queue = await self.ask("queues/pmp/pmp.ticket")
        return self.rabbitmq[queue["leader"].partition("@")[2]]

    async def find_readers_node(self, queue: str) -> RabbitMQ:
        """Return the node to which a queue's reader is connected. Its lock is on that node."""
        (lock,) = await self._list_locks(queue)
        return self.rabbitmq[lock["node"].partition("@")[2]]

    async def has_one_reader(self, queue: str) -> bool:
        """Return whether a queue has one lock and one consumer."""
        return len(await self._list_locks(queue)) == 1 and (await self.ask(f"queues/pmp/{queue}")).get("consumers") == 1

    async def _list_locks(self, queue: str) -> list[Any]:
        prefix = f"pmp.doctor.reader.{queue.removeprefix('pmp.')}"
        return [lock for lock in await self.ask("queues/pmp") if lock["name"].rpartition(".")[0] == prefix]


async def answers(host: str, port: int) -> bool:
    """Return whether somebody listens there."""
    with socket.create_connection((host, port), timeout=1):
        return True


async def sql(*statements: str) -> None:
    """Run statements as the administrator of the primary."""
    async with primary("postgres") as connection:
        for statement in statements:
            await connection.execute(statement)


@dataclass(slots=True)
class Scenario:
    """The faults. Each returns when the machines are healed."""

    cluster: Cluster
    load: Load
    databases: list[PostgreSQL]
    """The primary, then the standby."""
    latest: float = 0.0
    """The longest time from the end of a fault until every message had all its effects."""

    async def play(self, words: Sequence[str]) -> None:
        """Strike and measure. With words, leave out the faults that contain none of them."""
        faults = {
            "nothing, for comparison": self.nothing,
            "RabbitMQ: the queue's leader cut off for 40 s": self.broker_cut_off,
            "RabbitMQ: a partition between a reader's node and the other nodes for 55 s, twice": self.nodes_partitioned,
            "RabbitMQ: the queue's leader lost its power, and came back after 6 min": self.broker_lost,
            "app1, then app2 cut off from everything for 40 s": self.worker_cut_off,
            "app2 with 100 ms more delay in each direction for 20 s": self.worker_slow,
            "PostgreSQL: the primary lost its power, and the standby was promoted after 5 s": self.database_lost,
            "PostgreSQL: the old primary came back as the standby": self.database_back,
            "PostgreSQL: the standby cut off for 90 s, then the primary lost its power": self.standby_away,
        }
        if unknown := [word for word in words if not any(word in name for name in faults)]:
            raise SystemExit("\n".join([f"No fault has {unknown[0]!r} in its name. The faults are:", *faults]))
        say(
            "pause: the longest time without a stored message. After: from the end of the fault until everything was done"
        )
        say("pause  slowest message  slowest email  after")
        for name, strike in faults.items():
            if not words or any(word in name for word in words):
                await self._measure(name, strike)

    async def _measure(self, name: str, strike: Callable[[], Awaitable[None]]) -> None:
        begin = time.time()
        await strike()
        healed = time.time()
        missing: list[str] = []

        async def is_settled() -> bool:
            missing[:] = self.load.faults(healed, await self.load.effects())
            missing.extend(await self.load.wrong_endings(healed))
            return not missing and await self.cluster.is_whole()

        try:
            await until(is_settled, name)
        except TimeoutError:
            raise SystemExit(f"{name}: {len(missing)} tickets or endings differ: {missing[:5]}") from None
        end = time.time()
        effects = await self.load.effects()
        self.latest = max(self.latest, end - healed)
        pause, message, mail = self.load.pause(begin, end, effects)
        say(f"{pause:3.0f} s {message:14.0f} s {mail:13.0f} s {end - healed:4.0f} s  {name}")
        await self._wait_until_no_alerts(name)

    async def _wait_until_no_alerts(self, fault: str) -> None:
        """Fail unless all operator alerts end by themselves after the machines are healed."""
        deadline = time.monotonic() + LOST_SECONDS
        while alerts := await self.cluster.alerts():
            if time.monotonic() > deadline:
                raise SystemExit(f"{fault}: these alerts stay: {alerts}")
            await asyncio.sleep(_ALERT_POLL_SECONDS)

    async def _expect_node_alert(self, node: RabbitMQ) -> None:
        """Fail unless an alert names the node that is down, and nothing else is reported."""
        name = f"rabbit@{node.machine.name}"
        deadline = time.monotonic() + _FALSE_ALERT_SECONDS
        alerts: dict[str, str] = {}
        while time.monotonic() < deadline:
            await asyncio.sleep(_ALERT_POLL_SECONDS)
            alerts = await self.cluster.alerts()
            if "queue_stalled" in alerts:
                raise SystemExit(f"{name} is down, and there is a false alert: {alerts}")
        if list(alerts) != ["broker_node_down"] or name not in alerts["broker_node_down"]:
            raise SystemExit(f"{name} is down, but the alerts are {alerts}")
        say(f"Alert: {alerts['broker_node_down']}")

    async def nothing(self) -> None:
        """Let the cluster work."""
        await asyncio.sleep(10)

    async def broker_cut_off(self) -> None:
        """The node pauses, and the other two go on."""
        node = await self.cluster.leader()
        node.machine.cut()
        await asyncio.sleep(40)
        node.machine.heal()

    async def nodes_partitioned(self) -> None:
        """The workers still reach all nodes, so the former reader stays subscribed while a standby takes over."""
        failures_before = count_failed_attempts()
        for queue in ("pmp.ticket", FILES):
            isolated = (await self.cluster.find_readers_node(queue)).machine
            others = [node.machine for node in self.cluster.rabbitmq.values() if node.machine is not isolated]
            links = [link for other in others for link in ((isolated, other), (other, isolated))]
            for sender, receiver in links:
                sender.ignore(receiver)
            await asyncio.sleep(55)
            for sender, receiver in links:
                sender.rediscover(receiver)
            await until(self.cluster.is_whole, f"{isolated.name} is back")
            await until(partial(self.cluster.has_one_reader, queue), f"{queue} has one reader")
            await until(self.load.is_calm, "the workers have caught up")
        if failures := count_failed_attempts() - failures_before:
            raise SystemExit(f"{failures} attempts failed, as when two readers process one record at the same time.")

    async def broker_lost(self) -> None:
        """The other two elect a leader, and an alert names the node."""
        node = await self.cluster.leader()
        for machine in self.cluster.machines.values():
            machine.never_forget(node.machine)
        node.machine.lose_power()
        await self._expect_node_alert(node)
        node.machine.heal()
        node.start()

    async def worker_cut_off(self) -> None:
        """The processes of the other machine do everything. Each machine has its turn, because either may read a queue."""
        for name in ("app1", "app2"):
            self.cluster.machines[name].cut()
            await asyncio.sleep(40)
            self.cluster.machines[name].heal()
            await until(self.load.is_calm, f"{name} is back")

    async def worker_slow(self) -> None:
        """A slow line."""
        self.cluster.machines["app2"].slow_down(100)
        await asyncio.sleep(20)
        self.cluster.machines["app2"].heal()

    async def database_lost(self) -> None:
        """Everything that was committed is on the standby."""
        self.databases[0].machine.lose_power()
        await asyncio.sleep(5)
        self._promote()

    async def database_back(self) -> None:
        """From now on the primary waits for the other one again."""
        primary, standby = (one.machine.name for one in self.databases)
        self.databases[1].machine.heal()
        await asyncio.to_thread(self.databases[1].copy_from, primary)
        self.databases[1].start()
        await until(lambda: answers(standby, 5432), f"{standby} answers")
        await sql(f"ALTER SYSTEM SET synchronous_standby_names = '{standby}'", "SELECT pg_reload_conf()")

    async def standby_away(self) -> None:
        """All processes wait. What only the lost primary has must not count as done."""
        primary, standby = self.databases
        standby.machine.cut()
        await asyncio.sleep(90)
        primary.machine.lose_power()
        standby.machine.heal()
        self._promote()

    def _promote(self) -> None:
        self.databases.reverse()
        self.databases[0].promote()


def count_failed_attempts() -> int:
    """Return how often a handler has failed so far."""
    return sum(log.read_text().count('"handler_failed"') for log in DISK.glob("app*-worker.log"))


def sweeps_run_twice() -> list[str]:
    """Return the sweeps that two schedulers ran for the same date."""
    lines = [line for log in DISK.glob("app*-scheduler.log") for line in log.read_text().splitlines()]
    ran = [json.loads(line) for line in lines if '"sweep_ran"' in line]
    say(f"{len(ran)} sweeps ran on two schedulers")
    return [name for (name, on), number in Counter((one["sweep"], one["on"]) for one in ran).items() if number > 1]


async def main(root: Path, words: Sequence[str]) -> None:
    """Start the cluster, play the scenario and check everything at the end."""
    machines = network()
    brokers = {name: RabbitMQ(machines[name], root) for name in ("mq1", "mq2", "mq3")}
    databases = {name: PostgreSQL(machines[name]) for name in ("db1", "db2")}
    async with Mailbox() as mailbox:
        mailbox.arrived = {}
        more = {
            "PMP_MANAGEMENT_URL": _MANAGEMENT_URL,
            "PMP_LEASE_SECONDS": "30",
            "PMP_UNVERIFIED_HOSTS": '["mq", "db1", "db2", "portal"]',
            "PMP_TRANSPORT": "smtp", "PMP_SMTP_HOST": "portal", "PMP_SMTP_PORT": str(mailbox.port),
        }  # fmt: skip
        site = SubprocessSite(_AMQP_URL, _MANAGEMENT_URL, DISK, address("pmp"), more)
        cluster = Cluster(machines, brokers, databases, site)
        say("Starting three RabbitMQ nodes and two PostgreSQL servers")
        await cluster.start()
        load = Load(_AMQP_URL, mailbox, PER_SECOND)
        async with asyncio.TaskGroup() as tasks:
            running = cluster.supervise(tasks)
            publishing = tasks.create_task(load.run())
            await until(load.is_calm, "all processes work")
            scenario = Scenario(cluster, load, list(databases.values()))
            await scenario.play(words)
            publishing.cancel()
            found = json.loads(await cluster.pmp("reconcile", "--json"))
            twice = sweeps_run_twice()
            for task in running:
                task.cancel()
    say(f"{len(load.confirmed):,} messages, {load.repeated_mails()} emails came again under their Message-ID")
    say(f"pmp reconcile: clean: {found['clean']}, {found['taken']:,} messages")
    if not found["clean"] or twice or scenario.latest > 60:
        raise SystemExit(f"Wrong: {found['offences']} {twice}, done {scenario.latest:.0f} s after a fault")
    say(f"Nothing was lost or happened twice, {len(load.endings)} sequences ended in order, and no alert stayed.")


if __name__ == "__main__":
    logs.configure()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # the first process of a namespace ignores it otherwise
    try:
        asyncio.run(main(Path(sys.argv[1]), sys.argv[2:]))
    except BaseException:
        kept = Path(".local/cluster")
        shutil.rmtree(kept, ignore_errors=True)
        kept.mkdir(parents=True)
        for log in DISK.glob("*.log"):
            shutil.copy(log, kept)
        say(f"The logs are in {kept}.")
        raise
