"""The reports that the program requires are not limited, and only the right, current report completes a review (rule 105)."""

from dataclasses import replace
from datetime import timedelta

import pytest

from handlers.digest import DigestContext
from handlers.history.digest import unusual_use
from handlers.reviews.digest import queries_refused
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.history import HistoryRequested
from messages.list import ListPage, ListRequested
from tests.helpers.histories import SearchOffice, a_key
from tests.helpers.people import DELEGATE, PRESCRIBER, link, open_account
from tests.helpers.records import BENZODIAZEPINE, NOW, know_drugs

BORN, TODAY = "1980-01-31", NOW.date()
JAMES = ("James", "Smith", BORN)
OTHER_PRESCRIBER = {"dea": "BT1234563", "last_name": "OTHER", "first_name": "BO"}


def with_policy(office, **changed):
    office.programme = replace(office.programme, policy=office.programme.policy.model_copy(update=changed))


@pytest.fixture
async def office(store):
    await know_drugs(store)
    await open_account(store, "ADA", PRESCRIBER, last_name="Prescriber", dea="AS1234563")
    await open_account(store, "BO", PRESCRIBER, last_name="Other", dea="BT1234563")
    await open_account(store, "LEE", DELEGATE)
    await link(store, "LEE", "ADA")
    return SearchOffice(store)


async def read(office, name="reviews_due", **fields):
    key = make_key()
    message = ListRequested(**{"list": name, "reader": "ADA", "state": "open", "answer_key": public_part(key)} | fields)
    return ListPage.model_validate_json(open_sealed((await office.send(message)).result["sealed"], key))


async def open_row(office, row, requester="ADA", **fields):
    patient = row.patient
    name = (patient.first_name, patient.last_name, patient.date_of_birth.isoformat())
    return await office.ask(requester, *name, patient_id=patient.patient_id, **fields)


async def listed_users(office):
    async def sections(tx):
        tomorrow = office.programme.policy.day_begins(TODAY + timedelta(days=1))
        context = DigestContext(tx=tx, programme=office.programme, now=tomorrow)
        return [*(await unusual_use(context)).rows, *(await queries_refused(context)).rows]

    return await office.store.read(sections)


async def namesakes(office, **of_james_r):
    """Give Ada's patient James A a review that is due, and a namesake."""
    await office.fills(*JAMES, 4, patient={"middle_name": "ALAN", "gender": "M"})
    await office.fills(*JAMES, patient={"middle_name": "ROY", "gender": "M", "zip": "06340"}, **of_james_r)
    await office.read_all()
    (row,) = (await read(office)).items
    return row


@pytest.mark.long
@pytest.mark.parametrize("store_url", ["sqlite"], indirect=True)
async def test_a_hundred_due_reviews_at_ten_seconds_each_block_and_list_nobody(office):
    for number in range(100):
        born_on = (TODAY - timedelta(days=9000 + 40 * number)).isoformat()
        first_name = "".join("bdfgklmnpr"[int(digit)] + "a" for digit in f"{number:03}")
        await office.fills(first_name, "Quill", born_on, filled_on=TODAY - timedelta(days=95), days_supply=100)
    await office.read_all()
    for left in range(100, 0, -1):
        page = await read(office, limit=1)
        assert (page.total, len(page.items), page.next is None) == (left, 1, left == 1)
        assert (await open_row(office, page.items[0])).review.is_complete
        office.now += timedelta(seconds=10)
    assert (await read(office)).total == 0
    assert await listed_users(office) == []


