"""A header in UTC neither fails a file nor makes a later void lose (rule 49). The program's time is EDT, UTC-4."""

from datetime import UTC, datetime, timedelta

import pytest

from tests.helpers.databases import rows
from tests.helpers.pharmacy_files import dispensing, faults, file_with_header, hand_in, register
from tests.unit.handlers.bench import HandlerBench, example_programme

NOON = datetime(2026, 6, 15, 16, 0, tzinfo=UTC)
NINE_PM = NOON + timedelta(hours=9)
OPEN_ERRORS = "SELECT checks FROM open_errors WHERE corrected_at IS NULL"


@pytest.fixture
async def bench(store):
    bench = HandlerBench(store, example_programme())
    await register(bench)
    return bench


async def submit(bench, received_at, transaction, header, status="00", version="5.0"):
    bench.now = received_at
    return await hand_in(bench, file_with_header(transaction, header, dispensing("1", status), version=version))


DELAYS = [timedelta(minutes=-3), timedelta(0), timedelta(hours=11)]


@pytest.mark.parametrize("delay", DELAYS)
async def test_an_evening_void_wins_over_the_record_from_noon(bench, delay):
    await submit(bench, NOON, "T1", "20260615*160000Z")
    report = await submit(bench, NINE_PM + delay, "T2", "20260616*010000Z", status="02")
    assert faults(report) == []
    assert await rows(bench.store, "SELECT state FROM dispensations") == [("voided",)]


@pytest.mark.parametrize("delay", DELAYS)
@pytest.mark.parametrize("status", ["01", "02"])
async def test_a_change_that_may_have_the_local_date_is_not_applied_but_awaited(bench, delay, status):
    await submit(bench, NOON, "T0", "20260613*160000Z")
    await submit(bench, NOON, "T1", "20260615*160000Z", status="01")
    change = dispensing("1", status, DSP10="30")
    bench.now = NINE_PM + delay
    assert faults(await hand_in(bench, file_with_header("T2", "20260615*010000Z", change))) == [("R33", "warning", "1")]
    assert await rows(bench.store, "SELECT state, days_supply FROM dispensations") == [("active", 10)]
    assert await rows(bench.store, OPEN_ERRORS) == [("R33",)]
    bench.now = NOON + timedelta(days=1)
    await hand_in(bench, file_with_header("T3", "20260616*160000Z", change))
    assert await rows(bench.store, OPEN_ERRORS) == []


async def test_a_change_that_is_outdated_in_both_readings_is_not_awaited(bench):
    await submit(bench, NOON, "T1", "20260615*160000Z")
    assert faults(await submit(bench, NINE_PM, "T2", "20260614*010000Z", status="02")) == [("R33", "warning", "1")]
    assert await rows(bench.store, OPEN_ERRORS) == []


async def test_a_delayed_file_from_the_evening_before_does_not_undo_a_void(bench):
    await submit(bench, NOON, "T2", "20260615*160000Z", status="02")
    await submit(bench, NOON + timedelta(hours=1), "T1", "20260615*010000Z")
    assert await rows(bench.store, "SELECT state FROM dispensations") == [("voided",)]


@pytest.mark.parametrize("version", ["4.2", "4.2A", "4.2B", "5.0"])
async def test_a_header_with_tomorrows_date_is_stored_with_a_warning_and_can_be_voided(bench, version):
    report = await submit(bench, NINE_PM, "T1", "20260616*010000", version=version)
    assert (report["verdict"], faults(report)) == ("accepted", [("F12", "warning", None)])
    await submit(bench, NINE_PM + timedelta(minutes=30), "T2", "20260615*213000", status="02", version=version)
    assert await rows(bench.store, "SELECT state FROM dispensations") == [("voided",)]


@pytest.mark.parametrize("version", ["4.2", "4.2A", "4.2B"])
async def test_a_time_marked_as_utc_is_understood_in_every_version(bench, version):
    report = await submit(bench, NINE_PM, "T1", "20260616*010000Z", version=version)
    assert (report["verdict"], faults(report)) == ("accepted", [])


@pytest.mark.parametrize("header", ["20260617*010000", "20260617*010000Z", "99991231*010000Z"])
async def test_a_date_after_tomorrow_fails_the_file(bench, header):
    assert (await submit(bench, NINE_PM, "T1", header))["verdict"] == "failed"
