"""The sample files. Each name has the expected verdict and checks: ``<verdict>.<checks>.<description>.dat``."""

from pathlib import Path
from typing import Any, cast

import pytest

from messages.asap.reader import check_file
from tests.helpers.asap_files import rules

SAMPLES = sorted((Path(__file__).parents[3] / "samples" / "asap").glob("*.dat"))


@pytest.mark.parametrize("sample", SAMPLES, ids=[sample.stem for sample in SAMPLES])
def test_a_sample_has_the_verdict_and_faults_in_its_name(sample: Path) -> None:
    verdict, checks, _ = sample.stem.split(".", 2)
    report = check_file(sample.read_bytes(), rules())
    assert report.verdict == verdict
    assert {fault.check for fault in report.faults} == (set() if checks == "clean" else set(checks.split("+")))


def test_the_report_keeps_its_keys() -> None:
    """Programs of senders read them."""
    report = cast("Any", check_file(SAMPLES[0].read_bytes(), rules()).as_json())
    assert list(report) == [
        "version", "transaction", "status", "code", "text", "verdict", "pharmacies", "zero_reports",
        "zero_reports_in_error", "faults", "faults_total",
    ]  # fmt: skip
    assert list(report["pharmacies"][0]) == [
        "dea",
        "ncpdp",
        "npi",
        "total",
        "valid",
        "with_warnings",
        "with_errors",
    ]
    assert list(report["faults"][0]) == [
        "check",
        "check_id",
        "severity",
        "segment",
        "line",
        "field",
        "pharmacy",
        "prescription",
        "fill_date",
        "key",
        "message",
        "for_vendor",
    ]