async def test_only_the_stored_lists_lift_the_limit(office):
    with_policy(office, history_searches_max=1)
    for first_name in ("Robin", "Alex"):
        await office.fills(first_name, "Example", BORN, 4)
    await office.fills("Kim", "Recent", BORN, 2)
    await office.read_all()
    row = next(row for row in (await read(office)).items if row.patient.first_name == "ROBIN")
    robin, for_ada = {"patient_id": row.patient.patient_id}, {"on_behalf_of": "ADA"}
    assert (await open_row(office, row, "LEE", **for_ada)).outcome == "complete"
    for user, fields in (("LEE", for_ada), ("ADA", {}), ("BO", {})):  # Lee's report has not used the one search.
        await office.ask(user, "No", "Body", "1950-01-01", **fields)
    other_names = ({"first_name": "Any", "last_name": "Body"},)
    for user, name, fields in (
        ("ADA", ("Kim", "Recent"), {}),  # Her patient, but no review is due.
        ("ADA", ("Kim", "Recent"), robin),
        ("BO", ("Robin", "Example"), robin),
        ("ADA", ("Robin", "Example"), {}),  # A typed search, after the review was completed.
        ("ADA", ("Alex", "Example"), {"other_names": other_names}),
    ):
        assert (await office.refused(user, *name, BORN, **fields)).code == "too_many"
    assert (await office.ask("LEE", "Alex", "Example", BORN, **for_ada)).outcome == "complete"
    await office.read_all()
    assert (await open_row(office, row)).outcome == "complete", "her page still had the row that Lee completed"
    office.now += timedelta(days=1)
    await office.ask("ADA", "No", "Body", "1950-01-01")
    assert (await office.refused("ADA", "Robin", "Example", BORN, **robin)).code == "too_many"


async def test_a_sender_can_pause_at_the_limit_without_a_denied_search(office):
    with_policy(office, history_searches_max=2)
    for _ in range(2):
        await office.ask("ADA", *JAMES)
        office.now += timedelta(seconds=150)
    patient = {"first_name": "Kim", "last_name": "Next", "date_of_birth": TODAY}
    fields = {"request_id": "R", "requester": "ADA", "is_current_patient": True, "patient": patient}
    paused = await office.send(HistoryRequested(**fields, pause_at_limit=True, answer_key=a_key()))
    assert paused.result == {"request_id": "R", "outcome": "deferred", "retry_at": "2026-06-15T11:11:00-04:00"}
    assert (await office.count("history_requests"), await office.count("refused_queries")) == (2, 0)
    assert "11:11 AM" in (await office.refused("ADA", *JAMES)).text
    assert await office.count("refused_queries") == 1
    office.now = NOW + timedelta(minutes=11)
    assert (await office.open(HistoryRequested, **fields, pause_at_limit=True)).outcome == "no-data"


async def test_only_a_period_through_yesterday_completes_a_review(office):
    await office.fills(*JAMES, 4)
    await office.read_all()

    def until(days_ago):
        return {"period": {"from_on": TODAY - timedelta(days=400), "to_on": TODAY - timedelta(days=days_ago)}}

    old = await office.ask("ADA", *JAMES, **until(2))
    assert (old.review.is_complete, old.review.reason) == (False, "past_period")
    assert old.text == old.review.text == old.report.notices[0]
    assert (await office.ask("ADA", "No", "Body", "1950-01-01", **until(2))).review.reason == "past_period"
    assert (await office.count("reviews"), (await read(office)).total) == (0, 1)
    current = await office.ask("ADA", *JAMES, **until(1))
    assert (current.review.is_complete, current.review.next_due_on) == (True, TODAY + timedelta(days=90))
    assert (await read(office)).total == 0
    review = (await office.ask("BO", *JAMES)).review
    assert (review.is_complete, review.next_due_on) == (True, None), "Bo has no treatment to continue"


@pytest.mark.long
@pytest.mark.parametrize(
    "of_james_r", [{"prescriber": OTHER_PRESCRIBER}, {"filled_on": TODAY - timedelta(days=300)}], ids=["never", "once"]
)
async def test_a_row_opens_the_prescribers_own_patient_and_a_namesake_completes_nothing(office, of_james_r):
    row = await namesakes(office, **of_james_r)
    typed = await office.ask("ADA", *JAMES)
    wrong = await office.choose("ADA", typed, next(one.no for one in typed.persons if one.middle_name == "ROY"))
    assert (wrong.review.is_complete, wrong.review.reason) == (False, "other_patient")
    await office.read_all()
    assert (await read(office)).total == 1
    right = await open_row(office, row)
    assert (right.report.patient.middle_name, right.review.is_complete) == ("ALAN", True)
    assert (await read(office)).total == 0, "the row leaves before the projection has run"
    await office.read_all()
    assert (await read(office, state=None)).total == 0


