"""The first lines of a status report are true for its recipient (rule 47)."""

from dataclasses import replace
from datetime import timedelta

import pytest

from handlers.dispensing.feedback.stored_reports import restrict_result
from handlers.program.policy import Policy
from messages.asap.severities import Setting
from notifier.render import Preview, build_preview
from tests.helpers.asap_writer import Dispensing, write_transaction, write_void
from tests.helpers.pharmacy_files import CREATED, PHARMACY, as_test, dispensing, faults, file, hand_in, register
from tests.unit.handlers.bench import HandlerBench

SECOND = PHARMACY | {"PHA01": "1245319599", "PHA02": "", "PHA03": "AS1234563"}
THIRD = PHARMACY | {"PHA01": "1679576722", "PHA02": "", "PHA03": "BB5851197"}
ZERO = Dispensing({"PAT07": "REPORT", "PAT08": "ZERO", "DSP05": "20260612"})
FUTURE_ZERO = Dispensing({**ZERO.values, "DSP05": "20260714"})


async def register_chain(bench: HandlerBench) -> None:
    """Register three pharmacies, of which the first two share a contact. The sender has no address of its own."""
    bench.programme = replace(bench.programme, submitters={})
    for pharmacy, contact in ((PHARMACY, "north"), (SECOND, "north"), (THIRD, "south")):
        await register(
            bench, dea=pharmacy["PHA03"], npi=pharmacy["PHA01"], ncpdp=None, contact_email=f"{contact}@example.org"
        )


def last_email_to(bench: HandlerBench, contact: str) -> Preview:
    return build_preview([mail for mail in bench.written if mail.recipient == f"{contact}@example.org"][-1])


async def test_a_rejected_zero_report_is_not_hidden_by_another_pharmacy_s_records(bench: HandlerBench) -> None:
    await register_chain(bench)
    blocks = [(PHARMACY, [dispensing("1")]), (SECOND, [ZERO]), (THIRD, [dispensing("2")])]
    source = {"IS01": "1", "IS02": "CHAIN", "IS03": "#20260612#-#20260714#"}
    report = await hand_in(bench, write_transaction("4.2B", "T1", CREATED, blocks, source=source))
    assert report["zero_reports_in_error"] == 1
    north = last_email_to(bench, "north")
    assert north.subject.startswith("Action needed: your zero report was rejected")
    assert "Include only" not in north.text
    assert last_email_to(bench, "south").subject.startswith("Your record was accepted")
    for numbers, status in (
        (["AB1234563", "AS1234563"], "partly_accepted"),
        (["AS1234563"], "refused"),
        (["BB5851197"], "accepted"),
    ):
        assert restrict_result(report, numbers)["status"] == status


async def test_a_rejected_zero_report_is_not_hidden_by_the_same_pharmacy_s_records(bench: HandlerBench) -> None:
    await register_chain(bench)
    blocks = [(PHARMACY, [dispensing("1"), FUTURE_ZERO]), (THIRD, [dispensing("2")])]
    await hand_in(bench, write_transaction("4.2B", "T1", CREATED, blocks))
    assert last_email_to(bench, "north").subject.startswith("Action needed: your zero report was rejected")
    assert last_email_to(bench, "south").subject.startswith("Your record was accepted")


async def test_a_rejected_void_counts_only_against_its_own_pharmacy(bench: HandlerBench) -> None:
    await register_chain(bench)
    bench.programme = replace(bench.programme, policy=Policy(check_severities={"R29": "error"}))
    blocks = [(PHARMACY, [dispensing("1")]), (THIRD, [dispensing("2"), dispensing("3", "02")])]
    report = await hand_in(bench, write_transaction("4.2B", "T1", CREATED, blocks))
    assert last_email_to(bench, "north").subject.startswith("Your record was accepted")
    south = last_email_to(bench, "south")
    assert south.subject.startswith("Action needed: 1 correction matched no record")
    assert "1 of 2 records was rejected" in south.text
    assert restrict_result(report, ["AB1234563"])["status"] == "accepted"
    assert (
        restrict_result(report, ["BB5851197"])["text"] == "1 of 2 records was rejected. Please correct and resubmit it."
    )


@pytest.mark.parametrize(("severity", "status"), [("error", "refused"), ("warning", "accepted")])
async def test_an_unlisted_void_counts_like_a_listed_one(bench: HandlerBench, severity: Setting, status: str) -> None:
    await register_chain(bench)
    bench.programme = replace(bench.programme, policy=Policy(check_severities={"R29": severity}, faults_listed_max=1))
    blocks = [(PHARMACY, [dispensing("1", "02")]), (THIRD, [dispensing("2", "02")])]
    report = await hand_in(bench, write_transaction("4.2B", "T1", CREATED, blocks))
    assert restrict_result(report, ["BB5851197"])["status"] == status


