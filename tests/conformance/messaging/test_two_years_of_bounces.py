"""Two years of weekly emails, in which 3% of the addresses die each year, others fail for a while, and no account is closed."""

import random
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from itertools import cycle

import pytest

from store.contract import format_db_timestamp
from tests.helpers.databases import change
from tests.helpers.mail_site import MailSite, people

RECIPIENTS = 3000
WEEKS = 104
WEEK = timedelta(days=7)
STATUSES = ("5.1.1", "5.4.310", "5.1.1", "5.7.1")


@dataclass
class Results:
    bounce_shares: list[float] = field(default_factory=list)
    """For each week, the share of its emails that went to dead addresses."""
    withheld_days: list[int] = field(default_factory=list)
    """For each email that was withheld from a working address, the days since its last failure."""
    alert_weeks: int = 0


async def record_deliveries(site, first, last):
    """Store an email to each of these recipients as sent, with one statement."""
    now = format_db_timestamp(site.now)
    await change(
        site.store,
        "INSERT INTO outbox (channel, name, destination, facts, state, attempts, created_at, due_at, settled_at) "
        f"WITH RECURSIVE numbers (n) AS (SELECT {first} UNION ALL SELECT n + 1 FROM numbers WHERE n < {last}) "
        f"SELECT 'mail', 'ticket.opened', 'p' || n || '@example.org', '{{}}', 'sent', 1, '{now}', '{now}', '{now}' FROM numbers",
    )


async def play(site, recipients):
    chance, results = random.Random(1), Results()
    mortal = people(recipients * 6 // 100)
    statuses = dict(zip(mortal, cycle(STATUSES), strict=False))
    outages = {address: (chance.randrange(1, 80), chance.randrange(1, 16)) for address in people(12, "ward.example")}
    failed_at: dict[str, datetime] = {}
    for week in range(WEEKS):
        dead = mortal[: len(mortal) * week // (WEEKS - 1)]
        down = [address for address, (first, length) in outages.items() if first <= week < first + length]
        await record_deliveries(site, len(dead), recipients - 1)
        failing = {address: statuses[address] for address in dead} | dict.fromkeys(down, "5.1.1")
        await site.deliver([*dead, *outages], failing)
        sent = set(site.server.recipients)
        failed_at |= dict.fromkeys(sent.intersection(down), site.now)
        results.withheld_days += [(site.now - failed_at[one]).days for one in outages.keys() - sent - set(down)]
        results.bounce_shares.append(len(sent.intersection(dead)) / (recipients - len(dead) + len(sent)))
        results.alert_weeks += bool(await site.alerts())
        site.now += WEEK
    return results


@pytest.mark.release
@pytest.mark.long
async def test_dead_addresses_get_few_emails_and_working_ones_miss_at_most_a_month(store):
    site = MailSite(store)
    results = await play(site, RECIPIENTS)
    assert max(results.bounce_shares[52:]) < 0.02
    assert max(results.withheld_days) <= 30
    assert results.alert_weeks == 0
    assert not await site.suppressed() & set(people(12, "ward.example"))
