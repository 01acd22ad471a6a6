"""The rows of docs/waits.md about investigators' requests: the person acts, overlooks or has left."""

import pytest

from messages.account import AccountDeactivated
from messages.history import HistoryRequestDecided
from messages.review import ReviewCaseClosed, ReviewCaseOpened
from store.history import requests
from store.history.requests import Request
from tests.helpers import people
from tests.helpers.account_life import suspension
from tests.helpers.databases import change
from tests.helpers.mornings import Mornings
from tests.unit.handlers.bench import HandlerBench, example_programme

CASE = {"account_id": "KIM", "case_number": "2026-17"}
APPROVAL = HistoryRequestDecided(request_id="P-1", administrator="a@example.org", decision="approve")
LEFT = AccountDeactivated(account_id="KIM", administrator="a@example.org", ground="left_profession")
TASKS = "Pending law enforcement requests"


@pytest.fixture
async def days(store):
    days = Mornings(HandlerBench(store, example_programme()), "history_expiry")
    await people.open_account(store, "KIM", people.OFFICER)
    await days.accept(ReviewCaseOpened(**CASE))
    request = Request(
        request_id="P-1", requester_id="KIM", audience="investigator", state="received", case_number="2026-17",
        criteria='{"first_name": "Alex", "last_name": "Example", "date_of_birth": "1980-01-31"}',
        from_on=days.first_on, to_on=days.first_on, asked_at=days.bench.now,
    )  # fmt: skip
    await store.write(lambda tx: requests.insert(tx, request, seq=1))
    return days


async def load_state(days):
    return (await days.bench.store.read(lambda tx: requests.peek(tx, "P-1"))).state


async def test_a_request_is_a_task_until_it_is_decided(days):
    await days.accept(suspension("KIM"))  # A suspension can end, so the request keeps its purpose.
    assert await days.until(8) == []
    assert len(await days.tasks(TASKS)) == 1
    await days.accept(APPROVAL)
    assert await days.tasks(TASKS) == []


@pytest.mark.parametrize("ending", [ReviewCaseClosed(**CASE), LEFT], ids=["case", "account"])
async def test_nobody_is_asked_to_decide_after_the_case_or_account_is_closed(days, ending):
    await days.accept(ending)
    assert await days.until(1) == []
    assert await days.tasks(TASKS) == []
    assert await load_state(days) == "denied"


@pytest.mark.long
@pytest.mark.parametrize(("collect_days", "reminder_days"), [(30, [7, 23]), (10, [3]), (3, [1])])
async def test_an_overlooked_approval_has_reminders_and_is_not_extended(days, collect_days, reminder_days):
    days.set_policy(history_collect_days=collect_days)
    await days.accept(APPROVAL)
    assert [day for day, _, _ in await days.until(collect_days)] == reminder_days
    last_day = days.date_of(collect_days)
    assert days.emails[0].subject.endswith(f"by {last_day:%B} {last_day.day}")
    assert "Alex" not in days.emails[0].text
    assert await load_state(days) == "approved"
    assert await days.until(collect_days + 1) == []
    assert await load_state(days) == "expired"


@pytest.mark.long
@pytest.mark.parametrize(
    "messages",
    [[LEFT], [suspension("KIM")], [ReviewCaseClosed(**CASE)], [ReviewCaseClosed(**CASE), ReviewCaseOpened(**CASE)]],
    ids=["left", "suspended", "closed", "reopened"],
)
async def test_there_is_no_reminder_of_a_report_that_cannot_be_retrieved(days, messages):
    await days.accept(APPROVAL, *messages)
    assert await days.until(8) == []


async def test_there_is_no_reminder_of_a_retrieved_report(days):
    await days.accept(APPROVAL)
    await change(days.bench.store, "UPDATE history_requests SET state = 'collected'")
    assert await days.until(8) == []


@pytest.mark.parametrize(("is_closed", "state"), [(False, "sent"), (True, "discarded")])
async def test_a_reminder_is_checked_again_when_it_is_sent(days, is_closed, state):
    await days.accept(APPROVAL)
    await days.until(7)
    if is_closed:
        await days.accept(ReviewCaseClosed(**CASE))
    assert await days.deliver_late("history.decided") == [state]
