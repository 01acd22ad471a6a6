"""Checks that need the register, the drug table or deadlines (checks R21, R22, R28, R31; rules 40 to 44)."""

from collections import Counter
from datetime import UTC, date, datetime, timedelta
from typing import Any

import pytest
from pydantic import ValidationError

from handlers.outcomes import Defer, Done, Refuse
from handlers.program.policy import Policy
from messages.dispensation import DispensationFileSubmitted
from messages.dispenser import DispenserExemptionDeclared
from tests.helpers.pharmacy_files import (
    CREATED,
    NERVE,
    PHARMACY,
    RESCUE,
    UNLISTED,
    as_test,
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
from tests.unit.handlers.conftest import OpenBench
from tests.unit.handlers.dispensing.json_submissions import hand_in_list, hand_in_one


async def test_without_a_register_and_a_drug_table_these_checks_are_off(bench: HandlerBench) -> None:
    report = await hand_in(bench, file("T1", dispensing("1", PRE02=""), dispensing("2", DSP08=UNLISTED, DSP10="1")))
    assert counts_above_zero(report) == {"stored": 2}
    assert report["faults"] == []


async def test_check_r22_a_scheduled_drug_needs_the_prescribers_dea_number(bench: HandlerBench) -> None:
    """If both numbers are missing, check R23 reports it."""
    await load_drugs(bench)
    report = await hand_in(
        bench,
        file(
            "T1",
            dispensing("1", PRE02=""),
            dispensing("2", PRE02="", DSP08=NERVE),
            dispensing("3", PRE02="", PRE01=""),
            dispensing("4", PRE02="", DSP01="02"),
        ),
    )
    assert faults(report) == [("R23", "error", "3"), ("R22", "error", "1"), ("R29", "warning", "4")]
    assert counts_above_zero(report) == {"stored": 1, "with_errors": 2, "voids_not_found": 1}


async def test_rule_44_records_that_need_not_be_reported_are_marked(bench: HandlerBench) -> None:
    """Such as naloxone for an animal."""
    await load_drugs(bench)
    report = await hand_in(
        bench,
        file(
            "T1",
            dispensing("1", DSP10="2"),
            dispensing("2", DSP10="3"),
            dispensing("3", DSP08=NERVE, DSP10="2"),
            dispensing("4", DSP08=RESCUE, DSP10="1"),
            dispensing("5", DSP08=RESCUE, DSP10="1", PAT20="02", PAT23="REX"),
        ),
    )
    assert counts_above_zero(report) == {"stored": 5, "with_warnings": 3}
    marked = ("not_reportable", "R28")
    assert await kept(bench) == [marked, ("", ""), marked, ("", ""), marked]
    assert "No correction is needed" in report["faults"][0]["message"]


async def test_rule_44_an_ndc_not_in_the_table_is_stored_with_a_warning(bench: HandlerBench) -> None:
    """But not the number of a compound."""
    await load_drugs(bench)
    report = await hand_in(bench, file("T1", dispensing("1", DSP08=UNLISTED, PRE02="")))
    assert faults(report) == [("R09", "warning", "1")]
    assert counts_above_zero(report) == {"stored": 1, "with_warnings": 1}
    assert "call the program" in report["faults"][0]["message"]


@pytest.mark.parametrize(
    ("fields", "kind", "is_late"),
    [
        ({"DSP05": "20260612"}, "pharmacy", False),
        ({"DSP05": "20260611"}, "pharmacy", True),
        ({"DSP05": "20260611", "DSP17": "20260612"}, "pharmacy", False),
        ({"DSP05": "20260611"}, "veterinarian", False),
        ({"DSP05": "20260608", "DSP03": "20260608"}, "veterinarian", False),
        ({"DSP05": "20260607", "DSP03": "20260607"}, "veterinarian", True),
    ],
)
async def test_rule_40_a_late_record_is_stored_and_marked(
    bench: HandlerBench, fields: dict[str, str], kind: str, is_late: bool
) -> None:
    """The day sold counts, or else the day filled. A veterinarian has seven days."""
    await register(bench, dispenser_kind=kind)
    animal = {"PAT20": "02", "PAT23": "REX"} if kind == "veterinarian" else {}
    report = await hand_in(bench, file("T1", dispensing("1", **fields, **animal)))
    assert await kept(bench) == [("late", "R31") if is_late else ("", "")]
    assert counts_above_zero(report) == {"stored": 1} | ({"with_warnings": 1} if is_late else {})


@pytest.mark.parametrize("is_known", [False, True])
@pytest.mark.parametrize(("said", "mark"), [("07", ""), ("01", "late")])
async def test_rule_41_a_file_can_say_that_a_dispenser_is_a_veterinarian(
    bench_of: OpenBench, said: str, mark: str, is_known: bool
) -> None:
    """In PHA14. If the dispenser is registered, the register counts."""
    bench = await bench_of(check_severities={"R21": "warning"})
    if is_known:
        await register(bench, dea="AS1234563", npi=None, ncpdp=None)
    await hand_in(bench, file("T1", dispensing("1", DSP05="20260611"), version="5.0", PHA14=said))
    assert await kept(bench, "marks") == [(mark,)]


async def test_rule_40_a_void_and_a_revision_are_not_late(bench: HandlerBench) -> None:
    """A revision does not change the mark of its record."""
    old = {"DSP05": "20260601", "DSP03": "20260601"}
    bench.now = datetime(2026, 6, 2, 15, tzinfo=UTC)
    await hand_in(bench, file("T1", dispensing("1", **old), dispensing("3", **old), created_at=bench.now))
    bench.now = datetime(2026, 6, 15, 15, tzinfo=UTC)
    assert counts_above_zero(await hand_in(bench, file("T2", dispensing("2", **old)))) == {
        "stored": 1,
        "with_warnings": 1,
    }
    records = [dispensing("1", "01", **old), dispensing("2", "01", **old), dispensing("3", "02", **old)]
    report = await hand_in(bench, file("T3", *records))
    assert (counts_above_zero(report), report["faults"]) == ({"revised": 2, "voided": 1}, [])
    assert await kept(bench, "marks") == [("",), ("late",), ("",)]


async def test_rule_40_a_revision_that_is_stored_as_new_may_be_late(bench: HandlerBench) -> None:
    old = {"DSP05": "20260601", "DSP03": "20260601"}
    report = await hand_in(bench, file("T1", dispensing("1", "01", **old), dispensing("2", "01")))
    assert faults(report) == [("R29", "warning", "1"), ("R29", "warning", "2")]
    assert ["late" in fault["message"] for fault in report["faults"]] == [True, False]
    await hand_in(bench, file("T2", dispensing("1", "01", **old, DSP10="9"), created_at=CREATED + timedelta(hours=1)))
    outcome = await hand_in_one(
        bench, json_record("3", status="revise", filled_on="2026-06-01", written_on="2026-06-01")
    )
    assert isinstance(outcome, Done)
    assert await kept(bench, "marks, days_supply") == [("late", 9), ("", 10), ("late", 10)]


async def test_check_r29_a_revision_or_void_of_an_unknown_record_causes_a_warning(bench: HandlerBench) -> None:
    """The revision is stored as new (rule 49)."""
    report = await hand_in(bench, file("T1", dispensing("1", "01"), dispensing("2", "02"), dispensing("3", "01")))
    assert faults(report) == [("R29", "warning", "1"), ("R29", "warning", "2"), ("R29", "warning", "3")]
    assert counts_above_zero(report) == {"stored": 2, "voids_not_found": 1, "with_warnings": 2}
    assert [fault["line"] for fault in report["faults"]] == [5, 8, 11]
    assert report["faults"][1]["message"].startswith("No matching record was found to void.")


async def test_the_severity_of_a_check_is_a_setting(bench_of: OpenBench) -> None:
    """A late record is marked in any case."""
    late = dispensing("1", DSP05="20260611")
    bench = await bench_of(check_severities={"R31": "off"})
    assert (await hand_in(bench, file("T1", late)))["faults"] == []
    assert await kept(bench) == [("late", "")]


async def test_a_check_may_be_made_an_error(bench_of: OpenBench) -> None:
    """Then late records are not stored."""
    bench = await bench_of(check_severities={"R31": "error"})
    report = await hand_in(bench, file("T1", dispensing("1", DSP05="20260611", PAT20="02"), dispensing("2")))
    assert counts_above_zero(report) == {"stored": 1, "with_errors": 1}


async def test_a_check_can_be_a_warning(bench_of: OpenBench) -> None:
    """Then a wrong number of days is stored as it is."""
    bench = await bench_of(check_severities={"R05": "warning", "R12": "off", "R14": "warning"})
    await load_drugs(bench)
    await register(bench, facility="licensed_facility")
    bad = dispensing("1", DSP03="20260613", DSP10="1000")
    report = await hand_in(bench, file("T1", bad, dispensing("2", PAT18="")))
    assert counts_above_zero(report) == {"stored": 2, "with_warnings": 2}
    assert await kept(bench, "filled_on, quantity, days_supply") == [("2026-06-12", "30", 0), ("2026-06-12", "30", 10)]


@pytest.mark.parametrize("check", ["R02", "R03", "R08", "R11", "R18", "X01"])
def test_rule_48_an_impossible_setting_is_found_at_the_start(check: str) -> None:
    with pytest.raises(ValidationError, match=check):
        Policy(check_severities={check: "warning"})


async def test_check_r21_an_unknown_dispenser_is_one_error(bench: HandlerBench) -> None:
    """Not one for each record. None of its records is stored, because anybody could invent them."""
    assert counts_above_zero(await hand_in(bench, file("T0", dispensing("0")))) == {
        "stored": 1
    }  # there is no register yet
    await register(bench, dea="AS1234563", npi=None, ncpdp=None)
    report = await hand_in(bench, file("T1", dispensing("1"), dispensing("2")))
    assert faults(report) == [("R21", "error", None)]
    assert counts_above_zero(report) == {"with_errors": 2}
    assert len(await kept(bench)) == 1


async def test_check_r21_can_be_a_warning(bench_of: OpenBench) -> None:
    """Then the records are stored."""
    bench = await bench_of(check_severities={"R21": "warning"})
    await register(bench, dea="AS1234563", npi=None, ncpdp=None)
    report = await hand_in(bench, file("T1", dispensing("1"), dispensing("2")))
    assert faults(report) == [("R21", "warning", None)]
    assert counts_above_zero(report) == {"stored": 2}


OTHER = {"dea": "AS1234563", "npi": "1245319599", "ncpdp": "0700016", "name": "OTHER PHARMACY"}


@pytest.mark.parametrize(
    ("registered", "numbers", "is_told"),
    [
        ({}, {}, False),
        ({"dea": None}, {}, False),
        ({"dea": None, "ncpdp": None}, {}, False),
        ({}, {"PHA03": ""}, False),
        ({}, {"PHA03": "", "PHA01": ""}, False),
        ({}, {"PHA01": "1245319599"}, True),
        ({"npi": None}, {"PHA01": "1245319599"}, False),  # The two are sites of one organization.
        ({"ncpdp": None}, {"PHA02": "0700016"}, True),
        ({}, {"PHA02": "0700016"}, True),
        ({}, {"PHA03": "BB1234563"}, True),
        ({}, {"PHA03": "", "PHA02": "0700016"}, True),
    ],
)
async def test_check_r21_numbers_of_two_dispensers_cause_one_warning(
    bench: HandlerBench, registered: dict[str, Any], numbers: dict[str, Any], is_told: bool
) -> None:
    """A number that the register does not know does not matter."""
    await register(bench, **OTHER)
    await register(bench, **registered)
    report = await hand_in(bench, file("T1", dispensing("1"), dispensing("2"), **numbers))
    assert faults(report) == ([("R21", "warning", None)] if is_told else [])
    assert counts_above_zero(report) == {"stored": 2}
    pha = PHARMACY | numbers
    dispenser = {"npi": pha["PHA01"] or None, "ncpdp": pha["PHA02"] or None, "dea": pha["PHA03"] or None}
    report = await hand_in_list(bench, "L1", json_record("3", dispenser=dispenser))
    assert [fault["field"] for fault in report["faults"]] == (["dispenser.dea"] if is_told else [])


async def test_check_r21_the_first_number_decides(bench: HandlerBench) -> None:
    """Who may send for the second dispenser only cannot send this file (rule 61)."""
    await register(bench, submitters=("gateway",))
    await register(bench, **OTHER, submitters=("other",))
    message = DispensationFileSubmitted(body=file("T1", dispensing("1"), PHA01=OTHER["npi"]))
    assert isinstance(await bench.send(message, sender="other"), Refuse)
    assert isinstance(await bench.send(message, sender="gateway"), Done)
    reported = "SELECT dispenser FROM dispensers WHERE last_report_on <> ''"
    cursor = await bench.store._reader.execute(reported)
    assert [tuple(row) for row in await cursor.fetchall()] == [("AB1234563",)]


async def test_check_r21_mixed_numbers_can_be_an_error(bench_of: OpenBench) -> None:
    bench = await bench_of(check_severities={"R21.numbers": "error"})
    await register(bench, **OTHER)
    await register(bench)
    assert counts_above_zero(await hand_in(bench, file("T1", dispensing("1"), PHA01=OTHER["npi"]))) == {
        "with_errors": 1
    }


async def test_check_r21_a_file_can_wait_for_the_registration(bench_of: OpenBench) -> None:
    """Nothing of it is stored before."""
    bench = await bench_of(unknown_dispenser_holds=True)
    await register(bench, dea="AS1234563", npi=None, ncpdp=None)
    message = DispensationFileSubmitted(body=file("T1", dispensing("1")))
    assert isinstance(await bench.send(message, sender="gateway"), Defer)
    await register(bench)
    assert isinstance(await bench.send(message, sender="gateway"), Done)


@pytest.mark.parametrize(
    ("facility", "fields", "mark"),
    [
        ("institutional", {"PAT21": "09"}, "exempt:inpatient"),
        *(
            (facility, {"PAT21": code}, "exempt:inpatient")
            for facility in ("institutional", "licensed_facility")
            for code in ("03", "07", "08", "11")
        ),
        *(("institutional", {"PAT21": code}, "late") for code in ("01", "04", "05", "06", "10")),
        ("institutional", {"PAT21": "01", "DSP24": "05"}, "late"),
        ("treatment_programme", {"DSP24": "02"}, "exempt:treatment"),
        ("licensed_facility", {"DSP10": "2"}, "exempt:short_supply"),
        (None, {"PAT21": "09", "DSP24": "02"}, "late"),
        (None, {"PAT21": "03"}, "late"),
    ],
)
async def test_rule_43_an_exempt_record_is_stored_and_marked(
    bench: HandlerBench, facility: str | None, fields: dict[str, str], mark: str
) -> None:
    """It is never late. Assisted living and hospice at home are not exempt."""
    await load_drugs(bench)
    await register(bench, facility=facility)
    report = await hand_in(bench, file("T1", dispensing("1", DSP05="20260611", **fields)))
    assert [row[0] for row in await kept(bench)] == [mark]
    assert bool(report["faults"]) is (mark == "late")


@pytest.mark.parametrize(
    ("said", "fields", "mark"),
    [
        ("05", {"DSP24": "02"}, "exempt:treatment"),
        ("04", {"PAT21": "09"}, "exempt:inpatient"),
        ("03", {"PAT21": "03"}, "exempt:inpatient"),
        ("03", {"PAT21": "05"}, "late"),
        ("01", {"PAT21": "03"}, "late"),
    ],
)
async def test_rule_43_a_file_can_say_what_the_dispenser_is(
    bench: HandlerBench, said: str, fields: dict[str, str], mark: str
) -> None:
    """In PHA14, if the register does not know it."""
    body = file("T1", dispensing("1", DSP05="20260611", **fields), version="5.0", PHA14=said)
    await hand_in(bench, body)
    assert await kept(bench, "marks") == [(mark,)]


async def test_rule_43_an_unknown_supply_is_not_short(bench_of: OpenBench) -> None:
    """So the record must be reported (rule 44)."""
    bench = await bench_of(check_severities={"R12": "warning"})
    await load_drugs(bench)
    await register(bench, facility="licensed_facility")
    await hand_in(bench, file("T1", dispensing("1", DSP10="0")))
    assert await kept(bench) == [("", "R12")]


async def test_rule_43_records_during_an_exemption_are_marked(bench: HandlerBench) -> None:
    """The first and the last day count."""
    await register(bench)
    message = DispenserExemptionDeclared(
        dispenser="AB1234563", exemption="sample", from_on=date(2026, 6, 1), to_on=date(2026, 6, 10)
    )
    assert isinstance(await bench.send(message), Done)
    days = {"1": "20260610", "2": "20260611"}
    await hand_in(bench, file("T1", *(dispensing(number, DSP05=day) for number, day in days.items())))
    assert await kept(bench) == [("exempt:sample", ""), ("late", "R31")]


async def test_faults_beyond_the_list_are_counted(bench: HandlerBench) -> None:
    """The report lists a hundred faults and the number of all."""
    report = await hand_in(bench, file("T1", *(dispensing(f"{n}", DSP12="77") for n in range(130))))
    assert (len(report["faults"]), report["faults_total"]) == (100, 130)
    assert counts_above_zero(report) == {"stored": 130, "with_warnings": 130}


async def test_late_records_get_one_line_after_the_warnings_that_need_action(bench: HandlerBench) -> None:
    await load_drugs(bench)
    await hand_in(bench, file("T0", dispensing("changed", DSP09="60")))
    late = [dispensing(f"{n}", DSP05="20260611") for n in range(120)]
    others = [dispensing("changed", "01", DSP09="30"), dispensing("unknown", DSP08=UNLISTED)]
    report = await hand_in(bench, file("T1", *late, *others))
    *first, last = faults(report)
    assert {("R09", "warning", "unknown"), ("R32", "warning", "changed")} <= set(first)
    assert last == ("R31", "warning", "0")
    assert "120 records" in report["faults"][-1]["message"]
    assert report["faults_total"] == len(report["faults"]) < 10


@pytest.mark.parametrize(
    ("frequent", "expected"),
    [({"DSP12": "77"}, {"R13": 50, "R09": 50}), ({"DSP10": "2"}, {"R28": 40, "R09": 60})],
)
async def test_a_frequent_warning_hides_no_other(
    bench: HandlerBench, frequent: dict[str, str], expected: dict[str, int]
) -> None:
    """Two checks that need action share the list. R28 needs none, so it gets only the room that is left."""
    await load_drugs(bench)
    first = [dispensing(f"A{n}", **frequent) for n in range(120)]
    unknown_drugs = [dispensing(f"B{n}", DSP08=UNLISTED) for n in range(60)]
    report = await hand_in(bench, file("T1", *first, *unknown_drugs))
    assert Counter(check for check, _, _ in faults(report)) == expected
    assert (faults(report)[0][0] == "R09", report["faults_total"]) == ("R28" in expected, 180)


async def test_errors_are_listed_before_warnings(bench: HandlerBench) -> None:
    await load_drugs(bench)
    warned = [dispensing(f"{n}", DSP12="77") for n in range(130)]
    report = await hand_in(bench, file("T1", *warned, dispensing("bad", PRE02="", PRE01="1234567893")))
    assert (len(report["faults"]), report["faults_total"]) == (100, 131)
    assert [fault for fault in faults(report) if fault[1] == "error"] == [("R22", "error", "bad")]
    assert counts_above_zero(report) == {"stored": 130, "with_warnings": 130, "with_errors": 1}


@pytest.mark.parametrize(
    ("check", "fields", "expected"),
    [
        ("R21", {"PHA01": "", "PHA02": "", "PHA03": "AS1234563"}, ("R21", "error", None)),
        ("R21.numbers", {"PHA01": "1245319599"}, ("R21", "error", None)),
        ("R31", {}, ("R31", "error", "1")),
    ],
)
async def test_check_f14_a_test_file_gets_the_same_checks(
    bench_of: OpenBench, check: str, fields: dict[str, str], expected: tuple[str, str, str | None]
) -> None:
    """But nothing is stored (checks R21, R31)."""
    bench = await bench_of(check_severities={check: "error"})
    await register(bench)
    in_earnest = file("T1", dispensing("1", DSP05="20260611"), created_at=CREATED, **fields)
    report = await hand_in(bench, as_test(in_earnest))
    assert expected in faults(report)
    (counts,) = report["pharmacies"]
    assert (counts["valid"], counts["with_errors"]) == (0, 1)
    opened = await bench.store._reader.execute("SELECT seq FROM open_errors")
    assert (await kept(bench), await opened.fetchall()) == ([], [])
    assert counts_above_zero(await hand_in(bench, in_earnest)) == {"with_errors": 1}