async def test_a_row_asks_if_two_namesakes_have_the_prescribers_fills(office):
    await office.fills(*JAMES, patient={"middle_name": "ZED", "gender": "M"}, prescriber=OTHER_PRESCRIBER)
    answer = await open_row(office, await namesakes(office))
    assert sorted(person.middle_name for person in answer.persons) == ["ALAN", "ROY"]
    assert (await read(office)).total == 1
    assert (await office.choose("ADA", answer, 1)).review.is_complete


async def test_a_delegate_learns_that_another_supervisors_review_of_the_same_person_is_due(office):
    await link(office.store, "LEE", "BO")
    row = await namesakes(office, prescriber=OTHER_PRESCRIBER)

    async def list_still_due(middle_name):
        review = (await office.ask("LEE", *JAMES, middle_name=middle_name, on_behalf_of="BO")).review
        return [(due.supervisor_id, due.patient_id) for due in review.still_due or ()]

    assert await list_still_due("ROY") == []
    assert await list_still_due("ALAN") == [("ADA", row.patient.patient_id)]
    assert (await open_row(office, row, "LEE", on_behalf_of="ADA")).review.is_complete
    assert await list_still_due("ALAN") == []


async def test_a_rows_cursor_leads_to_the_rows_after_it(office):
    for first_name in ("Ann", "Lou"):
        await office.fills(first_name, "Smith", BORN, 4)
    await office.read_all()
    first, second = (await read(office)).items
    assert [(await read(office, after=row.cursor)).items for row in (first, second)] == [(second,), ()]


async def test_an_alert_is_open_until_its_current_report_is_viewed(office):
    with_policy(office, history_searches_max=1, alert_daily_mme=1)
    await office.fills(*JAMES, filled_on=TODAY - timedelta(days=200))
    await office.ask("ADA", *JAMES)  # This uses up the limit, and comes before the alert on the same day.
    await office.fills(*JAMES)
    await office.read_all()
    (row,) = (await read(office, "alerts")).items
    await open_row(office, row, period={"from_on": TODAY - timedelta(days=9), "to_on": TODAY - timedelta(days=2)})
    await office.ask("BO", *JAMES)
    assert (row.is_viewed, (await read(office, "alerts")).total) == (False, 1)
    await open_row(office, row)
    await office.fills(*JAMES, filled_on=TODAY - timedelta(days=170))
    await office.read_all()
    assert (await read(office, "alerts")).total == 0
    assert [one.is_viewed for one in (await read(office, "alerts", state=None)).items] == [True]


async def test_a_viewed_alert_stays_viewed_when_a_late_record_moves_its_day(office):
    with_policy(office, alert_daily_mme=1)
    await office.fills(*JAMES, filled_on=TODAY - timedelta(days=5))
    await office.read_all()
    await office.ask("ADA", *JAMES)
    await office.fills(*JAMES, filled_on=TODAY - timedelta(days=35))
    await office.read_all()
    (alert,) = (await read(office, "alerts", state=None)).items
    assert (alert.raised_on, alert.is_viewed) == (TODAY - timedelta(days=35), True)


async def test_an_alert_lifts_the_limit_only_for_its_own_prescriber(office):
    with_policy(office, history_searches_max=1, alert_daily_mme=1)
    for user in ("ADA", "BO"):
        await office.ask(user, "No", "Body", "1950-01-01")
    await office.fills(*JAMES)
    await office.read_all()
    (row,) = (await read(office, "alerts")).items
    assert (await read(office)).total == 0
    for fields in ({}, {"patient_id": row.patient.patient_id}):
        assert (await office.refused("BO", *JAMES, **fields)).code == "too_many"
    assert (await open_row(office, row)).outcome == "complete"


async def test_a_required_report_is_no_look_at_a_possible_relative(office):
    filled_on = TODAY - timedelta(days=170)
    await office.fills("Kim", "Prescriber", BORN, filled_on=filled_on, days_supply=180, product_id=BENZODIAZEPINE)
    await office.read_all()
    await open_row(office, (await read(office)).items[0])
    assert await listed_users(office) == []
