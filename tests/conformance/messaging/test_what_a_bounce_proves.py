"""A bounce pauses only the mailbox that failed, and only emails that nobody awaits. Silence about bounces is an alert."""

from datetime import timedelta

import pytest

from handlers.digest import DigestContext
from handlers.operations import status_snapshot
from handlers.operations.digest import addresses_marked, bouncing_contacts
from handlers.program.policy import Policy
from messages.approval import ApprovalFollowedUp
from messages.dispenser import DispenserClosed
from messages.mail import MailAddressRestored, MailBounced
from notifier.delivery_reports import parse_delivery_report
from notifier.transport import Temporary
from tests.helpers.databases import change
from tests.helpers.mail_server import MailServer
from tests.helpers.mail_site import UNKNOWN, MailSite, people
from tests.helpers.people import example_renderer, open_account
from tests.helpers.pharmacy_files import register
from tests.unit.handlers.bench import HandlerBench, example_programme

MINUTE, DAY = timedelta(minutes=1), timedelta(days=1)
GROUP = "pharmacy@example.org"
UNREAD = {"bounces_unread"}
REPORT = """\
Message-ID: <report@example.org>
Content-Type: multipart/report; report-type=delivery-status; boundary="b"

--b
Content-Type: message/delivery-status

Reporting-MTA: dns; example.org

Final-Recipient: rfc822; {final}
Original-Recipient: rfc822;{original}
Action: failed
Status: 5.1.1

--b--
"""


@pytest.fixture
def site(store):
    site = MailSite(store)
    site.bench = HandlerBench(store, example_programme())
    return site


def bench_of(site):
    site.bench.now = site.now
    return site.bench


async def read_bounce(site, original, final):
    (failure,) = parse_delivery_report(REPORT.format(original=original, final=final).encode())
    await bench_of(site).send(failure.bounced)


async def list_tasks(site):
    context = {"programme": example_programme(), "now": site.now, "includes_today": True}
    users = await site.store.read(lambda tx: addresses_marked(DigestContext(tx=tx, **context)))
    pharmacies = await site.store.read(lambda tx: bouncing_contacts(DigestContext(tx=tx, **context)))
    return users.entries + pharmacies.entries


@pytest.mark.parametrize(
    ("final", "suppressed"), [("left@example.org", set()), (GROUP.upper(), {GROUP}), ("/var/mail/group", {GROUP})]
)
async def test_only_a_failure_of_the_address_itself_suppresses_it(site, final, suppressed):
    await read_bounce(site, GROUP, final)
    assert await site.suppressed() == suppressed


@pytest.mark.long
async def test_a_group_with_a_dead_member_gets_every_email_and_is_one_task_that_stays_done(site):
    await register(bench_of(site))
    emailed_tasks = []
    for day in range(120):
        await site.send(GROUP)
        await read_bounce(site, GROUP, "left@example.org")
        site.now += DAY
        emailed_tasks.append(await site.count_tasks(bouncing_contacts))
        if day == 3:
            (task,) = await list_tasks(site)
            done = ({"key": task.task, "newest": task.newest},)
            await bench_of(site).send(
                ApprovalFollowedUp(section="pharmacies-whose-emails-bounce", tasks=done, administrator="a@example.org")
            )
    assert (site.server.recipients.count(GROUP), await list_tasks(site)) == (120, ())
    assert emailed_tasks == [1] * 4 + [0] * 116
    assert (task.name, task.reference) == ("EXAMPLE PHARMACY", "AB1234563")
    assert await site.alerts() == set()
    site.now += 150 * DAY
    await read_bounce(site, GROUP, "another@example.org")
    assert len(await list_tasks(site)) == 1


async def test_the_task_about_a_forwarding_address_names_its_account_and_ends_with_the_bounces(site):
    await open_account(site.store, "ADA")
    await read_bounce(site, "ada@example.org", "closed@example.org")
    assert [task.reference for task in await list_tasks(site)] == ["ADA"]
    site.now += 31 * DAY
    assert await list_tasks(site) == ()


