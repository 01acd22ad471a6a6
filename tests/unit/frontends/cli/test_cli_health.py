"""Monitoring systems hear what needs a person: Nagios from `pmp health`, and Prometheus from /metrics."""

import asyncio
import shutil
import subprocess
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.helpers.console import ROOT, real_time
from tests.helpers.databases import sqlite_store
from tests.helpers.running import runs_well
from tests.helpers.site_at_night import at_night
from tests.helpers.tools import unpacked
from tests.helpers.web import Browser
from tests.unit.frontends.cli.filled_store import Pmp, change, fill, in_store
from workers.monitoring.health import health_app
from workers.monitoring.snapshot import SnapshotCache
from workers.settings import load_settings

RULES_TEST = ROOT / "deploy/prometheus/rules_test.yml"
NEED = 'pmp_need{need="mail_stands_still",urgency="now"}'


def test_the_exit_code_tells_how_urgent_it_is(site: Path, pmp: Pmp) -> None:
    """3 without a database, 0 if all is well, 1 for something today, 2 for something now."""
    assert pmp("health")[:2] == (
        3,
        "UNKNOWN: The database does not exist. Check PMP_STORE, restore a backup, or create it with `pmp migrate`.\n",
    )
    in_store(site, lambda tx: runs_well(tx, datetime.now(UTC)))
    assert pmp("health")[:2] == (0, "OK: No active alerts\n")
    in_store(site, fill)
    change(site, "DELETE FROM deferred")
    change(site, "UPDATE outbox SET state = 'sent'")
    code, out, _ = pmp("health")
    assert (code, out.startswith("WARNING: 1 message failed (oldest:")) == (1, True)
    change(site, "DELETE FROM processes")
    code, out, _ = pmp("health")
    assert (code, out.startswith("CRITICAL: No worker is running")) == (2, True)


async def metrics(site: Path) -> str:
    """What Prometheus reads from this store."""
    async with sqlite_store(site) as store:
        snapshots = SnapshotCache(store, load_settings().programme, real_time)
        return (await Browser(health_app(store, dict, snapshots)).get("/metrics")).text


def test_a_mail_server_that_is_down_raises_both_alarms(site: Path, pmp: Pmp) -> None:
    """It refuses everything for 14 minutes. The alarm rules are tested with the same metric that the web role reports."""
    in_store(site, lambda tx: at_night(tx, real_time(), failures=0))
    code, out, _ = pmp("health")
    assert (code, out.startswith("CRITICAL: Emails are not being sent: 312 pending")) == (2, True)
    assert f"{NEED} 1.0" in asyncio.run(metrics(site))
    assert NEED in RULES_TEST.read_text()


@pytest.mark.tool
def test_prometheus_raises_the_alarms_of_our_rules():
    promtool = shutil.which("promtool") or unpacked("promtool") / "usr/bin/promtool"
    tested = subprocess.run([promtool, "test", "rules", RULES_TEST], capture_output=True, text=True, check=False)
    assert tested.returncode == 0, tested.stdout + tested.stderr
