"""Nothing before the first day of duty is late or missed, and from that day on everything counts."""

from dataclasses import replace
from datetime import UTC, date, datetime, timedelta

import pytest

from handlers.program.policy import Policy
from handlers.reviews.projection import build_policy_fingerprint
from handlers.reviews.treatments import apply_reviews
from handlers.sweeps import CleanupSweep, sweeps
from messages.dispensation import DispensationZeroReported
from messages.dispenser import DispenserRegistered
from store.dispensing import dispensers, publishers
from store.reviews import treatments
from store.reviews.treatments import Treatment
from tests.helpers.pharmacy_files import dispensing, faults, file, hand_in, load_drugs, register
from tests.unit.handlers.bench import HandlerBench, example_programme
from workers.factory import open_store
from workers.projection.projection import TreatmentsProjection
from workers.settings import load_settings

pytestmark = pytest.mark.concurrent

FIRST_DAY, DAY = date(2026, 6, 23), timedelta(days=1)  # a Tuesday


@pytest.fixture
async def state(store_url):
    """A pharmacy that was registered on June 15, in each store."""
    async with open_store(load_settings(store=store_url)) as store:
        bench = HandlerBench(store, example_programme(begins_on=FIRST_DAY))
        await register(bench)
        yield bench


def on(day):
    return datetime(2026, 6, day, 15, tzinfo=UTC)


async def missed_reviews(bench):
    projection = TreatmentsProjection(bench.store, bench.programme, lambda: bench.now, "test")
    while not await projection.is_done():
        await projection.run_once()
    found = await bench.store.read(lambda tx: treatments.missed_by_prescriber(tx, from_on=date.min, to_on=date.max))
    return {prescriber: number for prescriber, number, _ in found}


async def overdue_notices(bench, *days):
    sent = [one for day in days for one in await bench.sweep(date(2026, 6, day), "overdue_dispensers")]
    return [(one.facts["missing_from"], one.facts["due_on"]) for one in sent]


async def test_a_fill_of_the_first_day_has_all_its_duties_and_an_earlier_one_has_none(state):
    await load_drugs(state)
    state.now = on(29)
    before = dispensing("1", DSP03="20260622", DSP05="20260622")
    written_before = dispensing("2", DSP03="20260621", DSP05="20260626")
    first = dispensing("3", DSP03="20260623", DSP05="20260623")
    report = await hand_in(state, file("T1", before, written_before, first, created_at=on(28)))
    assert faults(report) == [("R31", "warning", "3")]
    assert await missed_reviews(state) == {"AB1234563": 1}

    state.programme = replace(state.programme, policy=Policy())
    assert await missed_reviews(state) == {"AB1234563": 3}


async def test_the_first_missing_day_is_the_first_day(state):
    assert await overdue_notices(state, *range(16, 25)) == []
    assert await overdue_notices(state, 25) == [("2026-06-23", "2026-06-24")]


async def test_a_zero_report_of_the_first_day_leaves_no_gap(state):
    state.now = on(24)
    await state.send(DispensationZeroReported(dispenser="AB1234563", from_on=FIRST_DAY, to_on=FIRST_DAY))
    assert (await state.store.read(lambda tx: dispensers.get(tx, "AB1234563"))).covered_to == "2026-06-23"
    assert await overdue_notices(state, 25, 26) == [("2026-06-24", "2026-06-25")]


@pytest.mark.long
async def test_sweeps_write_only_to_staff_before_the_first_day(state):
    state.now = on(15) - 85 * DAY  # The password expires on June 20.
    await state.open_account()
    await state.register("REG-2", email="waiting@example.org")
    state.now = on(18)
    await hand_in(state, file("T1", dispensing(PAT18="")))
    await state.register("REG-3", email="complete@example.org")
    await state.complete("REG-3")

    async def notices(*days):
        names = [name for name, sweep in sweeps().items() if not isinstance(sweep, CleanupSweep)]
        return {one.name for day in days for name in names for one in await state.sweep(day, name)}

    assert await notices(FIRST_DAY - 4 * DAY, FIRST_DAY - DAY) == {"administrators.digest"}
    assert await notices(FIRST_DAY) == {
        "administrators.digest",
        "account.password_expired",
        "submission.error_reminder",
    }


@pytest.mark.parametrize(
    ("reviews", "ends_on", "due_on"),
    [
        ((), "2026-12-31", "2026-09-21"),
        (("2026-06-01",), "2026-12-31", "2026-08-30"),
        (("2025-02-01",), "2026-12-31", "2026-06-23"),
        (("2025-02-01",), "2026-06-22", None),
    ],
)
def test_the_next_review_of_a_running_treatment(reviews, ends_on, due_on):
    course = Treatment("p", "d", "2025-01-01", "2025-01-01", "2026-05-01", ends_on, ends_on, 17, 0, None, None, "")
    assert apply_reviews(course, reviews, Policy(begins_on=FIRST_DAY)).due_on == due_on


@pytest.mark.parametrize(("text", "day"), [("", None), ("2026-06-23", FIRST_DAY)])
def test_the_setting(monkeypatch, text, day):
    monkeypatch.setenv("PMP_PROGRAMME__BEGINS_ON", text)
    policy = load_settings().programme
    assert policy.begins_on == day
    assert (build_policy_fingerprint(policy) == build_policy_fingerprint(Policy())) == (day is None)


async def test_a_new_registration_keeps_an_added_login_until_it_is_removed(state):
    async def submitters_after_registering():
        fields = {"name": "NEW NAME", "dispenser_kind": "pharmacy", "contact_email": "pharmacy@example.org"}
        await state.send(DispenserRegistered(dea="AB1234563", submitters=("new",), **fields))
        return (await state.store.read(lambda tx: dispensers.get(tx, "AB1234563"))).submitters

    await state.store.write(lambda tx: publishers.add(tx, "chain", ["AB1234563"]))
    assert await submitters_after_registering() == ("new", "chain")
    await state.store.write(lambda tx: publishers.remove(tx, "chain"))
    assert await submitters_after_registering() == ("new",)
