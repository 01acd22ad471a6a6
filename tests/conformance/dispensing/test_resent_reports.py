"""The status report of a resent file asks only for the corrections that are still needed (rule 47)."""

from datetime import timedelta

import pytest

from frontends.portal.pages.dispensers._corrections import describe_report
from messages.results import SubmissionReport
from notifier.render import build_preview
from tests.helpers.pharmacy_files import CREATED, dispensing, faults, file, hand_in, register
from tests.unit.handlers.bench import HandlerBench, example_programme

BAD = {"DSP10": "x"}


@pytest.fixture
async def bench(store):
    bench = HandlerBench(store, example_programme())
    await register(bench)
    return bench


async def send_later(bench, minutes, *records):
    return await hand_in(bench, file(f"L{minutes}", *records, created_at=CREATED + timedelta(minutes=minutes)))


def show_in_portal(report):
    return describe_report(SubmissionReport.model_validate(report))


def still_open(report):
    return [fault["prescription"] for fault in report["faults"] if not fault.get("is_closed")]


async def test_corrected_records_are_marked_and_not_requested_again(bench):
    body = file("T1", dispensing("0"), *(dispensing(number, **BAD) for number in "123"))
    first = await hand_in(bench, body)
    assert await hand_in(bench, body) == first

    await send_later(bench, 1, dispensing("1"), dispensing("2"), dispensing("3", DSP10="y"))
    report = await hand_in(bench, body)
    assert (report["status"], len(report["faults"]), still_open(report)) == ("partly_accepted", 3, ["3"])
    assert report["text"].startswith("3 of 4 records were rejected. 2 of them have since been corrected")
    assert ["not been accepted" in fault["message"] for fault in report["faults"]] == [True, False, False]
    assert bench.sent == []
    assert [error.prescription for error in show_in_portal(report).errors] == ["3"]
    assert show_in_portal(report).title != "No correction needed"

    await send_later(bench, 2, dispensing("3"))
    report = await hand_in(bench, body)
    assert (still_open(report), "Please" in report["text"]) == ([], False)
    assert show_in_portal(report).title == "No correction needed"


async def test_an_open_error_is_listed_before_a_hundred_closed_ones(bench):
    numbers = [str(number) for number in range(130)]
    body = file("T1", dispensing("good"), *(dispensing(number, **BAD) for number in numbers))
    await hand_in(bench, body)
    await send_later(bench, 1, *map(dispensing, numbers[:-1]))
    report = await hand_in(bench, body)
    assert (still_open(report), report["faults_total"]) == (["129"], 130)


@pytest.mark.parametrize(
    ("record", "pharmacy"),
    [(BAD, {}), ({"DSP05": "20261340"}, {}), ({}, {"PHA01": "12"})],
    ids=["value", "date", "pharmacy number"],
)
async def test_the_email_about_a_wholly_rejected_file_needs_no_action_after_its_correction(bench, record, pharmacy):
    body = file("T1", dispensing("1", **record), **pharmacy)
    await hand_in(bench, body)
    assert still_open(await hand_in(bench, body))
    assert build_preview(bench.written[-1]).subject.startswith("Action needed")

    await send_later(bench, 1, dispensing("1"))
    report = await hand_in(bench, body)
    open_errors = await bench.store.read(lambda tx: tx.rows("submissions.count_uncorrected"))
    assert (still_open(report), open_errors[0]["number"]) == ([], 0)
    assert build_preview(bench.written[-1]).subject.startswith("No correction needed")


async def test_an_unauthorized_senders_errors_stay(bench):
    body = file("T1", dispensing("1", **BAD))
    first = await hand_in(bench, body, sender="stranger")
    assert await hand_in(bench, body, sender="stranger") == first


async def test_the_warning_of_a_duplicate_ends_with_its_void(bench):
    await hand_in(bench, file("T1", dispensing("1")))
    body = file("T2", dispensing("1", DSP09="20"), created_at=CREATED + timedelta(minutes=1))
    await hand_in(bench, body)
    assert faults(await hand_in(bench, body)) == [("R32", "warning", "1")]
    await send_later(bench, 2, dispensing("1", "02"))
    assert faults(await hand_in(bench, body)) == []
