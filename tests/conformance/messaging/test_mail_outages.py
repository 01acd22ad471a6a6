"""The evidence decides whether failed emails are the fault of the site or of their addresses."""

from datetime import timedelta

import pytest

from handlers.operations.digest import addresses_marked
from notifier.transport import Temporary
from tests.helpers.mail_site import UNKNOWN, MailSite, people

MINUTE, HOUR, DAY = timedelta(minutes=1), timedelta(hours=1), timedelta(days=1)
PHARMACIES = people(7, "pharmacy.example")
CLOSED = people(7, "closed.example")
ALERT = {"bounces_for_site"}


@pytest.fixture
def site(store):
    return MailSite(store)


async def fail(site, way, addresses, reply=UNKNOWN, pause=MINUTE, also_rejected=()):
    """Send each address an email that the server rejects, or that it accepts and bounces. Each has a new relay."""
    for address in addresses:
        site.now += pause
        site.server.replies = dict.fromkeys([*addresses, *also_rejected], reply) if way == "rejection" else {}
        await site.send(address)
        if way == "bounce":
            await site.bounce(reply.split()[1], address)
    site.server.replies = {}


async def wait(site, duration):
    site.now += duration
    await site.send()


@pytest.mark.long
@pytest.mark.parametrize("way", ["rejection", "bounce"])
async def test_no_outage_costs_an_address_or_an_email_even_on_a_busy_day(site, way):
    for _ in range(2):
        await site.record_sent(people(1000))
        site.now += 2 * HOUR
        await fail(site, way, PHARMACIES[:5])
        await site.send(PHARMACIES[0])  # This email is refused, because the outage cannot be recognized yet.
        assert (await site.suppressed(), await site.alerts()) == (set(PHARMACIES[:5]), set())
        await fail(site, way, PHARMACIES[5:6], also_rejected=PHARMACIES)
        assert (await site.suppressed(), await site.alerts() & ALERT) == (set(), ALERT)
        site.server.received.clear()
        await wait(site, DAY)
        assert set(site.server.recipients) == set(PHARMACIES[:6])
        assert await site.alerts() == set()
        site.now += 7 * DAY
    assert (await site.states()).keys() == {"sent"}


async def test_an_outage_is_recognized_across_days_and_statuses(site):
    await fail(site, "rejection", PHARMACIES[:3], pause=HOUR)
    site.now += 2 * DAY
    for address in PHARMACIES[3:]:
        site.server.replies = dict.fromkeys(PHARMACIES, "550 5.1.351 Unknown recipient")
        await site.send(address)
    assert (await site.suppressed(), await site.alerts() & ALERT) == (set(), ALERT)


@pytest.mark.long
@pytest.mark.parametrize("way", ["rejection", "bounce"])
@pytest.mark.parametrize("reply", [UNKNOWN, "554 5.7.1 Relay access denied"])
async def test_four_addresses_are_no_outage_even_at_a_tiny_site(site, way, reply):
    await site.send(*PHARMACIES[:4])
    site.now += HOUR
    await fail(site, way, PHARMACIES[:4], reply)
    assert await site.alerts() == set()


async def test_an_outage_that_is_too_short_to_recognize_ends_with_a_recheck(site):
    await fail(site, "rejection", PHARMACIES[:2])
    await site.send(PHARMACIES[0])
    await wait(site, HOUR)
    assert (await site.suppressed(), await site.states()) == (set(PHARMACIES[:2]), {"refused": 3})
    await wait(site, HOUR)
    assert (await site.suppressed(), await site.states(), await site.alerts()) == (set(), {"sent": 3}, set())


async def test_the_rechecks_of_a_dead_address_end_and_tell_nobody(site):
    site.server.replies[CLOSED[0]] = UNKNOWN
    await site.send(CLOSED[0])
    for _ in range(6):
        await wait(site, 10 * HOUR)
    site.server.replies = {}
    await wait(site, 10 * DAY)
    assert (await site.suppressed(), await site.states(), await site.alerts()) == ({CLOSED[0]}, {"refused": 1}, set())
    assert site.server.rejections == 4


async def test_dead_addresses_at_the_start_of_a_mailing_are_no_outage(site):
    await site.record_sent(people(400))
    site.now += MINUTE
    site.server.replies = dict.fromkeys(CLOSED, UNKNOWN)
    await site.send(*CLOSED, *people(3, "open.example"))
    assert (await site.suppressed(), await site.alerts()) == (set(CLOSED), set())