@pytest.mark.parametrize("final", ["ada@example.org", "left@example.org"])
@pytest.mark.parametrize("is_contact", [False, True])
async def test_the_task_about_a_closed_account_ends_unless_it_is_a_pharmacys_contact(site, final, is_contact):
    await open_account(site.store, "ADA")
    await register(bench_of(site), contact_email="ada@example.org" if is_contact else GROUP)
    await read_bounce(site, "ada@example.org", final)
    await change(site.store, "UPDATE accounts SET state = 'deactivated'")
    assert [task.reference for task in await list_tasks(site)] == ["AB1234563"] * is_contact


@pytest.mark.parametrize("final", [GROUP, "left@example.org"])
@pytest.mark.parametrize("has_closed", [False, True])
async def test_the_task_about_a_contact_ends_when_it_is_replaced_or_its_pharmacy_closes(site, final, has_closed):
    await register(bench_of(site))
    await read_bounce(site, GROUP, final)
    await read_bounce(site, "applicant@example.org", "applicant@example.org")
    other, task = await list_tasks(site)
    assert (task.name, task.reference, GROUP in task.text) == ("EXAMPLE PHARMACY", "AB1234563", True)
    site.now += DAY
    if has_closed:
        await bench_of(site).send(DispenserClosed(dispenser="AB1234563", closed_on=site.now.date()))
    else:
        await register(bench_of(site), contact_email="new@example.org")
    site.now += DAY
    assert await list_tasks(site) == (other,)


async def test_a_contact_of_two_pharmacies_is_one_task_that_names_both(site):
    await register(bench_of(site))
    await register(bench_of(site), dea="FE1234563", npi=None, ncpdp=None, name="OLD TOWN DRUGS")
    await bench_of(site).send(MailBounced(address=GROUP, permanence="permanent"))
    (task,) = await list_tasks(site)
    assert (task.reference, "OLD TOWN DRUGS (FE1234563)" in task.text) == ("AB1234563", True)


async def test_a_suppressed_address_is_not_also_listed_as_still_getting_emails(site):
    await open_account(site.store, "ADA")
    for final in ("closed@example.org", "ada@example.org"):
        await read_bounce(site, "ada@example.org", final)
    assert [task.task for task in await list_tasks(site)] == ["ADA"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("notice", "sent"),
    [("administrators.test_message", 30), ("administrators.digest", 30), ("account.locked", 31), ("ticket.opened", 0)],
)
async def test_awaited_emails_pass_a_pause_and_only_urgent_ones_pass_the_hourly_limit(site, notice, sent):
    await site.bounce("5.1.1", GROUP)
    await site.send(*[GROUP] * 31, notice=notice, facts=example_renderer().template(notice).sample)
    assert len(site.server.recipients) == sent


async def test_five_minutes_of_greylisting_delay_seven_emails_by_less_than_half_an_hour(site):
    site.server = MailServer(failure=Temporary(450, "4.2.0 Greylisted"))
    for _ in range(7):
        await site.send(GROUP)
        site.now += 40 * MINUTE / 60
    site.server.failure = None
    site.now += 15 * MINUTE
    await site.send()
    assert len(site.server.recipients) == 7


@pytest.mark.long
async def test_a_delivery_to_another_provider_does_not_end_the_alert_about_a_block(site):
    blocked, stray = people(15, "provider.example"), "stray@other.example"
    block = dict.fromkeys(blocked, "5.7.1")
    await site.deliver([*blocked, stray, *people(33)], block | {stray: "5.7.1"})
    for _ in range(12):
        site.now += DAY
        await site.record_sent(people(33))
        await site.deliver([*blocked, stray], block)
        assert "bounces_for_site" in await site.alerts()
    site.now += 30 * DAY
    await site.deliver(blocked, {})
    site.now += 2 * DAY
    await site.send()
    assert await site.alerts() == set()


async def send_for_days(site, days, *, daily):
    for _ in range(days):
        await site.record_sent(people(daily))
        site.now += DAY


