"""A wrong zero report is not confirmed. Its sender learns the reason (rules 42, 46, 47)."""

from datetime import date

import pytest

from tests.helpers.asap_writer import write_zero_report
from tests.helpers.pharmacy_files import CREATED, PHARMACY, hand_in
from tests.unit.handlers.bench import HandlerBench

ZERO = write_zero_report("4.2B", "Z1", CREATED, PHARMACY, begins_on=date(2026, 6, 12), ends_on=date(2026, 6, 14))


async def test_rule_47_a_correct_zero_report_causes_one_mail(bench: HandlerBench) -> None:
    await hand_in(bench, ZERO)
    assert [notice for notice, _ in bench.sent] == ["submission.zero_report"]


@pytest.mark.parametrize(
    ("change", "check"),
    [((b"AB1234563", b"ZZ1234567"), "R17"), ((b"#-#20260614#", b"#-#20260714#"), "R04")],
    ids=["r17-no-such-number", "r04-not-over"],
)
async def test_rule_47_a_wrong_zero_report_causes_a_status_report(
    bench: HandlerBench, change: tuple[bytes, bytes], check: str
) -> None:
    report = await hand_in(bench, ZERO.replace(*change))
    assert [fault["check"] for fault in report["faults"]] == [check]
    assert [notice for notice, _ in bench.sent] == ["submission.status_report"]


async def test_rule_47_a_zero_report_with_a_warning_is_confirmed(bench: HandlerBench) -> None:
    report = await hand_in(bench, ZERO.replace(b"TP*5", b"TP*7"))
    assert [fault["check"] for fault in report["faults"]] == ["F10"]
    assert [notice for notice, _ in bench.sent] == ["submission.zero_report"]