@pytest.mark.long
@pytest.mark.parametrize(("emails_between", "is_outage"), [(3, True), (5, False)])
async def test_a_large_share_of_one_hour_is_an_outage_on_a_busy_day(site, emails_between, is_outage):
    await site.record_sent(people(1000))
    site.now += 2 * HOUR
    for address in PHARMACIES:
        await site.record_sent(people(emails_between))
        await fail(site, "rejection", [address])
        site.now += MINUTE
    site.server.replies = dict.fromkeys(PHARMACIES, UNKNOWN)
    await wait(site, 20 * MINUTE)  # Emails that are kept do not mean that sending has stalled.
    assert (await site.suppressed(), await site.alerts()) == ((set(), ALERT) if is_outage else (set(PHARMACIES), set()))


@pytest.mark.long
@pytest.mark.parametrize("status", ["5.4.310", "5.1.351", "4.4.7"])
async def test_mondays_reminders_to_closed_practices_bounce_on_saturdays_until_administrators_are_told(site, status):
    tasks = []
    for _ in range(5):
        await site.record_sent([*CLOSED, *people(450)])
        site.now += 5 * DAY
        await site.bounce(status, *CLOSED)
        assert await site.alerts() == set()
        tasks.append(await site.count_tasks(addresses_marked, in_portal=True))
        site.now += 2 * DAY
    assert tasks == [0, 0, 0, 0, 7]


@pytest.mark.long
@pytest.mark.parametrize("way", ["rejection", "bounce"])
async def test_dead_domains_that_accumulate_are_no_outage_even_if_only_they_get_email(site, way):
    for count in (4, 7, 7, 7, 7):
        await site.record_sent(people(3))
        await fail(site, way, CLOSED[:count], "550 5.4.310 DNS domain does not exist")
        assert await site.alerts() == set()
        site.now += 90 * DAY
    assert await site.suppressed() == set(CLOSED[:4])


@pytest.mark.parametrize(("silent_days", "is_outage"), [(119, True), (121, False)])
async def test_addresses_that_were_not_used_for_months_may_die_in_larger_numbers(site, silent_days, is_outage):
    await site.record_sent(CLOSED)
    site.now += silent_days * DAY
    await site.record_sent([*CLOSED, *people(93)])
    await site.bounce("5.4.310", *CLOSED)
    assert await site.alerts() == (ALERT if is_outage else set())


@pytest.mark.parametrize(("pause", "receives_email"), [(DAY, True), (HOUR, False)], ids=["now and then", "for hours"])
async def test_an_address_that_fails_only_for_a_while_is_not_suppressed(site, pause, receives_email):
    for _ in range(6):
        await site.record_sent(PHARMACIES if receives_email else people(7))
        await fail(site, "bounce", PHARMACIES[:1], "554 4.4.7 Expired", pause=HOUR)
        site.now += pause
    assert (await site.suppressed(), await site.alerts()) == (set(), set())


async def test_a_dead_address_that_is_caught_in_an_outage_does_not_prolong_the_alert(site):
    await fail(site, "rejection", [*PHARMACIES, CLOSED[0]])
    site.server.replies = {CLOSED[0]: UNKNOWN}
    for _ in range(2):
        await wait(site, 25 * HOUR)
        assert await site.alerts() == set()
    assert (await site.suppressed(), await site.states()) == ({CLOSED[0]}, {"sent": 7, "refused": 1})


async def test_an_email_that_the_server_defers_until_its_deadline_needs_no_operator_if_others_are_sent(site):
    async def defer(mail, before_final):
        return Temporary(450, "4.1.2 Recipient address rejected: Domain not found")

    site.server.send = defer
    await site.send(CLOSED[0])
    while "due" in await site.states():
        await site.record_sent(people(1))
        await wait(site, timedelta(minutes=239))
    assert ((await site.states())["refused"], await site.alerts()) == (1, set())


@pytest.mark.long
@pytest.mark.parametrize(
    ("status", "others_are_sent", "alerts"),
    [
        ("4.1.2", True, set()),
        ("4.1.2", False, {"mail_stands_still"}),
        ("4.2.2", True, set()),
        ("4.2.2", False, {"mail_stands_still"}),
        ("4.3.0", True, {"mail_stands_still"}),
    ],
)
async def test_dead_domains_that_are_deferred_raise_no_alert_at_a_quiet_hour(site, status, others_are_sent, alerts):
    async def defer(mail, before_final):
        return Temporary(450, f"{status} Try again later")

    site.server.send = defer
    for address in CLOSED:
        await site.send(address)
    site.now += MINUTE
    if others_are_sent:
        await site.record_sent(people(1))
    site.now += 8 * HOUR
    for _ in CLOSED:
        await site.send()
    assert await site.alerts() == alerts
