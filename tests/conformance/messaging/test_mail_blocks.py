"""A closed practice is a task for administrators, and a provider's block is an operator alert until it ends."""

from datetime import timedelta

import pytest

from handlers.operations.digest import addresses_marked
from tests.helpers.mail_site import MailSite, people

HOUR, DAY = timedelta(hours=1), timedelta(days=1)
ALERT = {"bounces_for_site"}
BLOCKED = people(5, "provider.example")
BLOCK = dict.fromkeys(BLOCKED, "5.7.1")
EVERYBODY = [*BLOCKED, *people(45)]


@pytest.fixture
def site(store):
    return MailSite(store)


@pytest.mark.long
@pytest.mark.parametrize("way", ["bounce", "rejection"])
@pytest.mark.parametrize(("size", "reply"), [(1, "554 5.7.1 Relay access denied"), (4, "550 relay not permitted")])
async def test_a_closed_practice_is_a_task_and_never_an_alert(site, way, size, reply):
    practice = people(size, "closed.example")
    site.server.replies = dict.fromkeys(practice, reply) if way == "rejection" else {}
    for _ in range(8):
        await site.deliver([*practice, *people(2)], dict.fromkeys(practice, "5.7.1"))
        assert await site.alerts() == set()
        site.now += 2 * DAY
        await site.send()
        assert await site.alerts() == set()
        site.now += 5 * DAY
    assert await site.suppressed() == set(practice)
    assert await site.count_tasks(addresses_marked, in_portal=True) == size


async def test_practices_that_closed_at_different_times_are_no_block(site):
    for count in range(1, 8):
        closed = people(count, "closed.example")
        await site.deliver([*closed, *people(2)], dict.fromkeys(closed, "5.7.1"))
        assert await site.alerts() == set()
        site.now += 3 * DAY


@pytest.mark.long
@pytest.mark.parametrize("days_between_emails", [1, 7])
async def test_a_provider_blocks_a_tenth_of_the_recipients_for_30_days(site, days_between_emails):
    reached, alert_days = set(), []
    for day in range(70):
        is_mailing_day = day % days_between_emails == 0
        if is_mailing_day:
            await site.record_sent(EVERYBODY[5:])
        received = await site.deliver(BLOCKED if is_mailing_day else [], BLOCK if day < 30 else {})
        if await site.alerts() >= ALERT:
            alert_days.append(day)
        if received and not reached:
            first_delivery_day = day
        reached |= received
        if day == 30 + 31:
            assert reached == set(BLOCKED)
        site.now += DAY
    assert alert_days == list(range(first_delivery_day + 1))
    assert await site.suppressed() == set()


async def test_a_block_that_has_ended_is_not_revived_by_one_failure(site):
    await site.deliver(EVERYBODY, BLOCK)
    site.now += 3 * HOUR
    assert await site.deliver([], {}) == set(BLOCKED)
    site.now += 2 * DAY
    await site.deliver(BLOCKED[:1], BLOCK)
    assert await site.alerts() == set()


async def test_a_block_outlasts_an_email_whose_bounce_takes_days(site):
    for _ in range(2):
        await site.record_sent(EVERYBODY)
        site.now += 5 * DAY
        await site.bounce("4.7.0", *BLOCKED)
        site.now += 2 * DAY
    await site.record_sent(EVERYBODY)
    site.now += 5 * DAY
    assert await site.alerts() == ALERT
    site.now += DAY
    assert await site.alerts() == set()


async def test_a_block_ends_when_its_last_address_is_changed(site):
    await site.deliver(EVERYBODY, BLOCK)
    site.now += 20 * DAY
    for address in BLOCKED:
        assert await site.alerts() & ALERT
        site.server.replies[address] = "554 5.7.1 Blocked"
        await site.send(address, notice="account.email_changed", facts={"name": "Robin", "changed_on": "2026-12-14"})
    assert not await site.alerts() & ALERT


@pytest.mark.parametrize(("days", "alerts"), [(59, ALERT), (60, set())])
async def test_a_block_ends_when_we_have_long_stopped_writing_to_addresses_without_accounts(site, days, alerts):
    await site.record_sent(EVERYBODY)
    await site.bounce("5.7.1", *BLOCKED)
    site.now += days * DAY
    assert await site.alerts() & ALERT == alerts