async def find_unread_alert(site, limit=300):
    policy = Policy(emails_without_bounce_max=limit)
    return {
        alert.name for alert in await site.store.read(lambda tx: status_snapshot.find_slow_alerts(tx, policy, site.now))
    }


@pytest.mark.long
@pytest.mark.parametrize("final", [GROUP, "left@example.org"])
async def test_weeks_of_emails_without_a_bounce_are_an_alert_until_one_is_read(site, final):
    await send_for_days(site, 13, daily=30)
    assert await find_unread_alert(site) == set()
    site.now += DAY
    assert (await find_unread_alert(site), await find_unread_alert(site, limit=0)) == (UNREAD, set())
    await read_bounce(site, GROUP, final)
    assert await find_unread_alert(site) == set()
    await send_for_days(site, 15, daily=30)
    assert await find_unread_alert(site) == UNREAD


async def test_a_pilots_emails_never_add_up_to_an_alert(site):
    await send_for_days(site, 90, daily=4)
    assert await find_unread_alert(site) == set()


async def test_a_server_that_rejects_dead_addresses_at_once_needs_no_bounces(site):
    site.server.replies = {GROUP: UNKNOWN}
    await site.send(*people(2), GROUP)
    await send_for_days(site, 20, daily=30)
    assert await find_unread_alert(site) == set()


async def test_emails_that_are_written_to_a_folder_cannot_bounce(site):
    await send_for_days(site, 15, daily=30)
    await change(site.store, "UPDATE outbox SET reply = 'stored as 1.eml'")
    assert await find_unread_alert(site) == set()


async def send_weekly(site, weeks, dead, *, status=None):
    """Write to 45 working addresses and the dead ones. Without a status, no bounce is read."""
    for _ in range(weeks):
        await site.record_sent(people(45))
        await site.deliver(dead, dict.fromkeys(dead, status) if status else {})
        site.now += 7 * DAY


@pytest.mark.long
async def test_a_small_site_whose_dead_addresses_all_fall_silent_has_an_alert_until_a_bounce_is_read(site):
    dead = people(4, "closed.example")
    for _ in range(3):
        await send_weekly(site, 1, dead, status="5.1.1")
        assert await site.alerts() == set()
    await send_weekly(site, 1, dead)
    for _ in range(9):
        await send_weekly(site, 1, dead)
        assert await site.alerts() == UNREAD
    assert await find_unread_alert(site, limit=0) == set()
    await read_bounce(site, GROUP, GROUP)
    await send_weekly(site, 3, [])
    assert await site.alerts() == set()


@pytest.mark.long
async def test_the_long_pauses_of_dead_addresses_are_no_alert(site):
    for _ in range(15):
        await send_weekly(site, 1, people(4, "closed.example"), status="5.1.1")
        assert await site.alerts() == set()


@pytest.mark.long
@pytest.mark.parametrize(("count", "weeks", "status"), [(2, 3, "5.1.1"), (4, 1, "5.1.1"), (4, 7, "5.2.2")])
async def test_a_few_new_or_emptied_mailboxes_may_really_work_again(site, count, weeks, status):
    addresses = people(count, "clinic.example")
    await send_weekly(site, weeks, addresses, status=status)
    assert await site.suppressed() == set(addresses)
    await send_weekly(site, 5, addresses)
    assert await site.alerts() == set()


async def test_mailboxes_that_somebody_has_restored_need_not_bounce(site):
    addresses = people(4, "clinic.example")
    await send_weekly(site, 3, addresses, status="5.1.1")
    for address in addresses:
        await bench_of(site).send(MailAddressRestored(address=address, actor="a@example.org", reason="It works."))
    await send_weekly(site, 5, addresses)
    assert await site.alerts() == set()


@pytest.mark.long
async def test_mailboxes_that_the_server_no_longer_rejects_need_not_bounce(site):
    addresses = people(4, "clinic.example")
    site.server.replies = dict.fromkeys(addresses, UNKNOWN)
    await send_weekly(site, 5, [GROUP, *addresses])
    site.server.replies = {}
    await send_weekly(site, 7, addresses)
    assert await site.alerts() == set()
