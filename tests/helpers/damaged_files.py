"""Damage an ASAP file, and check that its file status report still adds up."""

import json
from datetime import UTC, datetime

from handlers.dispensing.checks.apply_checks import CheckedSubmission
from handlers.dispensing.checks.parsing import ParsedSubmission
from handlers.dispensing.checks.register_checks import RegisterChecks
from handlers.dispensing.feedback.reports import build_result
from handlers.program.policy import Policy
from store.dispensing.dispensers import Dispenser
from tests.helpers.pharmacy_files import OPIOID, TABLE, dispensing, file

NOW = datetime(2026, 6, 15, 15, 0, tzinfo=UTC)
POLICY = Policy()
NUMBERS = ("RX1", "RX2", "RX3", "RX4")
GOOD = file(
    "T1", *(dispensing(number, status) for number, status in zip(NUMBERS, ("00", "00", "01", "02"), strict=True))
)
KNOWN = Dispenser("AB1234563", "EXAMPLE", "pharmacy", "", "AB1234563", "", "", "a@example.org", ("gateway",))


def damaged(body: bytes, how: str, start: int, length: int, bit: int, inserted: bytes) -> bytes:
    """Return the file with one random damage."""
    start = min(start, len(body))
    piece = body[start : start + length]
    match how:
        case "cut":
            return body[:start] + body[start + length :]
        case "double":
            return body[:start] + piece + body[start:]
        case "swap":
            return body[:start] + body[start + length : start + 2 * length] + piece + body[start + 2 * length :]
        case "flip":
            return body[:start] + bytes(byte ^ 1 << bit for byte in body[start : start + 1]) + body[start + 1 :]
        case "insert":
            return body[:start] + inserted + body[start:]
        case _:
            return body[:start]


def check_and_count(read: ParsedSubmission) -> tuple[list[str], int, int]:
    """Return the prescription numbers to store, the records in error, and the faults. The counts must add up (rule 47)."""
    table = {OPIOID: TABLE[0]}
    register_checks = RegisterChecks({"AB1234563": KNOWN}, table, POLICY.local_date(NOW), POLICY)
    sources = [register_checks.source((one.dea, one.npi, one.ncpdp), "", "gateway") for one in read.pharmacies]
    after = CheckedSubmission(read, register_checks, sources)
    stored = [content.prescription_number for run in after.runs for content in run.contents]
    total = sum(counts.total for counts in after.report.pharmacies)
    errors = sum(counts.with_errors for counts in after.report.pharmacies)
    if after.report.verdict not in ("failed", "test"):
        assert len(stored) + errors == total
        assert len(after.errors) == errors
    assert all(counts.valid + counts.with_errors == counts.total for counts in after.report.pharmacies)
    assert json.loads(json.dumps(build_result(after.report, [])))["verdict"] == after.report.verdict
    listed = after.report.faults
    assert len(listed) == min(after.report.faults_total, read.rules.faults_listed)
    assert (after.report.verdict == "failed") is any(fault.severity == "file" for fault in listed)
    assert not any("EXAMPLE" in fault.message or "ROBIN" in fault.message for fault in listed)
    return stored, errors, after.report.faults_total
