"""A replayed message keeps the time of its first receipt. A deadline that we give someone starts when we tell them."""

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest

from messages import account, conduct, delegate, review
from tests.helpers import people
from tests.helpers.databases import rows
from tests.helpers.help_desk import opened, ticket_acts
from tests.helpers.late_messages import START, LateMessageOffice

pytestmark = pytest.mark.long

DELAY = timedelta(days=40)
FIRST_DAY, REPLAY_DAY = str(START.date()), str((START + DELAY).date())
TICKET = ticket_acts()
CASE = {"account_id": "trooper", "case_number": "C-1"}
COMPLAINT = conduct.ConductReported(case_id="K-1", what="policy_violation", text="A password was shared.")
LINK = delegate.DelegateLinked(delegate="nurse@example.org", supervisor="doctor@example.org", by="supervisor")
PASSWORD = account.AccountPasswordSet.model_construct(account_id="doctor", password="Second-Horse-2")
NEW_ADDRESS = account.AccountEmailChangeRequested(account_id="doctor", new_email="new@example.org")

STORED_DAYS = {
    "ticket": ([], opened(), "SELECT opened_at FROM tickets", FIRST_DAY),
    "answer": ([opened()], TICKET["answered"], "SELECT answered_at FROM tickets", FIRST_DAY),
    "met targets": ([opened()], TICKET["resolved"], "SELECT ended_at FROM ticket_targets", FIRST_DAY),
    "complaint": ([], COMPLAINT, "SELECT reported_at FROM conduct_cases", FIRST_DAY),
    "opened case": ([], review.ReviewCaseOpened(**CASE), "SELECT opened_on FROM cases", FIRST_DAY),
    "closed case": ([review.ReviewCaseOpened(**CASE)], review.ReviewCaseClosed(**CASE), "SELECT closed_on FROM cases", FIRST_DAY),
    "delegate": ([], LINK, "SELECT decided_at FROM delegate_links", FIRST_DAY),
    "password": ([], PASSWORD, "SELECT password_set_on FROM accounts WHERE account_id = 'doctor'", FIRST_DAY),
    "help desk's deadlines": ([], opened(), "SELECT begun_at FROM ticket_targets", REPLAY_DAY),
    "time to reopen": ([opened()], TICKET["resolved"], "SELECT ended_at FROM tickets", REPLAY_DAY),
    "emailed link": ([], NEW_ADDRESS, "SELECT expires_at FROM address_changes", str((START + DELAY + timedelta(days=1)).date())),
}  # fmt: skip


@pytest.fixture
async def office(store):
    with ThreadPoolExecutor(1) as threads:
        for name, role in {"doctor": people.PRESCRIBER, "trooper": people.OFFICER, "nurse": people.DELEGATE}.items():
            await people.open_account(store, name, role)
        yield LateMessageOffice(store, threads)


async def replay_after_delay(office, message):
    message_id = await office.fail(message)
    office.now += DELAY
    return await office.run_again(message_id)


@pytest.mark.parametrize(("before", "message", "query", "day"), STORED_DAYS.values(), ids=STORED_DAYS)
async def test_a_replay_stores_the_right_day(office, before, message, query, day):
    await office.accept(*before)
    assert (await replay_after_delay(office, message)).status == "accepted"
    assert {stored[:10] for (stored,) in await rows(office.store, query)} == {day}


@pytest.mark.parametrize("act", ["reopened", "reply_received"])
@pytest.mark.parametrize(
    ("wait", "code"), [(timedelta(), None), (DELAY, "reopening_over")], ids=["in time", "too late"]
)
async def test_the_first_receipt_decides_whether_a_ticket_can_be_reopened(office, act, wait, code):
    await office.accept(opened(), TICKET["resolved"])
    office.now += wait
    assert (await replay_after_delay(office, TICKET[act])).code == code
