"""A list of JSON records is handled like a file (rules 45 to 49)."""

from datetime import UTC, datetime, timedelta

from handlers.outcomes import Done, Refuse
from tests.helpers.pharmacy_files import (
    NERVE,
    UNLISTED,
    counts_above_zero,
    dispensing,
    faults,
    file,
    hand_in,
    json_record,
    kept,
    load_drugs,
    register,
)
from tests.unit.handlers.bench import HandlerBench
from tests.unit.handlers.dispensing.json_submissions import hand_in_list, hand_in_one


async def test_rule_47_each_record_has_its_outcome_in_the_report(bench: HandlerBench) -> None:
    """A wrong one is named by place, prescription and field."""
    report = await hand_in_list(bench, "L1", json_record("1"), json_record("2", days_supply=0), json_record("1"))
    assert counts_above_zero(report) == {"stored": 1, "duplicates": 1, "with_errors": 1}
    (fault,) = report["faults"]
    assert (fault["check"], fault["line"], fault["prescription"], fault["field"]) == ("R12", 2, "2", "days_supply")
    assert fault["for_vendor"] == "Record 2, days_supply (Days Supply): found 0; expected a number from 1 to 999."
    assert fault["message"].endswith(
        "Then resubmit only this prescription, as it stands now, in a new file. It has not been accepted yet."
    )
    assert bench.sent == [("submission.status_report", "files@example.org")]


async def test_check_f11_a_list_sent_again_changes_nothing(bench: HandlerBench) -> None:
    """The report is the same, without a second email. Another list with its number fails."""
    first = await hand_in_list(bench, "L1", json_record("1"))
    assert await hand_in_list(bench, "L1", json_record("1")) == first
    assert bench.sent == []
    other = await hand_in_list(bench, "L1", json_record("1"), json_record("2"))
    assert (other["verdict"], other["pharmacies"]) == ("failed", [])
    assert [fault["field"] for fault in other["faults"]] == ["transaction"]
    assert bench.sent == [("submission.failed", "files@example.org")]


async def test_rule_48_files_lists_and_single_records_share_their_identity(bench: HandlerBench) -> None:
    """A record is stored once, however it arrives."""
    await hand_in(bench, file("T1", dispensing("1")))
    report = await hand_in_list(bench, "L1", json_record("1", dispenser={"dea": "ab1234563"}), json_record("2"))
    assert report["pharmacies"][0]["duplicates"] == 1
    assert await hand_in_one(bench, json_record("2")) == Done({"verdict": "duplicate"})


async def test_rule_49_new_revise_and_void_of_one_list_take_effect_in_its_order(bench: HandlerBench) -> None:
    other = {"dispenser": {"dea": "AS1234563"}}
    report = await hand_in_list(
        bench, "L1", json_record("1"), json_record("1", **other), json_record("1", status="void"),
        json_record("1", status="revise", days_supply=3), json_record("9", status="void", **other),
    )  # fmt: skip
    first, second = report["pharmacies"]
    assert (first["stored"], first["voided"], first["total"]) == (2, 1, 3)
    assert (second["stored"], second["voids_not_found"]) == (1, 1)
    assert await kept(bench, "dispenser, state, days_supply") == [
        ("AB1234563", "active", 3), ("AS1234563", "active", 10), ("AS1234563", "voided", 10)
    ]  # fmt: skip


async def test_checks_of_the_register_hold_for_lists_and_single_records(bench: HandlerBench) -> None:
    """They use the names of JSON."""
    await load_drugs(bench)
    await register(bench, submitters=("gateway",))
    no_dea = {"npi": "1234567893", "last_name": "PRESCRIBER", "first_name": "SAM"}
    records = [
        json_record("1", product_id=UNLISTED),
        json_record("2", prescriber=no_dea),
        json_record("3", filled_on="2026-06-11"),
        json_record("4", product_id=NERVE, days_supply=2),
    ]
    report = await hand_in_list(bench, "L1", *records)
    assert faults(report) == [
        ("R09", "warning", "1"),
        ("R22", "error", "2"),
        ("R28", "warning", "4"),
        ("R31", "warning", "3"),
    ]
    assert [fault["field"] for fault in report["faults"]] == [
        "product_id",
        "prescriber.dea",
        "days_supply",
        "filled_on",
    ]
    again = [json_record(f"1{place}", **{k: v for k, v in one.items() if k != "prescription_number"})
             for place, one in enumerate(records)]  # fmt: skip
    outcomes = [await hand_in_one(bench, one) for one in again]
    assert [one.code for one in outcomes if isinstance(one, Refuse)] == ["R22"]
    warned = [one.result["warnings"][0]["check"] for one in outcomes if isinstance(one, Done) and one.result]  # type: ignore[index,call-overload]
    assert warned == ["R09", "R31", "R28"]
    assert await kept(bench, "marks") == [("",), ("",), ("late",), ("not_reportable",), ("late",), ("not_reportable",)]
    foreign = await hand_in_one(bench, json_record("5"), sender="other")
    assert isinstance(foreign, Refuse)
    assert (foreign.code, foreign.field) == ("R21", "dispenser.dea")


async def test_rule_49_an_older_list_does_not_overwrite_a_newer_file(bench: HandlerBench) -> None:
    await hand_in(bench, file("T1", dispensing("1", DSP10="20")))
    newer = datetime(2026, 6, 15, 14, 30, tzinfo=UTC)
    await hand_in_list(bench, "L2", json_record("1", status="revise", days_supply=7), created_at=newer)
    report = await hand_in_list(
        bench, "L3", json_record("1", status="revise", days_supply=9), created_at=newer - timedelta(minutes=10)
    )
    assert counts_above_zero(report) == {"revised": 1}
    assert await kept(bench, "state, days_supply") == [("active", 7)]


async def test_rule_47_a_dispenser_at_fault_is_named_once_and_none_of_its_records_is_stored(
    bench: HandlerBench,
) -> None:
    """Records of other dispensers are stored."""
    wrong = {"dispenser": {"dea": "AB1234567"}}
    report = await hand_in_list(bench, "L1", json_record("1", **wrong), json_record("2"), json_record("3", **wrong))
    assert faults(report) == [("R17", "error", None)]
    assert [(one["stored"], one["with_errors"], one["total"]) for one in report["pharmacies"]] == [(0, 2, 2), (1, 0, 1)]
    cursor = await bench.store._reader.execute(
        "SELECT dispenser, prescription_number, checks FROM open_errors ORDER BY 2"
    )
    assert [tuple(row) for row in await cursor.fetchall()] == [("", "1", "R17"), ("", "3", "R17")]
