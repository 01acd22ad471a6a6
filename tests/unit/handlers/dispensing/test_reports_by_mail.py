"""The email about a submission: its counts add up, and long lists are attached (rules 46, 47)."""

import csv
import email
import email.policy
import io
import re
from dataclasses import replace
from datetime import date

import pytest

from handlers.program.policy import Policy
from messages.dispensation import DispensationFileSubmitted
from notifier.render import Preview, build_preview
from tests.helpers.asap_writer import Dispensing, write_transaction, write_void, write_zero_report
from tests.helpers.pharmacy_files import CREATED, PHARMACY, as_test, dispensing, file, hand_in, register
from tests.unit.handlers.bench import HandlerBench

BAD = {"DSP09": "none"}
DAY = date(2026, 6, 14)


async def emails_about(bench: HandlerBench, body: bytes, file_name: str = "example.dat") -> list[Preview]:
    """Return the emails that a file caused, as readers see them."""
    before = len(bench.written)
    await bench.send(DispensationFileSubmitted(body=body), sender="gateway", file_name=file_name)
    return [build_preview(mail) for mail in bench.written[before:]]


async def text_of(bench: HandlerBench, body: bytes) -> tuple[str, str]:
    """Return subject and text of the only email. The HTML must have the same words."""
    (preview,) = await emails_about(bench, body)
    return preview.subject, " ".join(preview.text.split())


def counted(text: str) -> dict[str, int]:
    """Return the counts of a report without zeros."""
    names = (
        "Total records",
        "New",
        "Revised",
        "Voided",
        "Voids with no matching record",
        "Duplicates (previously submitted)",
        "Rejected",
    )
    found = {name: re.findall(rf"{re.escape(name)}: (\d+)", text) for name in names}
    return {name: int(numbers[0]) for name, numbers in found.items() if numbers}


def attached(bench: HandlerBench) -> dict[str, list[list[str]]]:
    """Return the attached files as rows."""
    message = email.message_from_bytes(bench.written[-1].content, policy=email.policy.default)
    return {
        str(part.get_filename()): list(csv.reader(io.StringIO(part.get_content())))
        for part in message.iter_attachments()
    }


def pharmacies(number: int) -> list[dict[str, str]]:
    """Return so many pharmacies with an NCPDP number, but without a DEA number."""
    return [{**PHARMACY, "PHA02": f"{7000000 + at:07}"} for at in range(number)]


def zeros(number: int) -> bytes:
    """Return one file with zero reports of so many pharmacies."""
    zero = Dispensing({"PAT07": "REPORT", "PAT08": "ZERO", "DSP05": "20260614"})
    source = {"IS01": "1234567893", "IS02": "CHAIN", "IS03": "#20260612#-#20260614#"}
    return write_transaction("4.2B", "Z1", CREATED, [(one, [zero]) for one in pharmacies(number)], source=source)


async def test_rule_47_zero_reports_of_many_pharmacies_are_confirmed_in_one_mail(bench: HandlerBench) -> None:
    """The attached file has all of them."""
    (preview,) = await emails_about(bench, zeros(200))
    assert preview.subject == "Zero report accepted – example.dat"
    assert " ".join(preview.text.split()).count("Friday, June 12, 2026 through Sunday, June 14, 2026") == 25
    assert preview.html.count("Friday, June 12, 2026 through Sunday, June 14, 2026") == 25
    assert "Only 25 pharmacies are shown. The attached file pharmacies.csv lists all 200." in " ".join(
        preview.text.split()
    )
    head, *rows = attached(bench)["pharmacies.csv"]
    assert head == ["dea", "ncpdp", "npi", "begins_on", "ends_on"]
    assert [row[1:] for row in rows] == [
        [one["PHA02"], "1234567893", "2026-06-12", "2026-06-14"] for one in pharmacies(200)
    ]


async def test_rule_47_a_zero_report_of_one_day_and_pharmacy_needs_no_file(bench: HandlerBench) -> None:
    """No line has more than 76 columns."""
    (preview,) = await emails_about(
        bench, write_zero_report("4.2B", "Z1", CREATED, PHARMACY, begins_on=DAY, ends_on=DAY)
    )
    assert preview.subject == "Zero report accepted – example.dat"
    assert "DEA AB1234563 · NCPDP 0700004 · NPI 1234567893: Sunday, June 14," in preview.text
    assert "received on Monday, June 15, 2026, 11:00 AM EDT" in " ".join(preview.text.split())
    assert attached(bench) == {}
    assert max(map(len, preview.text.splitlines())) <= 76


