"""The sweeps of the quarters' figures: what they store and send, and that they do it once."""

import asyncio
import json
from contextlib import suppress
from dataclasses import replace
from datetime import date, timedelta

import pytest

from handlers.program.policy import Policy
from handlers.sweeps import sweeps
from store.measures import figures
from store.reviews import projection_progress
from tests.helpers.databases import Fault, FaultyStore, ProcessEnded, change, rows
from tests.helpers.prescribing import MAILING_AT, dispense, fills_by, prescriber
from tests.helpers.records import PROGRAMME, UNKNOWN, bring
from workers.scheduler import steps
from workers.scheduler.scheduler import Scheduler

pytestmark = pytest.mark.concurrent

MAILING, COMPUTING = "prescriber_figures", "quarter_figures"
on_sqlite = pytest.mark.parametrize("store_url", ["sqlite"], indirect=True)


async def run(store, name, days=0, **numbers):
    """Run a sweep so many days after October 15."""
    now = MAILING_AT + timedelta(days=days)
    policy = Policy(**{"figures_page": True, "figures_email": True} | numbers)
    return await Scheduler(store, replace(PROGRAMME, policy=policy), lambda: now, "one").run_sweep(
        sweeps()[name], now.date()
    )


async def mails(store):
    found = await rows(store, "SELECT destination, facts FROM outbox WHERE name = 'review.quarter_figures'")
    return sorted(
        ((address.partition("@")[0], json.loads(facts)) for address, facts in found), key=lambda mail: mail[0]
    )


def column(facts, name):
    return [row[name] for row in facts["figures"]]


async def test_rule_128_each_active_prescriber_gets_own_figures_beside_the_median(store):
    fills = await prescriber(store, "DENTIST", 2, "Dentist", specialty="OB/GYN")
    fills += await prescriber(store, "SUSPENDED", 2, specialty="OB/GYN")
    fills += await prescriber(store, "STRANGER", 2, last_name="OKAFOR")
    fills += await prescriber(store, "IDLE", 0)
    for number in range(1, 12):
        fills += await prescriber(store, f"PEER{number:02}", number, specialty="Ob-Gyn" if number > 1 else "Urology")
    fills.append(fills[0] | {"prescription_number": "U", "product_id": UNKNOWN})
    await change(store, "UPDATE accounts SET state = 'suspended' WHERE account_id = 'SUSPENDED'")
    await change(store, "UPDATE accounts SET specialty = 'ob gyn.' WHERE account_id = 'PEER01'")
    await dispense(store, fills)

    assert await run(store, MAILING) == 12

    sent = dict(await mails(store))
    assert column(sent["peer03"], "own") == ["0 of 3 (0%)", "3", "3", "45", "0"]
    assert column(sent["peer03"], "median") == ["0%", "6", "6", "45", "0"]
    assert column(sent["dentist"], "own") == ["0 of 2 (0%)", "2", "2", "45 (incomplete)", "1"]
    assert (sent["peer03"]["peer_count"], sent["dentist"]["peer_count"]) == (11, None)


async def test_crashes_a_second_machine_and_later_days_send_nothing_twice(store, monkeypatch):
    monkeypatch.setattr(steps, "_MESSAGES_MAX", 1)
    await dispense(store, [fill for name in "ABC" for fill in await prescriber(store, name, 3)])
    with suppress(ProcessEnded):
        await run(FaultyStore(store, [Fault(ProcessEnded(), committed=True)]), MAILING)
    assert len(await mails(store)) == 1
    await change(store, "UPDATE accounts SET email = 'new@example.org' WHERE account_id = 'A'")

    await asyncio.gather(run(store, MAILING, 2), run(store, MAILING, 2))
    await dispense(store, await prescriber(store, "LATE", 3))
    await run(store, MAILING, 3)

    assert [address for address, _ in await mails(store)] == ["a", "b", "c"]


@on_sqlite
async def test_no_e_mail_leaves_while_it_is_off_too_early_or_not_true(store):
    summer = await prescriber(store, "A", 3)
    assert await run(store, MAILING) == 0, "no drug table"
    await dispense(store, summer[:2])
    assert await run(store, MAILING, 1) == 0, "September is missing"
    await bring(store, summer[2], now=MAILING_AT)
    assert await run(store, MAILING, 2) == 0, "not sorted by patient yet"
    await dispense(store, [])
    assert await run(store, MAILING, -1) == 0
    assert await run(store, MAILING, 3, figures_email=Policy().figures_email) == 0
    assert await run(store, MAILING, 4, begins_on=date(2026, 7, 2)) == 0
    assert await run(store, MAILING, 5, begins_on=date(2026, 7, 1)) == 1


async def computed_on(store):
    stored = [json.loads(text) for (text,) in await rows(store, "SELECT published FROM quarter_figures")]
    return {quarter["quarter"]: quarter["computed_at"][5:10] for quarter in stored}


@pytest.mark.long
async def test_each_run_computes_one_quarter_and_late_reports_reach_it(store):
    async def patients(quarter):
        return (await store.read(lambda tx: figures.load_quarter(tx, quarter))).all["opioid_patients"]

    await dispense(store, fills_by("AS1234563", 11) + fills_by("AS1234563", 3, months=(1, 2, 3)))
    await run(store, COMPUTING, figures_page=Policy().figures_page)
    assert await computed_on(store) == {}
    for number in range(1, 10):
        await run(store, COMPUTING)
        assert len(await computed_on(store)) == min(number, 8)
    assert (await patients("2026-Q3"), await patients("2026-Q1")) == ("11", "hidden")

    await dispense(store, fills_by("AS1234563", 12)[11:])
    await run(store, COMPUTING, 6)
    found = await computed_on(store)
    assert (found["2026-Q3"], found["2026-Q1"]) == ("10-15", "10-15")
    assert found["2026-Q2"] == "10-21", "A quarter that could not be computed is tried again every day."
    for _ in range(3):
        await run(store, COMPUTING, 7)
    assert await patients("2026-Q3") == "12"
    assert (await computed_on(store))["2026-Q1"] == "10-22"


@on_sqlite
async def test_figures_stay_during_a_rebuild_but_not_after_a_wrong_clock(store):
    await dispense(store, fills_by("AS1234563", 3))
    await run(store, COMPUTING, 30)
    await run(store, COMPUTING)
    await store.write(projection_progress.start_rebuild)
    await run(store, COMPUTING, 7)
    assert await computed_on(store) == {"2026-Q3": "10-15"}
