"""What a mishap is, and the site on which it happens: real ``pmp`` processes on a clock that the test moves."""

import asyncio
import json
import re
import shutil
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path

from frontends.local.rabbitmq import Broker
from tests.campaign.clock import shared_offset
from tests.fault.mishaps import clock
from tests.helpers.forked import Forked
from tests.helpers.idle import until_idle
from tests.helpers.site import SubprocessSite, until

STEP = timedelta(seconds=20)
_OF_A_NEW_SITE = {"drugs_missing"}


@dataclass
class Stage:
    """``site.more`` has further settings for the next start. ``stack`` is closed after the test."""

    site: SubprocessSite
    broker: Broker
    stack: AsyncExitStack
    kept: dict = field(default_factory=dict)
    """What a cause leaves for its repair."""
    _logs: dict[int, tuple[Path, Path]] = field(default_factory=dict)
    _numbers: count = field(default_factory=count)

    def __post_init__(self):
        self._ahead = shared_offset(self.site.folder / "clock")

    def now(self):
        return datetime.now(UTC) + timedelta(seconds=self._ahead.value)

    def _fork(self, words, clock_wrong_by):
        folder = self.site.folder
        own = {clock.FOLDER: str(folder), clock.WRONG_BY: str(clock_wrong_by.total_seconds())}
        out, errors = (folder / f"{name}-{next(self._numbers)}" for name in ("out", "errors"))
        variables = self.site.environment | own
        process = Forked(f"{clock.__name__}:main", words, variables, stdout=out, stderr=errors, cwd=folder)
        self.site.processes.append(process)
        self._logs[process.pid] = out, errors
        return process

    def said(self, process):
        """Return all that a process has written."""
        return "".join(file.read_text() for file in self._logs[process.pid])

    async def launch(self, *words, clock_wrong_by=timedelta(0)):
        """Start ``pmp`` with these words. Return the process when it is ready or has ended."""
        process = self._fork(words, clock_wrong_by)
        await until(lambda: process.returncode is not None or "Ready" in self.said(process), f"{words} starts")
        return process

    async def start(self, *words, clock_wrong_by=timedelta(0)):
        process = await self.launch(*words, clock_wrong_by=clock_wrong_by)
        assert process.returncode is None, self.said(process)
        return process

    async def stop(self):
        """Stop all processes in good order."""
        for process in self.site.processes:
            await self.site.stop(process)

    async def pmp(self, *words):
        """Run a command. Return its exit code, its output and its errors."""
        process = self._fork(words, timedelta(0))
        return await self.site.ended(process), *(file.read_text() for file in self._logs[process.pid])

    async def later(self, time=STEP):
        """Move the clock at once. Return when the loops of all processes have had one turn."""
        self._ahead.value += time.total_seconds()

        def is_caught_up(process):
            file = clock.caught_up_file(self.site.folder, process.pid)
            return process.returncode is not None or (file.exists() and file.read_text() == str(self._ahead.value))

        await until(lambda: all(map(is_caught_up, self.site.processes)), "the processes follow the clock")

    async def alerts(self):
        """Return what `pmp status` says about each operator alert."""
        _, out, errors = await self.pmp("status", "--json")
        assert out, errors
        found = {}
        for need in json.loads(out)["needs"]:
            found[need["name"]] = f"{found.get(need['name'], '')}{need['text']}. {need['detail']}\n"
        return {name: text for name, text in found.items() if name not in _OF_A_NEW_SITE}

    async def within_two_minutes(self, condition):
        """Let time pass until the alerts meet the condition, and return them."""
        for _ in range(timedelta(minutes=2) // STEP):
            await self.later()
            if condition(alerts := await self.alerts()):
                return alerts
        raise AssertionError(f"After two minutes, the alerts are {alerts}.")


Act = Callable[[Stage], Awaitable[object]]


async def nothing(_):
    pass


async def running(stage):
    """Start all roles, and wait until the sweeps of a new site are done."""
    await stage.start("run")
    await settled(stage)


async def all_sent(stage):
    """Wait for the relay. A recovery holds the emails that were not sent, which raises an alert."""
    await until_idle(stage.site.counted, apart_from={"projection"})


def remove_database(site):
    for file in Path(site.store).parent.glob(f"{Path(site.store).name}*"):
        file.unlink()


async def stop_and_restore(stage, backup):
    """Let the site finish its work, stop it, and replace its SQLite file with the backup."""
    await stage.later()
    await all_sent(stage)
    await stage.stop()
    remove_database(stage.site)
    shutil.copy(backup, stage.site.store)


async def settled(stage, apart_from=frozenset()):
    """Wait for the work after a start, which takes real time."""
    for _ in range(100):
        if (alerts := await stage.alerts()).keys() <= apart_from:
            return
        await asyncio.sleep(1)  # Each look takes processor time from that work, which has a low priority.
    raise AssertionError(f"The site has the alerts {alerts}.")


@dataclass(frozen=True)
class Refusal:
    """``pmp`` with these words ends with 78 and says the pattern, also the second time. After the repair it starts."""

    says: str
    words: tuple[str, ...] = ("run",)

    async def check(self, stage, repair):
        for _ in range(2):
            process = await stage.launch(*self.words)
            said = stage.said(process)
            assert process.returncode == 78, said
            assert re.search(self.says, " ".join(said.split())), said
            assert "Ready" not in said
        await repair(stage)
        await stage.start(*self.words)


@dataclass(frozen=True)
class Alert:
    """This alert says the pattern within two minutes, and ends with the repair. ``also`` may be raised beside it."""

    name: str
    says: str
    also: frozenset[str] = frozenset()

    async def check(self, stage, repair):
        # An alert may first give a less exact cause, if another check has not run yet.
        alerts = await stage.within_two_minutes(
            lambda alerts: self.name in alerts and re.search(self.says, alerts[self.name])
        )
        assert alerts.keys() <= {self.name, *self.also}, alerts
        await repair(stage)
        await stage.within_two_minutes(lambda alerts: not alerts)


@dataclass(frozen=True)
class Calm:
    """No alert is raised, also when every check has had its time. ``apart_from`` are true before the mishap."""

    apart_from: frozenset[str] = frozenset()

    async def check(self, stage, _):
        await settled(stage, self.apart_from)
        for _ in range(timedelta(minutes=3) // STEP):
            await stage.later()
            assert (alerts := await stage.alerts()).keys() <= self.apart_from, alerts


@dataclass(frozen=True)
class Mishap:
    """``before`` makes a site that works. Its SQLite file or PostgreSQL database has the tables, and its queues exist."""

    name: str
    cause: Act
    result: Refusal | Alert | Calm
    repair: Act = nothing
    before: Act = running
    engines: tuple[str, ...] = ("sqlite",)
