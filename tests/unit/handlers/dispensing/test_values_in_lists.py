"""A value that is out of range rejects only its record in a JSON list, as in a file (rule 46)."""

from dataclasses import replace
from datetime import timedelta

import pytest

from handlers.program.policy import Policy
from tests.helpers.pharmacy_files import counts_above_zero, json_record, kept
from tests.unit.handlers.dispensing.json_submissions import hand_in_list


@pytest.mark.parametrize("status", ["new", "void"])
async def test_rule_46_a_value_out_of_range_rejects_only_its_record(bench, status):
    wrong = [("quantity", 0), ("quantity", -1), ("filled_on", "0001-01-01")]
    wrong += [(field, value) for field in ("fill_number", "partial_fill") for value in (-1, 100)]
    if status == "new":  # Only the fields that identify the record of a void are checked.
        wrong += [("refills_authorized", 100), ("days_supply", -1), ("days_supply", 1000)]
        wrong += [("written_on", "1753-01-01"), ("sold_on", "0001-01-01")]
        wrong += [("patient", json_record()["patient"] | {"date_of_birth": "1753-01-01"})]
    records = [json_record(str(number), status=status, **{field: value}) for number, (field, value) in enumerate(wrong)]
    report = await hand_in_list(bench, "L1", *records, json_record("GOOD"))
    errors = {(fault["line"], fault["field"].partition(".")[0]) for fault in report["faults"]}
    assert errors >= {(line, field) for line, (field, _) in enumerate(wrong, start=1)}
    assert counts_above_zero(report) == {"stored": 1, "with_errors": len(wrong)}
    assert bench.sent == [("submission.status_report", "files@example.org")]
    assert await bench.sweep(bench.today + timedelta(days=1), "error_reminders")


async def test_a_days_supply_out_of_range_is_unknown_if_its_check_only_warns(bench):
    bench.programme = replace(bench.programme, policy=Policy(check_severities={"R12": "warning"}))
    supplies = (-1, 999, 1000, 10**9)
    await hand_in_list(bench, "L1", *(json_record(str(no), days_supply=days) for no, days in enumerate(supplies)))
    assert await kept(bench, "days_supply") == [(0,), (999,), (0,), (0,)]


async def test_a_void_stores_no_impossible_date(bench):
    patient = json_record()["patient"] | {"date_of_birth": "1753-01-01"}
    await hand_in_list(bench, "L1", json_record(status="void", written_on="0001-01-01", patient=patient))
    assert await kept(bench, "written_on, patient_born_on") == [("", "")]
