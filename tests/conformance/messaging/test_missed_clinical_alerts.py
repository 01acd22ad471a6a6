"""After a prescriber has missed emails, one email announces the clinical alerts that are still unread."""

from datetime import date, timedelta

import pytest

from messages.account import AccountReinstated
from messages.mail import MailAddressRestored, MailBounced
from tests.helpers.databases import change, rows
from tests.helpers.mail_site import MailSite, people
from tests.helpers.merges import DECISION
from tests.helpers.people import open_account
from tests.helpers.records import BENZODIAZEPINE, bring, know_drugs, record
from tests.helpers.reminders import Practice
from tests.unit.handlers.bench import HandlerBench, example_programme

DAY = timedelta(days=1)
FIRST = date(2026, 6, 1)
ADDRESS = "dr-1@example.org"


@pytest.fixture
async def new_practice(store):
    await know_drugs(store)
    await open_account(store, "DR-1", dea="AS1234563")
    return Practice(HandlerBench(store, example_programme(alert_opioid_with_benzodiazepine=True)))


@pytest.fixture
async def practice(new_practice):
    """Return a practice whose pause lasts from day 10 to day 20, and whose alert of day 11 was withheld."""
    practice = new_practice
    for day in (FIRST, FIRST + 10 * DAY):
        practice.set_clock(day, 12)
        await practice.bench.send(MailBounced(address=ADDRESS, permanence="permanent"))
    await raise_alert(practice, "ROBIN", FIRST + 11 * DAY)
    assert await run_days(practice, 12, 14) == {}
    return practice


async def raise_alert(practice, first_name, day):
    practice.set_clock(day, 12)
    for product in ("00093005801", BENZODIAZEPINE):
        fill = record(f"{first_name}{product}", filled_on=day, product_id=product, patient={"first_name": first_name})
        await bring(practice.store, fill, now=practice.bench.now)
    await practice.project()


async def run_days(practice, first, last):
    subjects = await practice.run_days(FIRST + first * DAY, FIRST + last * DAY, "clinical_alerts")
    return {(day - FIRST).days: subjects for day, subjects in subjects.items()}


async def test_the_email_follows_the_end_of_the_pause_once(practice):
    assert await run_days(practice, 15, 30) == {21: ["1 new clinical alert to review"]}


async def test_the_email_follows_a_restoration_and_includes_the_newest_alerts(practice):
    await raise_alert(practice, "KIM", FIRST + 14 * DAY)
    await practice.bench.send(MailAddressRestored(address=ADDRESS, actor="a@example.org", reason="It works again."))
    assert await run_days(practice, 15, 22) == {15: ["2 new clinical alerts to review"]}


async def test_alerts_that_were_read_in_the_portal_cause_no_email(practice):
    await change(practice.store, "UPDATE clinical_alerts SET viewed_on = noticed_on")
    assert await run_days(practice, 15, 22) == {}


@pytest.mark.parametrize(
    ("suspended", "reinstated", "is_read", "days"),
    [
        (0, 6, False, [7]),
        (0, 7, False, [8]),
        (0, 29, False, [30]),
        (0, 30, False, []),
        (0, 7, True, []),
        (1, 9, False, [1]),
    ],
    ids=["within the week", "after the week", "on its last day", "after its end", "read", "emailed before"],
)
async def test_a_reinstated_prescriber_is_told_once_of_an_ongoing_alert(
    new_practice, suspended, reinstated, is_read, days
):
    practice = new_practice
    await raise_alert(practice, "ROBIN", FIRST)
    emails = await run_days(practice, 1, suspended)
    await change(practice.store, "UPDATE accounts SET state = 'deactivated'")
    if is_read:
        await change(practice.store, "UPDATE clinical_alerts SET viewed_on = noticed_on")
    practice.set_clock(FIRST + reinstated * DAY, 12)
    await practice.bench.send(AccountReinstated(account_id="DR-1", **DECISION))
    emails |= await run_days(practice, reinstated + 1, reinstated + 3)
    assert [day for day, subjects in emails.items() if "clinical alert" in str(subjects)] == days


async def fill_mailbox(practice, *, until):
    """Raise an alert, bounce each email before a day, and return the days of the first month that have an email."""
    await raise_alert(practice, "ROBIN", FIRST)
    days = []
    for day in range(1, 31):
        if await run_days(practice, day, day):
            days.append(day)
            if day < until:
                await practice.bench.send(MailBounced(address=ADDRESS, permanence="transient", status="5.2.2"))
    return days


@pytest.mark.long
@pytest.mark.parametrize(
    ("full_until", "days", "is_suppressed"),
    [(0, [1], False), (5, [1, 8], False), (10, [1, 8, 15], False), (99, [1, 8, 15, 22, 29], True)],
)
async def test_a_full_mailbox_is_tried_weekly_until_it_works_or_is_suppressed(
    new_practice, full_until, days, is_suppressed
):
    assert await fill_mailbox(new_practice, until=full_until) == days
    assert len(await rows(new_practice.store, "SELECT 1 FROM bounced_addresses")) == is_suppressed


@pytest.mark.long
@pytest.mark.parametrize(
    ("bounce_day", "later_days"), [(1, [2]), (6, [13])], ids=["resent at once", "too late to resend"]
)
async def test_an_email_that_bounces_in_a_wave_is_made_up_for_once(new_practice, bounce_day, later_days):
    practice, colleagues = new_practice, people(7)
    await raise_alert(practice, "ROBIN", FIRST)
    site = MailSite(practice.store, now=practice.bench.now)
    await site.record_sent([ADDRESS, *colleagues])
    assert list(await run_days(practice, 1, 1)) == [1]
    site.now = practice.bench.now
    await site.record_sent(colleagues)
    site.now += (bounce_day - 1) * DAY + timedelta(minutes=5)
    await site.bounce("4.4.1", ADDRESS, *colleagues)
    assert await rows(practice.store, "SELECT 1 FROM mail_failures WHERE cause IS NULL") == []
    practice.server.received.clear()
    subjects_by_day = await run_days(practice, bounce_day + 1, 22)
    assert [day for day, subjects in subjects_by_day.items() if "clinical alert" in str(subjects)] == later_days
