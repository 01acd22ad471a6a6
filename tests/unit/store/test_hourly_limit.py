"""Test the hourly limit for emails to one person with many random emails."""

import random
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from store.contract import Transaction
from store.messaging import outbox
from store.messaging.outbox import LeasedMessage, OutgoingMessage, SendingOutcome
from store.messaging.recipients import RecipientRules, lease_mails
from tests.helpers.databases import sqlite_with_tables

NOW = datetime(2026, 6, 15, 15, 0, tzinfo=UTC)
LIMIT = 4
RULES = RecipientRules(LIMIT)
PEOPLE = ["bo@example.org", "ana@example.org", "robin@example.org"]


@pytest.mark.long
@pytest.mark.parametrize("seed", range(3))
async def test_many_emails_are_delayed_and_none_is_lost(tmp_path: Path, seed: int) -> None:
    """Three people get many emails in six hours. A relay runs every five minutes."""
    chance, sent = random.Random(seed), []
    store = await sqlite_with_tables(tmp_path / "pmp.db")
    try:
        staged = 0
        for step in range(12 * 40):
            now = NOW + timedelta(minutes=5 * step)
            burst = chance.choice([0, 0, 0, 1, 7]) if step < 12 * 6 else 0
            mails = [
                OutgoingMessage("mail", "n", chance.choices(PEOPLE, [6, 1, 1])[0], {"n": staged + n})
                for n in range(burst)
            ]
            staged += burst
            leased = await store.write(
                lambda tx, now=now, mails=mails: _turn(tx, mails, now)  # type: ignore[misc]
            )
            sent += [(one.destination, now, int(str(one.facts["n"]))) for one in leased]
    finally:
        await store.close()
    assert sorted(number for _, _, number in sent) == list(range(staged))
    for person in PEOPLE:
        times = [at for whom, at, _ in sent if whom == person]
        assert all(later - earlier >= timedelta(hours=1) for earlier, later in zip(times, times[LIMIT:], strict=False))
    for person in PEOPLE[1:]:
        numbers = [number for whom, _, number in sent if whom == person]
        assert numbers == sorted(numbers)


async def _turn(tx: Transaction, mails: list[OutgoingMessage], now: datetime) -> list[LeasedMessage]:
    await outbox.stage_all(tx, mails, now)
    until = now + timedelta(minutes=2)
    leased = await lease_mails(tx, RULES, now=now, leased_until=until, leased_by="one", limit=3)
    more = leased
    while more:
        more = await lease_mails(tx, RULES, now=now, leased_until=until, leased_by="two", limit=3)
        leased += more
    for by in ("one", "two"):
        await outbox.settle_all(tx, [SendingOutcome(one.no, "sent", 1, now, "250") for one in leased], by, now)
    return leased