async def test_rule_47_the_counts_add_up_to_the_total(bench: HandlerBench) -> None:
    await emails_about(bench, file("T1", dispensing("1"), dispensing("2"), dispensing("3")))
    body = file(
        "T2", dispensing("1"), dispensing("2", "01", DSP10="11"), dispensing("3", "02"), dispensing("4", "02"),
        dispensing("5"), dispensing("6", "01"), dispensing("7", **BAD),
    )  # fmt: skip
    _, text = await text_of(bench, body)
    total, *others = counted(text).values()
    assert (total, others) == (7, [2, 1, 1, 1, 1, 1])
    assert sum(others) == total


async def test_rule_47_many_pharmacies_are_counted_together_and_one_line_each(bench: HandlerBench) -> None:
    """Those with errors come first. The attached file has all of them."""
    body = write_transaction(
        "4.2B", "T1", CREATED,
        [(one, [dispensing(f"{at}", **(BAD if at == 29 else {}))]) for at, one in enumerate(pharmacies(30))],
    )  # fmt: skip
    (preview,) = await emails_about(bench, body, file_name="")
    assert preview.subject == "Action needed: 1 of 30 records rejected – file T1"
    text = " ".join(preview.text.split())
    assert "All 30 pharmacies New: 29 Rejected: 1 Total records: 30" in text
    lines = re.findall(r"NCPDP (\d+) · NPI \d+: 1 record(, 1 rejected)?", text)
    assert (len(lines), lines[0]) == (25, ("7000029", ", 1 rejected"))
    assert "Only 25 pharmacies are shown. The attached file pharmacies.csv lists all 30." in text
    assert len(attached(bench)["pharmacies.csv"]) == 31


async def test_check_f14_a_test_file_is_never_said_to_be_stored(bench: HandlerBench) -> None:
    subject, text = await text_of(bench, as_test(file("T1", dispensing("1"), dispensing("2", **BAD))))
    assert subject == "Test file results: 1 error – example.dat"
    assert "We checked your test file. Because it was a test, its records were not added" in text
    assert "Without errors: 1 With errors: 1 Total records: 2 " in text
    assert not re.search("New:|Duplicates|Voids", text)


async def test_rule_49_a_void_of_a_whole_transaction_says_how_many_were_withdrawn(bench: HandlerBench) -> None:
    """Sent again, it causes no email."""
    await emails_about(bench, file("T1", dispensing("1"), dispensing("2")))
    await emails_about(bench, file("T2", dispensing("3")))
    await emails_about(bench, file("T3", dispensing("2", "02"), dispensing("3", "02")))
    for of, told_first, says in (
        ("T1", "1 record voided – file T1", "As you requested, the records in file T1 have been voided."),
        ("T2", "No records voided – file T2", "The records in file T2 had already been voided."),
    ):
        subject, text = await text_of(bench, write_void("4.2B", of, CREATED))
        assert subject == told_first
        assert says in text
        assert "Total records" not in text
        assert await emails_about(bench, write_void("4.2B", of, CREATED)) == []


async def test_rule_49_a_void_of_an_unknown_transaction_counts_no_record(bench: HandlerBench) -> None:
    """The email says what happens if the transaction still arrives."""
    subject, text = await text_of(bench, write_void("4.2B", "T9", CREATED))
    assert subject == "No records voided – file T9 was not found"
    assert "We have not received a file from you with transaction control number T9." in text
    assert "If the original file arrives later" in text
    assert "Total records" not in text


async def test_check_f11_the_mail_says_that_only_the_number_is_wrong(bench: HandlerBench) -> None:
    await emails_about(bench, file("T1", dispensing("1")))
    subject, text = await text_of(bench, file("T1", dispensing("2"), dispensing("3")))
    assert subject == "Action needed: duplicate transaction control number T1"
    assert "Please resubmit this file with a new transaction control number. Your earlier file is not affected." in text
    assert "Export the file again so that it is assigned a new control number." in text
    assert not re.search("could not use|Correct it", text)


@pytest.mark.parametrize(("body", "says"), [
    (file("T1", dispensing("1", **BAD)), "The record was rejected. Please correct and resubmit it."),
    (file("T1", dispensing("1")).replace(b"TT*T1", b"TT*T2"), "File rejected"),
])  # fmt: skip
async def test_rule_46_nothing_stored_is_said_first(bench: HandlerBench, body: bytes, says: str) -> None:
    """For a failed file, and if every record has an error."""
    (preview,) = await emails_about(bench, body)
    assert says in " ".join(preview.text.split())[:200]
    assert says in re.sub("<[^>]*>", "", preview.html)


