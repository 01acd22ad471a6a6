"""Files take effect in the order of their transactions, not of their arrival (rule 49)."""

from datetime import UTC, datetime

import pytest

from handlers.outcomes import Done
from messages.dispensation import DispensationFileSubmitted
from tests.helpers.asap_writer import write_void
from tests.helpers.pharmacy_files import counts_above_zero, dispensing, file, hand_in, kept
from tests.unit.handlers.bench import HandlerBench

FIRST, SECOND, THIRD = (datetime(2026, 6, 15, hour, tzinfo=UTC) for hour in (8, 9, 10))
STANDING = "prescription_number, state, days_supply"


async def test_rule_49_an_older_revision_does_not_overwrite_a_newer_one(bench: HandlerBench) -> None:
    """It is stored in the history and counted as usual."""
    await hand_in(bench, file("T1", dispensing("1"), created_at=FIRST))
    await hand_in(bench, file("T3", dispensing("1", "01", DSP10="30"), created_at=THIRD))
    late = await hand_in(bench, file("T2", dispensing("1", "01", DSP10="20"), created_at=SECOND))
    assert counts_above_zero(late) == {"revised": 1}
    assert await kept(bench, STANDING) == [("1", "active", 30)]
    assert await bench.count("dispensation_versions") == 2


async def test_rule_49_a_void_that_overtook_its_record_withdraws_it(bench: HandlerBench) -> None:
    """A later new record is stored."""
    assert counts_above_zero(await hand_in(bench, file("T2", dispensing("1", "02"), created_at=SECOND))) == {
        "voids_not_found": 1
    }
    assert counts_above_zero(await hand_in(bench, file("T1", dispensing("1"), created_at=FIRST))) == {"stored": 1}
    assert await kept(bench, STANDING) == [("1", "voided", 10)]
    assert counts_above_zero(await hand_in(bench, file("T3", dispensing("1", DSP10="5"), created_at=THIRD))) == {
        "stored": 1
    }
    assert await kept(bench, STANDING) == [("1", "active", 5)]


async def test_rule_49_an_older_void_does_not_withdraw_what_was_sent_again(bench: HandlerBench) -> None:
    """Even if the newer record was a duplicate."""
    await hand_in(bench, file("T1", dispensing("1"), created_at=FIRST))
    assert counts_above_zero(await hand_in(bench, file("T3", dispensing("1"), created_at=THIRD))) == {"duplicates": 1}
    assert counts_above_zero(await hand_in(bench, file("T2", dispensing("1", "02"), created_at=SECOND))) == {
        "voided": 1
    }
    assert await kept(bench, STANDING) == [("1", "active", 10)]


async def test_rule_49_a_void_of_a_whole_transaction_may_overtake_it(bench: HandlerBench) -> None:
    """Records of other transactions stay."""
    void = await hand_in(bench, write_void("4.2B", "T1", SECOND))
    assert void["voids_not_found"] == 1
    await hand_in(bench, file("T0", dispensing("0"), created_at=FIRST))
    assert counts_above_zero(await hand_in(bench, file("T1", dispensing("1"), dispensing("2"), created_at=FIRST))) == {
        "stored": 2
    }
    assert await kept(bench, STANDING) == [("0", "active", 10), ("1", "voided", 10), ("2", "voided", 10)]


async def test_rule_49_a_number_can_be_used_again_after_its_void(bench: HandlerBench) -> None:
    """For a corrected file."""
    await hand_in(bench, write_void("4.2B", "T1", FIRST))
    await hand_in(bench, file("T1", dispensing("1"), created_at=SECOND))
    assert await kept(bench, STANDING) == [("1", "active", 10)]


async def test_rule_49_a_whole_void_leaves_what_was_revised_since(bench: HandlerBench) -> None:
    await hand_in(bench, file("T1", dispensing("1"), dispensing("2"), created_at=FIRST))
    await hand_in(bench, file("T2", dispensing("2", "01", DSP10="20"), created_at=SECOND))
    assert (await hand_in(bench, write_void("4.2B", "T1", THIRD)))["voided"] == 1
    assert await kept(bench, STANDING) == [("1", "voided", 10), ("2", "active", 20)]


async def test_rule_49_a_whole_void_does_not_withdraw_what_a_newer_file_repeats(bench: HandlerBench) -> None:
    await hand_in(bench, file("T1", dispensing("1"), created_at=FIRST))
    await hand_in(bench, file("T3", dispensing("1"), created_at=THIRD))
    await hand_in(bench, write_void("4.2B", "T1", SECOND))
    assert await kept(bench, STANDING) == [("1", "active", 10)]


async def test_rule_49_records_of_one_file_take_effect_in_their_order(bench: HandlerBench) -> None:
    await hand_in(bench, file("T1", dispensing("1"), created_at=FIRST))
    records = [dispensing("1", "02"), dispensing("1", DSP10="3"), dispensing("1", "01", DSP10="4"), dispensing("1")]
    report = await hand_in(bench, file("T2", *records, created_at=SECOND))
    assert counts_above_zero(report) == {"voided": 1, "stored": 1, "revised": 1, "duplicates": 1, "with_warnings": 1}
    assert [fault["check"] for fault in report["faults"]] == ["R34"]  # The last record differs from the revision.
    assert await kept(bench, STANDING) == [("1", "active", 4)]


@pytest.mark.parametrize("made_at", ["20260615*235959", "20260615*9999", "20260615*"])
async def test_rule_49_a_clock_that_is_fast_does_not_block_later_files(bench: HandlerBench, made_at: str) -> None:
    """A future time counts as now, and causes a warning. A time that cannot be read fails the file (check F12)."""
    body = file("T1", dispensing("1"), created_at=FIRST).replace(b"20260615*080000", made_at.encode(), 1)
    report = await hand_in(bench, body)
    assert {fault["check"] for fault in report["faults"]} == {"F12"}
    if report["verdict"] == "accepted":
        await hand_in(bench, file("T2", dispensing("1", "01", DSP10="20"), created_at=bench.now))
        assert await kept(bench, STANDING) == [("1", "active", 20)]


async def test_check_f11_a_repeated_transaction_gets_its_report_from_the_store(bench: HandlerBench) -> None:
    """Also days later. Other senders can use the same number."""
    first = await hand_in(bench, file("T1", dispensing("1")))
    message = DispensationFileSubmitted(body=file("T1", dispensing("1")), file_name="again.dat")
    assert await bench.send(message, sender="gateway") == Done(first)
    other = await hand_in(bench, file("T1", dispensing("1")), sender="other")
    assert counts_above_zero(other) == {"duplicates": 1}


async def test_a_late_file_keeps_the_order_inside_a_newer_one(bench):
    await hand_in(bench, file("T1", dispensing("1"), created_at=FIRST))
    twice = dispensing("1", "01", DSP10="10"), dispensing("1", "01", DSP10="30")
    await hand_in(bench, file("T3", *twice, created_at=THIRD))
    await hand_in(bench, file("T2", dispensing("1", "01", DSP10="20"), created_at=SECOND))
    assert await kept(bench, STANDING) == [("1", "active", 30)]
