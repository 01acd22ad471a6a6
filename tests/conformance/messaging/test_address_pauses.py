"""A suppression is a pause: an address that works again is restored, and a dead one gets few emails."""

from datetime import timedelta

import pytest

from handlers.operations.digest import addresses_marked
from store.contract import format_db_timestamp
from store.messaging import bounces
from tests.helpers.databases import change
from tests.helpers.mail_site import UNKNOWN, MailSite, people

MINUTE, HOUR, DAY = timedelta(minutes=1), timedelta(hours=1), timedelta(days=1)
KIM = "kim@ward.example"
GONE = {KIM: "5.1.1"}


@pytest.fixture
def site(store):
    return MailSite(store)


async def is_sent(site, statuses):
    await site.deliver([KIM], statuses)
    return KIM in site.server.recipients


async def count_tasks(site):
    return await site.count_tasks(addresses_marked, in_portal=True)


async def test_emails_flow_after_a_day_and_six_days_without_a_bounce_restore_the_address(site):
    await site.deliver([KIM], GONE)
    site.now += DAY - MINUTE
    assert not await is_sent(site, {})
    assert await is_sent(site, {})
    site.now += 6 * DAY - HOUR
    assert await is_sent(site, {})
    assert (await site.suppressed(), await count_tasks(site)) == ({KIM}, 1)
    site.now += HOUR
    await site.send()
    assert (await site.suppressed(), await count_tasks(site)) == (set(), 0)
    assert await site.states() == {"sent": 3, "refused": 1}


async def test_an_address_that_gets_no_email_after_its_pause_stays_on_the_list(site):
    await site.deliver([KIM], GONE)
    site.now += 100 * DAY
    await site.send()
    assert await site.suppressed() == {KIM}


@pytest.mark.long
async def test_the_pause_of_a_dead_address_doubles_up_to_30_days_and_administrators_are_told_once(site):
    sent_on, emailed_tasks = [], 0
    for day in range(100):
        if await is_sent(site, GONE):
            sent_on.append(day)
        site.now += DAY
        emailed_tasks += await site.count_tasks(addresses_marked)
    assert sent_on == [0, 1, 3, 7, 15, 31, 61, 91]
    assert (await count_tasks(site), emailed_tasks, await site.alerts()) == (1, 1, set())


async def test_an_email_that_is_rejected_after_a_pause_gets_no_recheck(site):
    await site.deliver([KIM], GONE)
    site.server.replies[KIM] = UNKNOWN
    site.now += 10 * DAY
    await site.send(KIM)
    for _ in range(3):
        site.now += 2 * DAY
        await site.send(KIM)
    assert site.server.rejections == 1


async def test_a_late_bounce_does_not_shorten_the_pause(site):
    await site.deliver([KIM], GONE)
    site.now += 10 * DAY
    await site.deliver([KIM], GONE)
    site.now -= 9 * DAY
    await site.bounce("5.1.1", KIM)
    site.now += 18 * DAY
    assert not await is_sent(site, {})


@pytest.mark.parametrize(("emailed_after", "suppressed"), [(MINUTE, set()), (-MINUTE, {KIM})])
async def test_only_an_email_after_the_last_failure_proves_that_an_address_works(site, emailed_after, suppressed):
    await site.bounce("5.1.1", KIM)
    site.now += HOUR
    await site.bounce("5.1.1", KIM)
    emailed_at = site.now + emailed_after
    await site.store.write(lambda tx: bounces.restore_if_reached(tx, KIM.upper(), emailed_at=emailed_at, now=site.now))
    assert await site.suppressed() == suppressed


async def test_addresses_of_earlier_releases_are_tried_one_by_one_and_are_no_outage(site):
    dead = people(48, "closed.example")
    for days, address in enumerate([KIM, *dead], start=100):
        await change(
            site.store,
            "INSERT INTO bounced_addresses (address_key, address, state, status, bounced_at) "
            f"VALUES ('{address}', '{address}', 'bounced', '5.1.1', '{format_db_timestamp(site.now - days * DAY)}')",
        )
    tried_counts = []
    for _ in range(3):
        await site.deliver([KIM, *dead], dict.fromkeys(dead, "5.1.1"))
        tried_counts.append(len(set(site.server.recipients) - {KIM}))
        assert KIM in site.server.recipients
        assert await site.alerts() == set()
        site.now += DAY
    site.now += 4 * DAY
    await site.send()
    assert (tried_counts, await site.suppressed()) == ([0, 24, 24], set(dead))
