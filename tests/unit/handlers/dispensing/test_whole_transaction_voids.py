"""TH03 = 04 voids all records of an earlier transaction (rules 47, 49)."""

from datetime import date

from notifier.render import build_preview
from tests.helpers.asap_writer import write_transaction, write_void, write_zero_report
from tests.helpers.pharmacy_files import CREATED, PHARMACY, dispensing, faults, file, hand_in, kept, register
from tests.unit.handlers.bench import HandlerBench

OTHER = PHARMACY | {"PHA01": "1245319599", "PHA02": "0700012", "PHA03": "AS1234563", "PHA04": "SAMPLE PHARMACY"}


async def test_rule_49_the_report_counts_what_was_voided(bench: HandlerBench) -> None:
    """In the answer and in the email."""
    await hand_in(bench, file("T1", dispensing("1"), dispensing("2")))
    report = await hand_in(bench, write_void("4.2B", "T1", CREATED))
    assert (report["verdict"], report["voided"], report["voids_not_found"], report["faults"]) == ("void", 2, 0, [])
    assert [notice for notice, _ in bench.sent] == ["submission.status_report"]
    facts = bench.mails[0].facts
    assert (facts["outcome"], facts["voided"], facts["pharmacies"]) == ("voided", 2, [])


async def test_check_r29_an_unknown_transaction_causes_a_warning(bench: HandlerBench) -> None:
    """The number may be misspelt."""
    report = await hand_in(bench, write_void("4.2B", "T9", CREATED))
    assert (report["voided"], report["voids_not_found"]) == (0, 1)
    assert faults(report) == [("R29", "warning", None)]
    assert report["faults"][0]["field"] == "TH02"


async def test_rule_49_a_void_sent_again_gets_the_same_report(bench: HandlerBench) -> None:
    """Without a second email. If its transaction was unknown, the void is tried again (rule 48)."""
    assert (await hand_in(bench, write_void("4.2B", "T1", CREATED)))["voids_not_found"] == 1
    await hand_in(bench, write_void("4.2B", "T2", CREATED))
    await hand_in(bench, file("T2", dispensing("1")))
    await hand_in(bench, file("T3", dispensing("2"), dispensing("3")))
    report = await hand_in(bench, write_void("4.2B", "T3", CREATED))
    assert report["voided"] == 2
    assert await hand_in(bench, write_void("4.2B", "T3", CREATED)) == report
    assert bench.sent == []
    again = await hand_in(bench, write_void("4.2B", "T2", CREATED))
    assert (again["voids_not_found"], again["faults"]) == (0, [])


async def test_rule_47_a_void_closes_the_errors_of_its_transaction(bench: HandlerBench) -> None:
    """In any order."""
    await hand_in(bench, file("T1", dispensing("1", DSP09="none"), dispensing("2")))
    await hand_in(bench, write_void("4.2B", "T1", CREATED))
    await hand_in(bench, write_void("4.2B", "T2", CREATED))
    await hand_in(bench, file("T2", dispensing("3", DSP09="none"), dispensing("4")))
    assert await bench.sweep(date(2026, 6, 16), "error_reminders") == []


async def test_rule_49_a_zero_report_cannot_be_withdrawn(bench: HandlerBench) -> None:
    zero = write_zero_report("4.2B", "Z1", CREATED, PHARMACY, begins_on=CREATED.date(), ends_on=CREATED.date())
    await hand_in(bench, zero)
    report = await hand_in(bench, write_void("4.2B", "Z1", CREATED))
    assert (report["voided"], report["voids_not_found"]) == (0, 0)
    assert "A zero report cannot be voided" in report["faults"][0]["message"]


async def test_rule_61_a_void_leaves_records_of_dispensers_that_the_sender_lost(bench: HandlerBench) -> None:
    """After the register is corrected, the void can be sent again."""
    await register(bench)
    await register(bench, dea=OTHER["PHA03"], npi=OTHER["PHA01"], ncpdp=None)
    blocks = [(PHARMACY, [dispensing("1")]), (OTHER, [dispensing("2"), dispensing("3", DSP09="none")])]
    await hand_in(bench, write_transaction("4.2B", "T1", CREATED, blocks))
    await register(bench, dea=OTHER["PHA03"], npi=OTHER["PHA01"], ncpdp=None, submitters=("other",))
    report = await hand_in(bench, write_void("4.2B", "T1", CREATED))
    assert report["voided"] == 1
    assert "Partially voided." in " ".join(build_preview(bench.written[-1]).text.split())
    assert faults(report) == [("R21", "error", None)]
    assert await kept(bench, "prescription_number, state") == [("1", "voided"), ("2", "active")]
    assert await bench.sweep(date(2026, 6, 16), "error_reminders") == []
    await register(bench, dea=OTHER["PHA03"], npi=OTHER["PHA01"], ncpdp=None)
    assert len(await bench.sweep(date(2026, 6, 17), "error_reminders")) == 1
    assert (await hand_in(bench, write_void("4.2B", "T1", CREATED)))["voided"] == 1
    assert await kept(bench, "prescription_number, state") == [("1", "voided"), ("2", "voided")]