@pytest.mark.parametrize(
    "last", [dispensing("last", **BAD), dispensing("last", "01")], ids=["its-own-fault", "found-beside-the-store"]
)
async def test_rule_47_errors_are_listed_before_any_number_of_warnings(bench: HandlerBench, last: Dispensing) -> None:
    bench.programme = replace(bench.programme, policy=Policy(check_severities={"R29": "error"}))
    body = file("T1", *(dispensing(f"{number}", PAT16="1") for number in range(150)), last)
    (preview,) = await emails_about(bench, body)
    text = " ".join(preview.text.split())
    assert "Only 100 of the 151 errors and warnings are shown, starting with the errors." in text
    assert "Prescription last, filled on June 12" in text
    assert sum(row[2] == "last" for row in attached(bench)["faults.csv"]) == 1
    assert (text.count("- Prescription "), len(attached(bench)["faults.csv"])) == (100, 152)
    assert "All of the errors and warnings are listed in the attached file" in text


async def test_rule_47_an_attachment_that_lacks_some_faults_says_so(bench: HandlerBench, monkeypatch) -> None:
    monkeypatch.setattr("handlers.dispensing.feedback.report_emails._ROWS_MAX", 120)
    _, text = await text_of(bench, file("T1", *(dispensing(f"{number}", PAT16="1") for number in range(150))))
    assert "120 of the errors and warnings are listed in the attached file" in text
    assert "complete list" in text
    assert len(attached(bench)["faults.csv"]) == 121


async def test_rule_47_warnings_that_need_a_review_come_before_routine_ones(bench: HandlerBench) -> None:
    await text_of(bench, file("T1", dispensing("2")))
    subject, text = await text_of(bench, file("T2", dispensing("1", PAT16="1"), dispensing("2", DSP10="5")))
    assert subject.startswith("Review needed")
    assert text.index("Prescription 2") < text.index("Prescription 1")


async def test_rule_47_a_fault_names_its_pharmacy_where_there_are_many(bench: HandlerBench) -> None:
    """Two pharmacies can use the same prescription number."""
    by_ncpdp = {**PHARMACY, "PHA03": "", "PHA02": "0700012"}
    late = dispensing("2", DSP05="20260611")
    unknown = dispensing("3", "01")
    both = [(PHARMACY, [dispensing("1", **BAD)]), (by_ncpdp, [dispensing("1", **BAD), late, unknown])]
    (preview,) = await emails_about(bench, write_transaction("4.2B", "T1", CREATED, both))
    text = " ".join(preview.text.split())
    assert "Prescription 1, filled on June 12, 2026, DEA AB1234563: " in text
    assert "Prescription 1, filled on June 12, 2026, NCPDP 0700012: " in text
    assert "1<br>June 12, 2026<br>DEA AB1234563" in preview.html
    header, *rows = attached(bench)["faults.csv"]
    named = [(row["check"], row["pharmacy"]) for row in (dict(zip(header, row, strict=True)) for row in rows)]
    assert named == [
        ("R11", "DEA AB1234563"), ("R11", "NCPDP 0700012"), ("R20", "NCPDP 0700012"), ("R29", "NCPDP 0700012"),
        ("R31", "NCPDP 0700012"),
    ]  # fmt: skip
    _, alone = await text_of(bench, file("T2", dispensing("9", **BAD)))
    assert "Prescription 9, filled on June 12, 2026: " in alone


@pytest.mark.parametrize("submitter", ["gateway", "another"])
async def test_a_pharmacy_is_named_only_to_those_who_report_for_it(bench: HandlerBench, submitter: str) -> None:
    await register(bench, name="Elm & <Oak>", submitters=(submitter,))
    (preview,) = await emails_about(bench, file("T1", dispensing("1")))
    assert ("Elm & <Oak> · DEA AB1234563" in preview.text) == (submitter == "gateway")
    assert "<Oak>" not in preview.html


@pytest.mark.parametrize("status", ["00", "02"])
async def test_rule_49_only_a_rejected_void_says_that_it_was_not_applied(bench: HandlerBench, status: str) -> None:
    await hand_in(bench, file("T1", dispensing("1", status, DSP06="")))
    report = build_preview(bench.written[-1])
    for part in (report.text, report.html):
        text = " ".join(part.split())
        assert ("resend the void, followed by each record" in text) == (status == "02")
        assert "It has not been accepted yet" not in text
