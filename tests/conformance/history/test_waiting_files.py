"""Rule 90: Every form of an answer says that files wait, if they have waited long or are held by a pause. On both stores."""

from datetime import timedelta

import pytest

from frontends.fhir.response import build_parameters_response
from frontends.patient_report.page import answer_page
from store.operations import paused, unprocessed
from store.operations.audit import Operator
from tests.helpers.backlogs import RECEIVED_AT, let_a_file_wait
from tests.helpers.records import NOW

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


def issues(answer):
    return build_parameters_response(answer, "https://pmp.example.org")["parameter"][-1]["resource"]["issue"]


@pytest.mark.long
@pytest.mark.parametrize("question", QUESTIONS)
async def test_the_answer_its_page_and_fhir_say_that_files_wait(office, question):
    outcome, person, fields = QUESTIONS[question]
    calm = await office.ask("ADA", *person, **fields)
    assert calm.complete_to is None
    assert "search again" not in f"{calm.model_dump_json()} {issues(calm)}"
    await let_a_file_wait(office.store)

    answer = await office.ask("ADA", *person, **fields)

    assert (answer.outcome, (answer.report or answer).complete_to) == (outcome, RECEIVED_AT)
    [text] = [one for one in (answer.report.notices if answer.report else [answer.text]) if "search again" in one]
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


@pytest.mark.parametrize(
    ("backlog_minutes", "broker_minutes", "is_held", "paused_part", "complete_minutes", "has_caution"),
    [
        (None, 1, False, None, 1, False),
        (3, 1, False, None, 3, False),
        (30, 1, False, None, 30, False),
        (None, 31, False, None, 31, True),
        (None, 1, False, "pmp.files", 1, False),
        (None, 1, True, "pmp.files", 1, True),
        (3, 1, False, "pmp.files", 3, True),
        (3, 1, True, "pmp.ticket", 3, False),
    ],
)
async def test_a_report_is_complete_to_the_oldest_that_waits(
    office, backlog_minutes, broker_minutes, is_held, paused_part, complete_minutes, has_caution
):
    async def arrange(tx):
        await unprocessed.set_watermark(tx, "pmp.files", NOW - timedelta(minutes=broker_minutes))
        if is_held:
            await unprocessed.flag_held(tx, "pmp.files", NOW)
        if paused_part:
            await paused.pause(tx, paused_part, operator=Operator("ops"), reason="An incident.", now=NOW)

    await office.store.write(arrange)
    if backlog_minutes:
        await let_a_file_wait(office.store, NOW - timedelta(minutes=backlog_minutes))
    report = (await office.ask("ADA", *ROBIN)).report
    assert report.complete_to == NOW - timedelta(minutes=complete_minutes)
    assert [caution.code for caution in report.cautions] == ["records_pending"] * has_caution
    assert {one.result for one in report.assessments} == {"cannot_tell" if has_caution else "not_reached"}
    nobody = await office.ask("ADA", "Sam", "Newman", "1966-06-06")
    assert nobody.complete_to == (report.complete_to if has_caution else None)
