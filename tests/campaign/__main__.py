"""Run a campaign of seeded faults against the real processes: ``make faults SEEDS=1-1000``."""

import asyncio
import os
import shutil
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import mkdtemp
from typing import Any, Literal

from cyclopts import App

from frontends.local.rabbitmq import private_rabbitmq
from tests.campaign.campaign import campaign
from tests.campaign.site import running
from tests.helpers.databases import create_tables
from tests.helpers.postgres import postgres_with_template
from tests.helpers.servers import fresh_database, fresh_vhost
from tests.helpers.site import SubprocessSite, site_on
from workers.broker.declare import declare
from workers.broker.topology import plan_topology
from workers.factory import build_management_client
from workers.infrastructure import logs
from workers.infrastructure.process import find_loop_factory

_DISK_MB = 600
_ROUNDS_BETWEEN_RECONCILES = 50
app = App(name="make faults", help_format="plaintext", version_flags=())


@app.default
def faults(
    seeds: str = "1-100", *, store: Literal["sqlite", "postgres"] = "sqlite", only: str = "", journal: bool = True
) -> int:
    """Run one round of messages and faults for each seed. After each one, everything must have happened exactly once.

    The exit code is 1 if anything was lost or doubled. Then the logs and the database stay in the named folder.

    Args:
        seeds: a number, or two with a hyphen. The same seed gives the same messages and faults.
        store: the database.
        only: a regular expression. Only faults with such a name strike.
        journal: the site has a journal, and about every third seed ends with a recovery into a copy of a backup.
    """
    logs.configure()  # aiormq reports each lost connection
    first, _, last = seeds.partition("-")
    folder = Path(mkdtemp(prefix="pmp-faults-"))
    folder.chmod(0o755)  # PostgreSQL runs as another user
    with ExitStack() as stack:
        disks = {name: stack.enter_context(_small_disk(folder / name)) for name in ("store", "broker")}
        broker = stack.enter_context(private_rabbitmq(_say))
        os.environ["TMPDIR"] = str(disks["store"])
        if store == "postgres":
            server = stack.enter_context(postgres_with_template(_say))
            place, node = stack.enter_context(fresh_database(server)), server.node
        else:
            place, node = str(create_tables(disks["store"] / "pmp.db")), None
        site = site_on(broker, stack.enter_context(fresh_vhost(broker)), folder, place)
        full = {name: disk for name, disk in disks.items() if disk.is_mount()}
        numbers = range(int(first), int(last or first) + 1)
        with asyncio.Runner(loop_factory=find_loop_factory()) as runner:
            is_clean = runner.run(
                _run(site, numbers, only, journal, broker_node=broker.node, store_node=node, disks=full)
            )
        if not is_clean:
            shutil.copytree(disks["store"], folder / "kept", dirs_exist_ok=True)
    if is_clean:
        shutil.rmtree(folder)
    else:
        _say(f"Log and database: {folder}")
    return 0 if is_clean else 1


async def _run(site: SubprocessSite, seeds: Iterable[int], only: str, journal: bool, **servers: Any) -> bool:
    await declare(site.amqp_url, build_management_client(site.settings()), plan_topology(), journal=journal)
    async with running(site, **servers) as whole, campaign(whole, _say, has_journal=journal) as made:
        for number, seed in enumerate(seeds, 1):
            await made.run(seed, only)
            if number % _ROUNDS_BETWEEN_RECONCILES == 0:
                await made.reconcile()
        return await made.finish()


def _say(line: str) -> None:
    print(line, flush=True)


@contextmanager
def _small_disk(path: Path) -> Iterator[Path]:
    """Provide a folder on a small disk that a fault can fill. Servers that start now keep their data there.

    Who may not mount a disk gets an ordinary folder, and no fault fills it.
    """
    path.mkdir(mode=0o755)
    mount = ["mount", "-t", "tmpfs", "-o", f"size={_DISK_MB}m,mode=755", "none", str(path)]
    is_mounted = subprocess.run(mount, check=False, capture_output=True).returncode == 0
    os.environ["TMPDIR"] = str(path)
    try:
        yield path
    finally:
        if is_mounted:
            subprocess.run(["umount", "--lazy", str(path)], check=True)


if __name__ == "__main__":
    sys.exit(app(result_action="return_value"))
