"""After an upgrade from 0.5.0, reminders about the past are neither sent nor left for an operator."""

import json
import sqlite3
from contextlib import closing
from datetime import date

import asyncpg
import pytest

from store.contract import is_postgres
from tests.helpers.reminders import DAY, Practice
from tests.releases.stores.copies import restore, settings_of
from tests.unit.handlers.bench import HandlerBench
from workers import factory

STOPPED_ON = date(2026, 6, 15)  # a Monday
REVIEW_FACTS = {"name": "Sam", "due_count": 9, "overdue_count": 0}
PASSWORD_FACTS = {"name": "Sam", "expires_on": "2026-06-16", "days_left": 1}


def insert_reminder(notice, facts, day, state, reply):
    """Return the statement that stores a reminder as 0.5.0 did."""
    created_at = f"{day}T10:00:00.000000Z"
    return f"""
        INSERT INTO outbox (channel, name, destination, key, facts, state, attempts, created_at, due_at, reply)
        VALUES ('mail', '{notice}', 'doctor@example.org', '{notice}:doctor:{day}', '{json.dumps(facts)}', '{state}', 0,
            '{created_at}', '{created_at}', '{reply}');"""


async def run_script(url, script):
    if is_postgres(url):
        connection = await asyncpg.connect(url)
        try:
            await connection.execute(script)
        finally:
            await connection.close()
    else:
        with closing(sqlite3.connect(url)) as connection:
            connection.executescript(script)


@pytest.mark.long
@pytest.mark.parametrize("days_down", [0, 1, 17])
async def test_an_upgrade_during_a_mail_outage_sends_one_current_reminder(empty_store_url, tmp_path, days_down):
    await restore("format6", empty_store_url)
    script = "UPDATE outbox SET state = 'discarded' WHERE state <> 'sent';"
    script += "UPDATE treatments SET due_on = '2026-06-10' WHERE reviewed_on IS NULL;"
    for notice, facts in (("review.due_digest", REVIEW_FACTS), ("account.password_expiring", PASSWORD_FACTS)):
        script += insert_reminder(notice, facts, "2026-06-12", "refused", "not sent: it is too late for this e-mail")
        script += insert_reminder(notice, facts, "2026-06-13", "refused", "gave up after 0 attempts: no connection")
        script += insert_reminder(notice, facts, "2026-06-14", "due", "no connection")
        script += insert_reminder(notice, facts, "2026-06-15", "due", "no connection")
    await run_script(empty_store_url, script)
    settings = settings_of(empty_store_url, tmp_path)
    async with factory.open_store(settings) as store:
        await store.migrate()
        practice = Practice(HandlerBench(store, factory.build_programme(settings)))
        first_on = STOPPED_ON + days_down * DAY
        sent = await practice.run_days(first_on, first_on + 3 * DAY, "review_due", "password_expiry")
        assert sent == {first_on: ["3 PMP reviews overdue, the oldest since June 10"]}
        assert not await practice.has_mail_held_alert()
