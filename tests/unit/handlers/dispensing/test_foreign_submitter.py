"""Only registered submitters may send for a dispenser (check R21, rule 61)."""

import json
from typing import Any

import pytest

from handlers.outcomes import Done, Refuse
from messages.dispensation import DispensationFileSubmitted, DispensationRecordsSubmitted, DispensationRecordSubmitted
from messages.message import Message
from tests.helpers.asap_writer import write_transaction, write_zero_report
from tests.helpers.pharmacy_files import (
    CREATED,
    PHARMACY,
    counts_above_zero,
    dispensing,
    faults,
    file,
    hand_in,
    json_record,
    kept,
    register,
)
from tests.unit.handlers.bench import HandlerBench
from tests.unit.handlers.conftest import OpenBench

OTHERS = {"PHA01": "1245319599", "PHA02": "0700012", "PHA03": "AS1234563", "PHA04": "SAMPLE PHARMACY"}


async def refused(bench: HandlerBench, message: Message) -> tuple[Refuse, dict[str, Any]]:
    """Send it as another gateway. Return the refusal and its report."""
    outcome = await bench.send(message, sender="other")
    assert isinstance(outcome, Refuse)
    assert outcome.keeps_writes == (outcome.code != "R21"), "a report is kept, and has a code of its own"
    return outcome, dict(outcome.result or {})


def record_list(*records: dict[str, Any]) -> DispensationRecordsSubmitted:
    written = {"transaction": "L1", "created_at": CREATED.isoformat(), "records": records}
    return DispensationRecordsSubmitted.model_validate_json(json.dumps(written))


async def test_rule_61_only_its_submitters_may_send_for_a_dispenser(bench: HandlerBench) -> None:
    """The report names the reason. Any number of the dispenser counts."""
    await register(bench, submitters=("gateway",))
    body = file("T1", dispensing("1"), dispensing("2", DSP09="none"))
    refusal, report = await refused(bench, DispensationFileSubmitted(body=body))
    assert refusal.code == "nothing_stored"
    assert faults(report) == [("R11", "error", "2"), ("R21", "error", None)]
    assert counts_above_zero(report) == {"with_errors": 2}
    assert await kept(bench) == []
    assert bench.sent == [], "the administrators' digest lists a sender without an address"
    assert counts_above_zero(await hand_in(bench, file("T1", dispensing("1"), PHA03="", PHA02=""))) == {"stored": 1}


async def test_rule_61_nobody_may_send_for_a_dispenser_without_submitters(bench: HandlerBench) -> None:
    """The answer to the registration warns of it."""
    registered = await register(bench, submitters=())
    assert isinstance(registered, Done)
    assert "No submitter is authorized to report" in str((registered.result or {})["warning"])
    await refused(bench, DispensationFileSubmitted(body=file("T1", dispensing("1"))))
    assert await kept(bench) == []


async def test_rule_61_a_list_and_a_record_are_refused_alike(bench: HandlerBench) -> None:
    """With the same check."""
    await register(bench, submitters=("gateway",))
    in_list, report = await refused(bench, record_list(json_record("1")))
    assert faults(report) == [("R21", "error", None)]
    alone, _ = await refused(bench, DispensationRecordSubmitted.model_validate_json(json.dumps(json_record("1"))))
    assert (in_list.code, alone.code, alone.field) == ("nothing_stored", "R21", "dispenser.dea")


async def test_rule_61_a_zero_report_is_refused_too(bench: HandlerBench) -> None:
    """It covers no day."""
    await register(bench, submitters=("gateway",))
    body = write_zero_report("4.2B", "Z1", CREATED, PHARMACY, begins_on=CREATED.date(), ends_on=CREATED.date())
    refusal, _ = await refused(bench, DispensationFileSubmitted(body=body))
    assert refusal.code == "zero_report_refused"
    assert bench.sent == [], "the administrators' digest lists a sender without an address"


async def test_rule_61_a_refused_file_can_be_sent_again(bench: HandlerBench) -> None:
    """With the same number, after the register was corrected (check F11)."""
    await register(bench, submitters=("gateway",))
    message = DispensationFileSubmitted(body=file("T1", dispensing("1")))
    for _ in range(2):
        await refused(bench, message)
    await register(bench, submitters=("gateway", "other"))
    accepted = await bench.send(message, sender="other")
    assert isinstance(accepted, Done)
    assert counts_above_zero(dict(accepted.result or {})) == {"stored": 1}


async def test_rule_61_the_allowed_part_of_a_file_is_stored(bench: HandlerBench) -> None:
    """The report names the rest."""
    await register(bench, submitters=("gateway",))
    await register(bench, dea=OTHERS["PHA03"], npi=OTHERS["PHA01"], ncpdp=None, submitters=("other",))
    both = [(PHARMACY, [dispensing("1")]), (OTHERS, [dispensing("2")])]
    report = await hand_in(bench, write_transaction("4.2B", "T1", CREATED, both), sender="other")
    assert [(one["stored"], one["with_errors"]) for one in report["pharmacies"]] == [(0, 1), (1, 0)]
    assert ("R21", "error", "DEA AB1234563") in [
        (fault["check"], fault["severity"], fault["pharmacy"]) for fault in report["faults"]
    ]


@pytest.mark.parametrize(("how", "expected"), [("warn", [("R21", "warning", None)]), ("accept", [])])
async def test_rule_61_can_be_a_warning_or_off(bench_of: OpenBench, how: str, expected: list[Any]) -> None:
    bench = await bench_of(unregistered_submitter=how)
    await register(bench, submitters=("gateway",))
    report = await hand_in(bench, file("T1", dispensing("1")), sender="other")
    assert (faults(report), counts_above_zero(report)) == (expected, {"stored": 1})


@pytest.mark.parametrize("npi", [PHARMACY["PHA01"], "1234567890"])
@pytest.mark.parametrize(("how", "expected"), [("refuse", ["AS1234563"]), ("warn", ["AB1234563", "AS1234563"])])
async def test_rule_61_a_pharmacy_is_not_shown_the_file_of_a_refused_sender(
    bench_of: OpenBench, how: str, expected: list[str], npi: str
) -> None:
    bench = await bench_of(unregistered_submitter=how)
    await register(bench, submitters=("gateway",))
    await register(bench, dea=OTHERS["PHA03"], npi=OTHERS["PHA01"], ncpdp=None, submitters=("other",))
    both = [(PHARMACY | {"PHA01": npi}, [dispensing("1")]), (OTHERS, [dispensing("2")])]
    await hand_in(bench, write_transaction("4.2B", "T1", CREATED, both), sender="other")
    cursor = await bench.store._reader.execute("SELECT number FROM submission_pharmacies ORDER BY number")
    assert [number for (number,) in await cursor.fetchall()] == expected
