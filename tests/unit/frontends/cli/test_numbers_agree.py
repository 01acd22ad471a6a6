"""`pmp status`, the console and the metrics give the same numbers."""

import re
from datetime import UTC, datetime

import pytest

from frontends.cli.operators.status import status
from store.operations import flow
from store.operations.flow import Process
from tests.helpers.console import every_page, site_of
from tests.helpers.databases import sqlite_store
from tests.helpers.site_at_night import at_night
from tests.helpers.web import Browser
from workers.monitoring.health import health_app
from workers.settings import load_settings


@pytest.mark.long
async def test_past_attempts_are_not_shown_as_messages_that_wait_or_need_an_operator(tmp_path, monkeypatch, capsys):
    now = datetime.now(UTC)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PMP_STORE", str(tmp_path / "pmp.db"))
    past_attempts = {("ticket.opened", "waiting"): 40_000, ("ticket.opened", "dead"): 50_000}
    async with sqlite_store(tmp_path / "pmp.db") as store:
        await store.write(lambda tx: at_night(tx, now, failures=5))
        await store.write(lambda tx: flow.write_heartbeat(tx, Process("app:1", (), "1", now, now, {}), past_attempts))
        site = site_of(store, load_settings())
        overview = (await every_page(site, (), ()))["/"]
        metrics = (await Browser(health_app(store, dict, site.snapshots)).get("/metrics")).text
    await status()
    printed = " ".join(capsys.readouterr().out.split())

    figures = dict(re.findall(r"<dt>(.*?)</dt><dd>([\d,]+)", overview))
    stages = dict(re.findall(r">([\w ]+)</a>\s*<span.*</span>\s*<strong>([\d,]+)", overview))
    dead_letters, waiting = stages["Dead letters"], stages["Retries"]
    assert 5 < int(dead_letters) < 100
    assert 0 < int(waiting) < 1000
    assert f'Dead letters <span class="n">{dead_letters}<' in overview
    assert 'Outbox <span class="n">315<' in overview  # 312 emails are stalled, 1 is on hold, and 2 were rejected.
    assert f'pmp_open{{what="failed"}} {dead_letters}.0' in metrics
    assert f'pmp_open{{what="waiting"}} {waiting}.0' in metrics
    assert f"Now: {dead_letters} open dead letters, {waiting} messages waiting" in printed
    failures = figures["Failures, including failed replays"]
    assert f"{figures['Processed']} processed, {figures['Rejected']} rejected, {failures} failures" in printed
    assert "40,000" not in printed

    answer = "pmp.files is paused: 46 messages waiting for up to 19 min"
    assert (f"<h1>{answer}</h1>" in overview, printed.startswith(answer), stages["Queues"]) == (True, True, "46")
    assert "Paused: pmp.files, by ana, 20 min ago. Reason: The disk is nearly full." in printed
    assert 'pmp_queue_messages{queue="pmp.files"} 46.0' in metrics
    assert 'pmp_queue_wait_seconds{queue="pmp.files"} 1140.0' in metrics
