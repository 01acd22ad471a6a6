"""Play stories about one prescriber day by day, with the projection and the reminders (rules 21, 106).

All people are made up, and the expected results are model-labelled. Days are counted from today: -5 is five days ago.
"""

import json
from dataclasses import replace
from datetime import timedelta
from functools import partial
from pathlib import Path

import pytest

from handlers.outcomes import Done
from handlers.program.policy import Policy
from messages.dispensation import DispensationRecordSubmitted
from store.dispensing.drugs import Composition
from tests.helpers.databases import change, rows
from tests.helpers.drug_table import put_drugs
from tests.helpers.histories import OFFICE, SearchOffice
from tests.helpers.people import open_account
from tests.helpers.records import NOW, drug
from tests.unit.handlers.bench import HandlerBench

LINDEN_DEA = "AL7310016"
PRODUCTS = ("00023600201", "00228287611", "00603499321", "00054055124")
POLICY = Policy(alert_daily_mme=90, alert_prescribers=5, alert_dispensers=5, alert_opioid_with_benzodiazepine=True)


@pytest.fixture
async def office(store):
    """Provide an office with Dr. Linden's account. The stories need only that each product is a Schedule II opioid."""
    opioids = [drug(ndc, "II", "opioid", Composition("oxycodone", "5 mg", "tablet")) for ndc in PRODUCTS]
    await store.write(partial(put_drugs, drugs=opioids, now=NOW))
    await open_account(store, "JO", last_name="Linden", dea=LINDEN_DEA, npi="1990000014")
    return SearchOffice(store, replace(OFFICE, policy=POLICY))


def to_date(day):
    return (NOW.date() + timedelta(days=day)).isoformat()


def load_steps(story_id):
    lines = Path(__file__).with_name("prescriber_stories.jsonl").read_text().splitlines()
    return next(story["steps"] for story in map(json.loads, lines) if story["id"] == story_id)


async def send_fill(office, fill):
    dated = fill | {"written_on": to_date(fill["written_on"]), "filled_on": to_date(fill["filled_on"])}
    assert isinstance(await office.send(DispensationRecordSubmitted.model_validate_json(json.dumps(dated))), Done)


async def play(office, story_id):
    """Return the outcomes of Dr. Linden's searches, and the days on which she got a review reminder."""
    steps = load_steps(story_id)
    outcomes = []
    reminder_days = []
    for day in range(steps[0]["day"], 1):
        office.now = NOW + timedelta(days=day)
        for step in steps:
            if step["day"] == day and "fill" in step:
                await send_fill(office, step["fill"])
            elif step["day"] == day:
                search = step["search"]
                answer = await office.ask("JO", search["first_name"], search["last_name"], search["date_of_birth"])
                outcomes.append(answer.outcome)
        await office.read_all()
        today = office.now.date()
        if await HandlerBench(office.store, office.programme).sweep(today, "review_due"):
            reminder_days.append(day)
        await change(office.store, f"INSERT INTO sweep_runs VALUES ('review_due', '{today}', '{today}', 'one', 0)")
    return outcomes, reminder_days


async def load_missed_days(office):
    missed = await rows(office.store, f"SELECT written_on FROM missed_reviews WHERE prescriber = '{LINDEN_DEA}'")
    return sorted(written_on for (written_on,) in missed)


async def test_a_search_that_lists_a_stranger_is_no_missed_review(office):
    assert await play(office, "stranger-listed") == (["choose"], [])
    assert await load_missed_days(office) == []
    assert (LINDEN_DEA, to_date(-12)) in await rows(office.store, "SELECT prescriber, reviewed_on FROM treatments")


@pytest.mark.long
async def test_fills_under_a_second_dea_number_bring_reminders_and_the_search_counts(office):
    _, reminder_days = await play(office, "second-dea-number")
    treatments = await rows(office.store, "SELECT prescriber, records, reviewed_on, due_on FROM treatments")
    assert treatments == [(LINDEN_DEA, 6, to_date(-170), to_date(-80))]
    assert -94 <= reminder_days[0] < -87
    assert -80 in reminder_days
    assert await load_missed_days(office) == [to_date(day) for day in (-140, -110, -80, -50, -20)]


async def test_five_residents_under_a_hospital_number_are_five_prescribers(office):
    await play(office, "hospital-number")
    report = (await office.ask("JO", "Ida", "Teasel", "1962-05-14")).report
    names = [report.prescribers[fill.prescriber - 1].last_name for fill in report.fills]
    assert names == ["Fir", "Elm", "Cedar", "Beech", "Ash"]
    assert report.summary.prescribers == 5
    assert [indicator.rule for indicator in report.indicators] == ["prescribers_and_dispensers"]
    assert await rows(office.store, "SELECT DISTINCT rule FROM clinical_alerts") == [("prescribers_and_dispensers",)]