@pytest.mark.parametrize(
    ("second", "third", "status", "text"),
    [
        (dispensing("2"), FUTURE_ZERO, "refused", "The zero report was rejected."),
        (ZERO, FUTURE_ZERO, "accepted", "A zero report in this file was rejected, and we cannot show here whether"),
        (ZERO, ZERO, "accepted", "The zero report was accepted."),
        (FUTURE_ZERO, dispensing("3"), "accepted", "The record was accepted."),
    ],
)
async def test_other_errors_do_not_hide_a_rejected_zero_report(
    bench: HandlerBench, second: Dispensing, third: Dispensing, status: str, text: str
) -> None:
    await register_chain(bench)
    bench.programme = replace(bench.programme, policy=Policy(faults_listed_max=1))
    blocks = [(PHARMACY, [dispensing(number, DSP09="0") for number in "89"]), (SECOND, [second]), (THIRD, [third])]
    part = restrict_result(await hand_in(bench, write_transaction("4.2B", "T1", CREATED, blocks)), ["BB5851197"])
    assert part["status"] == status
    assert str(part["text"]).startswith(text)


async def test_other_errors_do_not_hide_that_a_fill_may_need_a_review(bench: HandlerBench) -> None:
    await register_chain(bench)
    bench.programme = replace(bench.programme, policy=Policy(faults_listed_max=1))
    twice = [dispensing("3"), dispensing("3", DSP09="7")]
    blocks = [(PHARMACY, [dispensing("1", DSP09="0")]), (SECOND, [dispensing("2")]), (THIRD, twice)]
    report = await hand_in(bench, write_transaction("4.2B", "T1", CREATED, blocks))
    assert last_email_to(bench, "south").subject.startswith("Review needed")
    assert "Some fills in this file need a review" in str(restrict_result(report, ["BB5851197"])["text"])
    assert restrict_result(report, ["AS1234563"])["text"] == "The record was accepted."


async def test_other_errors_do_not_hide_an_unmatched_void(bench: HandlerBench) -> None:
    await register_chain(bench)
    bench.programme = replace(bench.programme, policy=Policy(faults_listed_max=1))
    blocks = [(PHARMACY, [dispensing("1", DSP09="0")]), (THIRD, [dispensing("2", "02")])]
    report = await hand_in(bench, write_transaction("4.2B", "T1", CREATED, blocks))
    assert "your voids matched no record" in str(restrict_result(report, ["BB5851197"])["text"])
    assert "void" not in str(restrict_result(report, ["AB1234563"])["text"])


async def test_a_repeated_void_is_not_called_a_rejected_zero_report(bench: HandlerBench) -> None:
    bench.programme = replace(bench.programme, policy=Policy(check_severities={"R29": "error"}))
    await hand_in(bench, file("T1", dispensing("1")))
    await hand_in(bench, file("T2", dispensing("1", "02")))
    await hand_in(bench, file("T3", dispensing("1", "02"), dispensing("2")))
    assert build_preview(bench.written[-1]).subject.startswith("Action needed: a void matched no record")


async def test_a_complete_void_with_a_warning_about_its_header_is_not_called_partial(bench: HandlerBench) -> None:
    await hand_in(bench, file("T1", dispensing("1")))
    report = await hand_in(bench, write_void("4.2B", "T1", bench.now.astimezone(CREATED.tzinfo) + timedelta(hours=4)))
    assert (report["voided"], [fault[:2] for fault in faults(report)]) == (1, [("F12", "warning")])
    preview = build_preview(bench.written[-1])
    for part in (preview.text, preview.html):
        assert "As you requested, the records in file T1 have been voided." in " ".join(part.split())


@pytest.mark.parametrize(("day", "errors"), [("20260612", "0 errors"), ("20260714", "1 error")])
async def test_the_subject_of_a_test_zero_report_counts_no_warnings(bench: HandlerBench, day: str, errors: str) -> None:
    await hand_in(bench, as_test(file("T1", Dispensing({**ZERO.values, "DSP05": day}))))
    assert build_preview(bench.written[-1]).subject.startswith(f"Test file results: {errors} ")


@pytest.mark.parametrize(("rejected", "listed"), [(30, 30), (101, 100)])
async def test_a_reminder_says_if_it_omits_records(bench: HandlerBench, rejected: int, listed: int) -> None:
    await register(bench)
    await hand_in(bench, file("T1", *(dispensing(str(number), DSP09="0") for number in range(1, rejected + 1))))
    await bench.sweep(bench.today + timedelta(days=1), "error_reminders")
    preview = build_preview(bench.written[-1])
    for part in (preview.text, preview.html):
        text = " ".join(part.split())
        assert f"faults.csv lists {listed}." in text
        assert ("may not name every record" in text) == (listed < rejected)
