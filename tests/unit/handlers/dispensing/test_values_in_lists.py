"""A value that is out of range rejects only its record in a JSON list, as in a file (rule 46)."""

from datetime import timedelta

import pytest

from tests.helpers.pharmacy_files import counts_above_zero, json_record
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
