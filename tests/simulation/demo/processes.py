"""The worker processes of the demo: started, killed, started again and stopped.

Run as a module, this file is one of them. It reads its settings from standard input, and stops when that ends. So no
process stays behind, however the demo ends.
"""

import asyncio
import os
import pickle
import signal
import sys
from asyncio.subprocess import PIPE, Process
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from frontends.servers.web import web_services
from messages.errors import Misconfigured
from workers import bootstrap
from workers.infrastructure import logs
from workers.settings import Settings
from workers.startup.bulk_process import BULK_COMMAND

READY_SECONDS = 60.0
STOP_SECONDS = 60.0


@dataclass(slots=True)
class WorkerProcesses:
    """Worker processes by name. Their logs are in the folder."""

    site: Settings
    folder: Path
    running: dict[str, Process] = field(default_factory=dict)

    async def start(self, name: str) -> None:
        """Start a process, and return when it takes messages.

        Raises:
            Misconfigured: it did not get ready in time.
        """
        log = self.folder / f"worker-{name}.log"
        with log.open("ab") as errors:
            process = self.running[name] = await asyncio.create_subprocess_exec(
                sys.executable, "-m", "tests.simulation.demo.processes", stdin=PIPE, stdout=PIPE, stderr=errors,
                start_new_session=True,  # Ctrl-C goes to the demo alone, which then stops its processes
            )  # fmt: skip
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdin.write(pickle.dumps(self.site))
        line = b""
        with suppress(TimeoutError):
            line = await asyncio.wait_for(process.stdout.readline(), READY_SECONDS)
        if line != b"ready\n":
            raise Misconfigured(f"The worker process {name} did not get ready. See {log}.")

    async def kill(self, name: str) -> None:
        """End a process at once (SIGKILL)."""
        process = self.running.pop(name)
        process.kill()
        await process.wait()

    def check(self) -> None:
        """Raise Misconfigured if a process has ended by itself."""
        for name, process in self.running.items():
            if process.returncode is not None:
                raise Misconfigured(f"The worker process {name} ended by itself. See {self.folder}/worker-{name}.log.")

    async def stop(self) -> bool:
        """Let all processes finish their work, and return whether all of them ended well."""
        processes = list(self.running.values())
        self.running.clear()
        for process in processes:
            with suppress(ProcessLookupError):
                process.terminate()
        return all([await _ended_well(process) for process in processes])


@asynccontextmanager
async def worker_processes(site: Settings, folder: Path) -> AsyncIterator[WorkerProcesses]:
    """Return a set without processes yet. None is left when the block ends, also when it is cancelled."""
    processes = WorkerProcesses(site, folder)
    try:
        yield processes
    finally:
        await asyncio.shield(asyncio.ensure_future(processes.stop()))


async def _ended_well(process: Process) -> bool:
    try:
        return await asyncio.wait_for(process.wait(), STOP_SECONDS) == 0
    except TimeoutError:
        process.kill()
        await process.wait()
        return False


async def _work(site: Settings) -> None:
    asyncio.get_running_loop().add_reader(sys.stdin.fileno(), _stop_with_input)
    await bootstrap.run(
        site,
        ("worker", "relay"),
        web_services=web_services,
        on_ready=lambda: print("ready", flush=True),
        bulk_command=BULK_COMMAND,
    )


def _stop_with_input() -> None:
    if not os.read(sys.stdin.fileno(), 1024):
        asyncio.get_running_loop().remove_reader(sys.stdin.fileno())
        os.kill(os.getpid(), signal.SIGTERM)


if __name__ == "__main__":
    logs.configure()
    asyncio.run(_work(pickle.load(sys.stdin.buffer)))
