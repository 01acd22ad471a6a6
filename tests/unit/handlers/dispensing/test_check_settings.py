"""Settings of the checks. They hold for files, lists and `pmp check` (rule 46)."""

from typing import Any

import pytest

from handlers.dispensing.checks.parsing import build_check_rules
from handlers.program.policy import Policy
from messages.asap.reader import check_file
from tests.helpers.drug_table import read_drugs
from tests.helpers.pharmacy_files import dispensing, faults, file, hand_in, json_record, kept, load_drugs
from tests.unit.handlers.conftest import OpenBench
from tests.unit.handlers.dispensing.json_submissions import hand_in_list

HEADER = "ndc,name,schedule,class,monitoring,for_animals"


@pytest.mark.parametrize(
    ("numbers", "check"),
    [
        ({"asap_versions": frozenset({"4.2", "5.0"})}, "F02"),
        ({"file_segments_max": 100}, "F15"),
        ({"segment_chars_max": 1024}, "F15"),
        ({"file_unpacked_bytes_max": 1024}, "F15"),
    ],
)
async def test_the_limits_of_a_file_are_settings(bench_of: OpenBench, numbers: dict[str, Any], check: str) -> None:
    """With a lower limit the file fails, and `pmp check` says so before."""
    body = file("T1", *(dispensing(f"{number}") for number in range(40)), dispensing("99", DSP23="X" * 1100))
    bench = await bench_of(**numbers)
    report = await hand_in(bench, body)
    assert (report["verdict"], faults(report)) == ("failed", [(check, "file", None)])
    assert check_file(body, build_check_rules(Policy(**numbers), bench.today)).verdict == "failed"
    assert check_file(body, build_check_rules(Policy(), bench.today)).verdict == "accepted"


async def test_rule_47_how_many_faults_are_listed_is_a_setting(bench_of: OpenBench) -> None:
    """The report always has their full number."""
    bench = await bench_of(faults_listed_max=2)
    report = await hand_in(bench, file("T1", *(dispensing(f"{number}", DSP12="77") for number in range(3))))
    assert (len(report["faults"]), report["faults_total"]) == (2, 3)


async def test_check_r09_an_ndc_may_have_twelve_digits(bench_of: OpenBench) -> None:
    """In the drug table and in records. Eleven digits are then wrong."""
    bench = await bench_of(ndc_digits=12)
    rows = [HEADER, "999010-0001,PRODUCT,II,opioid,over_48_hours,yes", "999010000202,PACKAGE,II,,over_48_hours,yes"]
    table = list(read_drugs(rows, ndc_digits=12))
    assert [drug.ndc for drug in table] == ["9990100001", "999010000202"]
    await load_drugs(bench, table)
    short = {"DSP10": "2"}
    records = [
        dispensing("1", DSP08="999010000199", **short), dispensing("2", DSP08="999010000202", **short),
        dispensing("3", DSP08="999010000201", **short), dispensing("4", DSP08="99901000101"),
    ]  # fmt: skip
    report = await hand_in(bench, file("T1", *records))
    wanted = [("R09", "error", "4"), ("R09", "warning", "3"), ("R28", "warning", "1"), ("R28", "warning", "2")]
    assert faults(report) == wanted
    report = await hand_in_list(bench, "L1", json_record("5", product_id="999010-0001-99", days_supply=2))
    assert await kept(bench, "product_id, marks") == [
        ("999010000199", "not_reportable"), ("999010000202", "not_reportable"), ("999010000201", ""),
        ("999010000199", "not_reportable"),
    ]  # fmt: skip
