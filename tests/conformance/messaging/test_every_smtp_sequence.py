"""One email meets every sequence of up to four failures, and then a server that works.

An acceptance ends a sequence, so these are all that can happen in an email's first four attempts.
"""

from datetime import timedelta
from itertools import product

import pytest

from handlers.program.policy import Policy
from messages.errors import MailerMisconfigured
from notifier.transport import Refused, ServerMisconfigured, Temporary, Unknown
from store.engines.sqlite import SqliteStore
from store.messaging import outbox
from store.messaging.recipients import RecipientRules
from store.outbox_replies import RELEASED
from tests.helpers.databases import change, rows
from tests.helpers.mail_site import FACTS, MailSite
from tests.helpers.people import example_renderer
from workers.relay.mail import MailSender

PAT = "pat@example.org"
FAILURES = ("deferred", "rejected", "no connection", "failed login", "quota full")
REPLIES = {
    "deferred": Temporary(451, "4.7.1 Greylisted, try again"),
    "rejected": Refused(550, "5.1.1 No such user"),
    "no connection": Temporary(None, "the mail server cannot be reached"),
    "failed login": ServerMisconfigured("535 at AUTH: wrong password"),
    "busy": Temporary(421, "4.4.2 Submission rate exceeded", is_about_site=True),
    "unconfirmed": Unknown("the connection was lost"),
}
HOURS_UNTIL_RETRY = {1: 2, 2: 8, 3: 40}
"""The wait after a rejection, by the number of the server's replies from the first rejection on."""
NO_QUOTA = Policy()
QUOTA_OF_ONE = NO_QUOTA.model_copy(update={"mails_per_day": 1})


async def begin(store):
    """Return a site that has sent one email, and has one for Pat in its outbox."""
    for table in ("outbox", "mail_failures", "bounced_addresses"):
        await change(store, f"DELETE FROM {table}")
    site = MailSite(store)
    await site.record_sent(["other@example.org"])
    email = outbox.OutgoingMessage("mail", "ticket.opened", PAT, FACTS)
    await store.write(lambda tx: outbox.stage_all(tx, [email], site.now))
    return site


async def attempt(site, outcome, *, hours=1):
    """Let a new relay meet an outcome some hours later."""
    site.now += timedelta(hours=hours)
    if outcome in ("quota full", "hourly limit"):
        await site.record_sent([PAT if outcome == "hourly limit" else "other@example.org"])
    site.server.results = [REPLIES[outcome]] if outcome in REPLIES else []
    policy = QUOTA_OF_ONE if outcome == "quota full" else NO_QUOTA
    rules = RecipientRules(per_hour=1)
    relay = MailSender(
        site.store, example_renderer(), site.server, lambda: site.now, "relay", 120, rules, policy=policy
    )
    try:
        await relay.run_once()
    except MailerMisconfigured:
        assert outcome == "failed login"


async def read_state(site):
    return (await rows(site.store, f"SELECT state FROM outbox WHERE destination = '{PAT}' ORDER BY no"))[0][0]


async def play(store, sequence):
    site = await begin(store)
    hours, reply_count = 1, 0
    for outcome in sequence:
        await attempt(site, outcome, hours=hours)
        assert site.server.results == site.server.received == [], sequence
        if outcome == "rejected" or (outcome == "deferred" and reply_count):
            reply_count += 1
        hours = HOURS_UNTIL_RETRY.get(reply_count) if outcome == "rejected" else 1

    is_outage = sequence[-1] in ("no connection", "failed login")
    assert await site.alerts() == ({"mail_stands_still"} if is_outage else set()), sequence

    has_used_all_retries = hours is None
    await attempt(site, "accepted", hours=hours or 48)
    result = (site.server.recipients, await read_state(site), await site.suppressed())
    assert result == (([], "refused", {PAT}) if has_used_all_retries else ([PAT], "sent", set())), sequence


@pytest.mark.long
@pytest.mark.parametrize("first", FAILURES)
async def test_an_email_is_sent_once_unless_its_address_is_still_rejected_at_the_third_retry(store, first):
    # Two failures reach every statement, and the longer sequences take minutes on PostgreSQL.
    length_max = 4 if isinstance(store, SqliteStore) else 2
    for length in range(length_max):
        for rest in product(FAILURES, repeat=length):
            await play(store, (first, *rest))


@pytest.mark.parametrize("obstacle", ["busy", "unconfirmed", "hourly limit", "quota full"])
async def test_the_retry_of_a_rejected_email_outlasts_an_obstacle(store, obstacle):
    site = await begin(store)
    await attempt(site, "rejected")
    await attempt(site, obstacle, hours=2)
    assert await read_state(site) != "sent"
    await attempt(site, "accepted", hours=2)
    assert (await read_state(site), await site.suppressed()) == ("sent", set())


@pytest.mark.parametrize("obstacle", ["deferred", "no connection", "failed login", "busy"])
async def test_the_retry_of_a_rejected_email_ends_at_its_deadline(store, obstacle):
    site = await begin(store)
    await attempt(site, "rejected")
    for _ in range(3):
        await attempt(site, obstacle, hours=24)
    await attempt(site, "accepted", hours=48)
    assert (await read_state(site), await site.suppressed(), await site.alerts()) == ("refused", {PAT}, set())


@pytest.mark.parametrize(("outcome", "state"), [("accepted", "sent"), ("no connection", "refused")])
async def test_an_email_that_waited_for_the_quota_beyond_its_deadline_gets_one_attempt(store, outcome, state):
    site = await begin(store)
    await attempt(site, "quota full")
    await attempt(site, outcome, hours=96)
    assert await read_state(site) == state


@pytest.mark.parametrize("obstacle", ["busy", "hourly limit"])
@pytest.mark.parametrize("is_released", [False, True])
@pytest.mark.parametrize(("outcome", "state"), [("accepted", "sent"), ("no connection", "refused")])
async def test_a_wait_does_not_use_up_the_attempt_of_a_late_email(store, obstacle, is_released, outcome, state):
    site = await begin(store)
    if is_released:
        await change(store, f"UPDATE outbox SET reply = '{RELEASED}' WHERE destination = '{PAT}'")
    else:
        await attempt(site, "quota full")
    for hours in (96, 2):
        await attempt(site, obstacle, hours=hours)
        assert await read_state(site) == "due"
    await attempt(site, outcome, hours=2)
    assert await read_state(site) == state
