"""A dose that only a doubted fill takes to the threshold is emailed with that doubt (rule 29). All people are made up."""

import pytest

from tests.clinical import products as p
from tests.clinical.clinic import day
from tests.clinical.reading import MME, assessed
from tests.helpers.databases import rows
from tests.unit.handlers.bench import HandlerBench

pytestmark = pytest.mark.asyncio(loop_scope="module")


async def raised(clinic):
    """Return the day of each alert to the first prescriber, and whether it needs a doubted fill."""
    await clinic.alerted()
    query = f"SELECT raised_on, has_doubted_fill FROM clinical_alerts WHERE prescriber = '{clinic._dea(0)}'"
    return sorted(map(tuple, await rows(clinic.office.store, query)))


def doubted(on):
    return day(on).isoformat(), 1


def certain(on):
    return day(on).isoformat(), 0


@pytest.mark.parametrize(
    ("tablets", "alerts"), [(120, [doubted(-5)]), (119, [])], ids=["120 * 22.5 / 30 = 90", "119 * 22.5 / 30 = 89.25"]
)
async def test_an_impossible_days_supply_is_taken_for_a_month(clinic, tablets, alerts):
    await clinic.fill(p.OXYCODONE_15, tablets, 300, -5)
    assert await raised(clinic) == alerts
    assert assessed(await clinic.report(), MME)[0] == "cannot_tell"


async def test_a_corrected_days_supply_ends_the_alert(clinic):
    number = await clinic.fill(p.OXYCODONE_15, 180, 900, -5)
    assert await raised(clinic) == [doubted(-5)]  # 180 * 22.5 / 30 = 135
    await clinic.fill(p.OXYCODONE_15, 180, 90, -5, prescription_number=number, status="revise")
    assert await raised(clinic) == []  # 180 * 22.5 / 90 = 45


@pytest.mark.parametrize(
    ("again", "alerts"),
    [
        pytest.param((120, 30, -16), [doubted(-16)], id="four days later, 60 + 60"),
        pytest.param((120, 30, -17), [], id="a day corrected by a weekend"),
        pytest.param((80, 20, -12), [], id="an unmarked partial fill"),
        pytest.param((56, 30, -12), [], id="60 + 28"),
    ],
)
async def test_a_whole_supply_under_the_same_number_may_be_another_fill(clinic, again, alerts):
    number = await clinic.fill(p.OXYCODONE_10, 120, 30, -20)
    await clinic.fill(p.OXYCODONE_10, *again, prescription_number=number)
    assert await raised(clinic) == alerts


@pytest.mark.parametrize("correction", [[("void", 6000), ("new", 60)], [("revise", 60)]])
async def test_a_corrected_quantity_ends_the_alert(clinic, correction):
    number = await clinic.fill(p.OXYCODONE_5, 6000, 30, -5)
    assert await raised(clinic) == [doubted(-5)]  # 6,000 * 7.5 / 30 = 1,500
    for status, tablets in correction:
        await clinic.fill(p.OXYCODONE_5, tablets, 30, -5, prescription_number=number, status=status)
    assert await raised(clinic) == []


async def test_a_refill_that_keeps_its_fill_number_follows_the_supply_before(clinic):
    number = await clinic.fill(p.OXYCODONE_10, 120, 30, -30)
    await clinic.fill(p.OXYCODONE_10, 120, 30, -2, prescription_number=number)
    assert await raised(clinic) == []


async def test_a_threshold_that_is_reached_anyway_is_told_once_and_without_doubt(clinic):
    await clinic.fill(p.MORPHINE_ER_30, 90, 30, -10)  # 90 MME
    await clinic.fill(p.OXYCODONE_15, 180, 300, -10)
    assert await raised(clinic) == [certain(-10)]


async def test_the_doubt_holds_back_no_certain_alert(clinic):
    await clinic.fill(p.OXYCODONE_15, 180, 300, -10)
    await clinic.fill(p.MORPHINE_ER_30, 90, 30, -4)  # 90 MME
    assert await raised(clinic) == [doubted(-10), certain(-4)]


async def test_the_e_mail_names_the_doubt(clinic):
    account = await clinic._account()
    await clinic.fill(p.OXYCODONE_15, 180, 300, -5)
    await clinic.alerted()
    bench = HandlerBench(clinic.office.store, clinic.office.programme)
    mails = await bench.sweep(day(1), "clinical_alerts")
    (place,) = (place for place, mail in enumerate(mails) if mail.destination.startswith(f"{account.lower()}@"))
    counts = {name: value for name, value in mails[place].facts.items() if name.endswith("_count")}
    assert counts == {"alert_count": 1, "doubted_fill_count": 1}
    assert b"This alert is based on dispensing data that may contain an error" in bench.written[place].content
