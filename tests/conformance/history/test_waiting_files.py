"""Rule 90: Every form of an answer says that received files wait in the backlog. On both stores."""

from datetime import timedelta

import pytest

from messages.envelope import Envelope
from store.messaging import backlog
from tests.helpers.records import NOW
from workers.history_page.page import answer_page
from workers.web.fhir.answer import as_parameters

RECEIVED_AT = NOW - timedelta(minutes=3)
ROBIN = ("Robin", "Alder", "1980-03-04")
QUESTIONS = {
    "with fills": ("complete", ROBIN, {}),
    "without fills in the period": ("complete", ("Kim", "Cedar", "1955-11-30"), {}),
    "a list": ("choose", ("Robin", "Alder", "1980-04-03"), {}),
    "nobody": ("no-data", ("Sam", "Newman", "1966-06-06"), {}),
    "no animal": ("no-data", ROBIN, {"animal": {"name": "REX"}}),
}


@pytest.fixture
async def office(office):
    await office.fills(*ROBIN, quantity="10")
    await office.fills("Kim", "Cedar", "1955-11-30", filled_on=NOW.date() - timedelta(days=1000))
    return office


async def let_a_file_wait(store):
    waiting = backlog.Arrival(Envelope("f-1", "dispensation.file_submitted", "chain", b"TH*"), RECEIVED_AT)
    await store.write(lambda tx: backlog.put_all(tx, "pmp.files", [waiting]))


def issues(answer):
    return as_parameters(answer, "https://pmp.example.org")["parameter"][-1]["resource"]["issue"]


@pytest.mark.parametrize("question", QUESTIONS)
async def test_the_answer_its_page_and_fhir_say_that_files_wait(office, question):
    outcome, person, fields = QUESTIONS[question]
    calm = await office.ask("ADA", *person, **fields)
    assert calm.complete_to is None
    assert "Ask again" not in f"{calm.model_dump_json()} {issues(calm)}"
    await let_a_file_wait(office.store)

    answer = await office.ask("ADA", *person, **fields)

    assert (answer.outcome, (answer.report or answer).complete_to) == (outcome, RECEIVED_AT)
    [text] = [one for one in (answer.report.notices if answer.report else [answer.text]) if "Ask again" in one]
    criteria = answer.criteria or (await office.ask("ADA", *ROBIN)).report.criteria
    assert text.replace("'", "&#39;") in answer_page(answer, criteria, "ADA")
    assert ("warning", "incomplete", text) in [
        (one["severity"], one["code"], one["diagnostics"]) for one in issues(answer)
    ]
    statuses = {coding["code"] for one in issues(answer) for coding in one.get("details", {}).get("coding", ())}
    assert not statuses & {"complete", "no-data"}


async def test_no_indicator_is_ruled_out_while_files_wait(office):
    calm = (await office.ask("ADA", *ROBIN)).report
    await let_a_file_wait(office.store)
    report = (await office.ask("ADA", *ROBIN)).report
    assert ({one.result for one in calm.assessments}, calm.indicators) == ({"not_reached"}, ())
    assert ({one.result for one in report.assessments}, report.indicators) == ({"cannot_tell"}, None)
    assert (calm.summary.mme_is_complete, report.summary.mme_is_complete) == (True, False)


async def test_rule_106_a_search_that_finds_nobody_is_a_review_while_files_wait(office):
    await let_a_file_wait(office.store)
    await office.ask("ADA", "Sam", "Newman", "1966-06-06", gender="M")
    assert await office.count("reviews") == 1
