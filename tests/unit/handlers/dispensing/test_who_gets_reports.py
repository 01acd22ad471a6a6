"""A report goes to the sender's address, or else to the pharmacy's (rule 47)."""

from datetime import timedelta

import pytest

from messages.dispensation import DispensationFileSubmitted, DispensationFileUploaded
from messages.dispenser import DispenserClosed
from notifier.render import build_preview
from tests.helpers.asap_writer import write_transaction
from tests.helpers.pharmacy_files import CREATED, PHARMACY, dispensing, file, hand_in, register
from tests.unit.handlers.bench import HandlerBench

OTHER = {"PHA01": "", "PHA02": "", "PHA03": "AS1234563", "PHA04": "OTHER PHARMACY"}
OWN, OTHERS = "pharmacy@example.org", "other@example.org"
BAD = {"DSP09": "none"}


async def test_rule_47_a_pharmacy_gets_the_report_of_a_sender_without_an_address(bench: HandlerBench) -> None:
    """And the reminders."""
    await register(bench, submitters=("new",))
    await hand_in(bench, file("T1", dispensing("1", **BAD)), sender="new")
    assert bench.sent == [("submission.status_report", OWN)]
    await bench.sweep(bench.today + timedelta(days=1), "error_reminders")
    assert bench.sent == [("submission.error_reminder", OWN)]


async def test_rule_47_each_pharmacy_reads_of_its_own_records_only(bench: HandlerBench) -> None:
    """One file of two pharmacies causes two emails."""
    await register(bench, submitters=("new",))
    await register(bench, dea="AS1234563", npi=None, ncpdp=None, contact_email=OTHERS, submitters=("new",))
    both = [(PHARMACY, [dispensing("700111", **BAD)]), (OTHER, [dispensing("700222", **BAD), dispensing("700333")])]
    await hand_in(bench, write_transaction("4.2B", "T1", CREATED, both), sender="new")
    first, second = (build_preview(mail) for mail in bench.written[-2:])
    assert [first.to, second.to] == [OWN, OTHERS]
    assert "700111" in first.text
    assert "700222" not in first.text
    assert "700222" in second.text
    assert "700111" not in second.text
    assert [dict(one.facts)["faults_total"] for one in bench.mails] == [1, 1]


async def test_rule_47_the_only_contact_of_a_sender_gets_the_report_on_a_failed_file(bench: HandlerBench) -> None:
    """Such a file names no pharmacy. With two contacts, nobody gets it."""
    await register(bench, submitters=("new",))
    await hand_in(bench, b"no such file", sender="new")
    assert bench.sent == [("submission.failed", OWN)]
    await register(bench, dea="AS1234563", npi=None, ncpdp=None, contact_email=OTHERS, submitters=("new",))
    await hand_in(bench, b"no such file", sender="new")
    assert bench.sent == []


async def test_rule_61_a_foreign_file_causes_no_mail(bench: HandlerBench) -> None:
    """Its sender gets the answer."""
    await register(bench, submitters=("gateway",))
    await bench.send(DispensationFileSubmitted(body=file("T1", dispensing("1"))), sender="stranger")
    assert bench.sent == []


async def test_rule_47_the_digest_lists_senders_whose_reports_reached_nobody(bench: HandlerBench) -> None:
    for number in range(3):
        await hand_in(bench, file(f"T{number}", dispensing(f"{number}")), sender="new")
    await hand_in(bench, file("T9", dispensing("9")))
    await bench.sweep(bench.today + timedelta(days=1), "administrators_digest")
    assert bench.digest == {
        "File status reports with no recipient (1)": ["new: 3 file status reports not sent"],
        "Prescriptions with unrecognized drug codes (4)": ["4 prescriptions with 1 unrecognized drug code"],
        "Audit trail checkpoint": await bench.audit_checkpoint(),
    }


async def test_rule_47_who_uploads_a_file_gets_its_report_and_reminders(bench: HandlerBench) -> None:
    """Also if the sender has an address of its own."""
    await register(bench)
    for content, notice in ((b"no such file", "failed"), (file("T1", dispensing("1", **BAD)), "status_report")):
        await bench.send(DispensationFileUploaded(contact=OWN, content=content), sender="gateway")
        assert bench.sent == [(f"submission.{notice}", OWN)]
    await bench.sweep(bench.today + timedelta(days=1), "error_reminders")
    assert bench.sent == [("submission.error_reminder", OWN)]


@pytest.mark.parametrize("closes_in_days", [60, -1])
async def test_rule_47_a_pharmacy_s_failed_file_is_not_shown_to_the_sender_s_other_pharmacy(
    bench: HandlerBench, closes_in_days: int
) -> None:
    await register(bench, submitters=("new",))
    await register(bench, dea="AS1234563", npi=None, ncpdp=None, contact_email=OTHERS, submitters=("new",))
    await bench.send(DispenserClosed(dispenser="AB1234563", closed_on=bench.today + timedelta(days=closes_in_days)))
    await hand_in(bench, file("T1", dispensing("1"), dispensing("2"))[:-40], sender="new")
    assert bench.sent == [("submission.failed", OWN)]
    await bench.sweep(bench.today + timedelta(days=1), "error_reminders")
    assert bench.sent == [("submission.error_reminder", OWN)]
