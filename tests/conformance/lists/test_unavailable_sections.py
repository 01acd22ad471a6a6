"""A failing section hides no other, alerts the operator, and loses no news (rule 11)."""

import json
from datetime import timedelta

import asyncpg
import pytest

from handlers.operations.status_snapshot import take_snapshot
from handlers.sweeps import sweeps
from messages.conduct import ConductReported
from messages.errors import StoreAway, StoreTooSlow
from tests.helpers.databases import change, rows
from tests.helpers.records import NOW, PROGRAMME, bring, know_drugs, record
from tests.portal.in_process import portal_in
from tests.portal.people import ADMIN
from workers.scheduler.scheduler import Scheduler

pytestmark = [pytest.mark.long, pytest.mark.concurrent]

TITLE = "Prescriptions with unrecognized drug codes"
QUERY = "store.dispensing.drugs.count_submitted"


async def read_alerts(store, now):
    snapshot = await store.read(lambda tx: take_snapshot(tx, PROGRAMME.policy, now))
    return [alert.detail for alert in snapshot.alerts if alert.name == "section_unavailable"]


async def send_email(store, now):
    """Return the variables of the day's email, or None if there is none."""
    await change(store, "DELETE FROM outbox")
    await Scheduler(store, PROGRAMME, lambda: now, "one").run_sweep(sweeps()["administrators_digest"], now.date())
    emails = await rows(store, "SELECT facts FROM outbox WHERE name = 'administrators.digest'")
    return json.loads(emails[0][0]) if emails else None


def failing_with(error):
    async def fail(*_, **__):
        raise error("ROBIN")

    return fail


@pytest.mark.parametrize(
    ("error", "counts"),
    [(StoreTooSlow, [None, None, 3, 1]), (KeyError, [1, 1, 1, None, 2, None, 4, 1])],
    ids=["from the first email", "on Friday and Sunday"],
)
async def test_the_next_business_days_email_has_the_missed_news_once(store, monkeypatch, error, counts):
    """One unknown drug arrives each day. The counts are those of the emails from Tuesday on, or None if the section fails."""
    for day in range(len(counts)):
        await bring(store, record(str(day)), now=NOW + timedelta(days=day))
    for day, count in enumerate(counts, start=1):
        now = NOW + timedelta(days=day)
        with monkeypatch.context() as patch:
            if count is None:
                patch.setattr(QUERY, failing_with(error))
            email = await send_email(store, now)
        expected = f"{TITLE} ({count})" if count else f"Unavailable: {TITLE}"
        assert expected in [section["title"] for section in email["sections"]]
        alerts = await read_alerts(store, now + timedelta(hours=19))
        assert email["urgent_count"] == len(alerts) == (0 if count else 1)
        assert all(error.__name__ in alert and "ROBIN" not in alert for alert in alerts)


async def test_an_outage_postpones_the_whole_email(store, monkeypatch):
    monkeypatch.setattr(QUERY, failing_with(StoreAway))
    with pytest.raises(StoreAway):
        await send_email(store, NOW)


async def test_the_dashboard_shows_the_other_sections_after_failed_statements(store_url, tmp_path, monkeypatch):
    async def fail(tx, *_, **__):
        await tx.execute("SELECT pg_sleep(50)")  # This times out on PostgreSQL, and is an error on SQLite.

    async with portal_in(tmp_path, store_url) as portal:
        await know_drugs(portal.store)
        admin = await portal.browser(await portal.person(ADMIN))
        with monkeypatch.context() as patch:
            patch.setattr("handlers.lists.today._ONE_SECTION_STATEMENT_SECONDS", 1)
            patch.setattr(QUERY, fail)
            await admin.open("/admin/today")
            assert f"Unavailable: {TITLE}" in admin.text
            assert "no tasks" not in admin.text
            assert "could not be loaded" in (await admin.follow("Try again")).text

            patch.setattr("store.patients.proposals.count_pending", fail)
            await portal.does(ConductReported, case_id="1", what="suspected_misuse", text="Snoops.")
            await admin.open("/admin/today")
            assert "Open complaints (1)" in admin.text
            assert admin.text.count("could not be loaded") == 2
        (alert,) = await read_alerts(portal.store, portal.clock())
        assert TITLE in alert
        assert "Unavailable" not in (await admin.open("/admin/today")).text
        assert await read_alerts(portal.store, portal.clock()) == []


async def test_only_the_first_section_waits_long_for_locked_tables(fresh_postgres_url, tmp_path):
    async with portal_in(tmp_path, fresh_postgres_url) as portal:
        await bring(portal.store, record("1"), now=portal.clock() - timedelta(days=1))
        admin = await portal.browser(await portal.person(ADMIN))
        maintenance = await asyncpg.connect(fresh_postgres_url)
        try:
            await maintenance.execute("BEGIN; LOCK TABLE tickets, conduct_cases, patient_alerts")
            await admin.open("/admin/today")
        finally:
            await maintenance.close()
        assert admin.text.count("could not be loaded") == 4
        assert f"{TITLE} (1)" in admin.text
        (alert,) = await read_alerts(portal.store, portal.clock())
        assert (alert.count("QueryCanceledError"), alert.count("LockNotAvailableError")) == (1, 3)
