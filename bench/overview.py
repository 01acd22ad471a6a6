"""Compare the CPU time of the console's Overview with an earlier release's: ``python -m bench.overview ITS_CHECKOUT``.

Both have a week of traffic in every queue, on SQLite, and are refreshed every five seconds, as by an open browser.
"""

import asyncio
import os
import runpy
import subprocess
import sys
import tempfile
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path
from statistics import median

from frontends.console.app import console_app
from frontends.console.sessions import RIGHTS
from store.statements import statements
from tests.helpers.clock import Clock
from tests.helpers.console import site_of
from tests.helpers.databases import sqlite_store
from tests.helpers.running import runs_well
from tests.helpers.web import Browser
from workers.broker.topology import plan_topology
from workers.settings import load_settings

_ROOT = Path(__file__).resolve().parents[1]
_PERIODS = ("hour", "day", "week")
_REFRESHES, _ROUNDS = 12, 3


async def _measure(folder: Path) -> None:
    """Print the CPU seconds of one refresh for each period, with the code of the current directory."""
    traffic = runpy.run_path(str(_ROOT / "tests/helpers/traffic.py"))
    now = datetime(2026, 12, 17, 19, 2, tzinfo=UTC)
    per_slot = {queue.name: 100 for queue in plan_topology().queues}
    async with sqlite_store(folder / "pmp.db") as store:
        await store.write(lambda tx: runs_well(tx, now))
        await store.write(lambda tx: traffic["add_throughput"](tx, now, days=7, per_slot=per_slot))
        if "queue_history.add" in statements("sqlite"):
            await store.write(lambda tx: traffic["add_peaks"](tx, now, days=7))
        for period in _PERIODS:
            clock = Clock(now)
            site = site_of(store, load_settings(), clock=clock)
            browser = Browser(console_app(site), cookie=f"pmp={site.sessions.begin('ana', frozenset(RIGHTS))}")
            await browser.get("/")  # This compiles the templates.
            began = time.process_time()
            for _ in range(_REFRESHES):
                clock.now += timedelta(seconds=5)
                assert "Processes" in (await browser.get(f"/?period={period}")).text
            print((time.process_time() - began) / _REFRESHES)


def _run_in(checkout: Path) -> list[float]:
    from bench.checkouts import find_python  # noqa: PLC0415 - this file also runs on 0.17.0, which lacks it

    variables = os.environ | {"PYTHONPATH": str(checkout)}
    output = subprocess.check_output([find_python(checkout), "-P", __file__], cwd=checkout, env=variables)
    return [float(line) for line in output.split()]


def _compare(earlier: Path) -> None:
    rounds = [(_run_in(earlier), _run_in(_ROOT)) for _ in range(_ROUNDS)]
    for index, period in enumerate(_PERIODS):
        before = median(old[index] for old, _ in rounds)
        after = median(new[index] for _, new in rounds)
        print(f"{period}: {after * 1000:.0f} ms, {after / before:.2f} times the earlier release's")


if __name__ == "__main__":
    if sys.argv[1:]:
        _compare(Path(sys.argv[1]).resolve())
    else:
        with tempfile.TemporaryDirectory() as temporary:
            asyncio.run(_measure(Path(temporary)))
