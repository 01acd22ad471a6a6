"""A buyer inherits no excuse without a decision, and the seller's days stay excused (rule 43)."""

import pytest

from messages.dispenser import DispenserChanged, DispenserClosed, DispenserExemptionDeclared
from store.dispensing import dispensers
from tests.helpers.reporting_month import CONTACT, DEA, ReportingMonth, june

BUYER = "FE1234563"


def change(number, dea, **fields):
    return DispenserChanged(
        dispenser=number, dea=dea, name="Maple", dispenser_kind="pharmacy", contact_email=CONTACT, **fields
    )


@pytest.fixture
async def month(store):
    month = await ReportingMonth.begin(store)
    await month.send(DispenserExemptionDeclared(dispenser=DEA, exemption="inpatient", from_on=june(1)))
    month.go_to(10)
    return month


@pytest.mark.parametrize(
    ("dea", "fields", "is_ended", "is_warned"),
    [
        (BUYER, {}, True, True),
        (BUYER, {"keeps_exemptions": False}, True, False),
        (BUYER, {"keeps_exemptions": True}, False, False),
        (BUYER, {"wrong_numbers": (DEA,)}, False, False),
        (DEA, {}, False, False),
    ],
)
async def test_only_a_sale_ends_an_exemption(month, dea, fields, is_ended, is_warned):
    outcome = await month.send(change(DEA, dea, **fields))
    month.go_to(17)
    assert await month.missing_days() == ([(june(10), None)] if is_ended else [])
    assert bool(outcome.result) == is_warned


async def test_a_return_to_a_former_number_is_no_sale(month):
    await month.send(change(DEA, BUYER, keeps_exemptions=True))
    await month.send(change(BUYER, DEA))
    month.go_to(17)
    assert await month.missing_days() == []


@pytest.mark.parametrize("closed_on", [3, 11])
@pytest.mark.parametrize(
    ("fields", "is_open", "is_warned"),
    [
        ({}, True, True),
        ({"was_mistake": True}, True, True),
        ({"keeps_closure": False}, True, False),
        ({"reopens": True}, True, False),
        ({"keeps_closure": True}, False, False),
        ({"wrong_numbers": (DEA,)}, False, False),
    ],
)
async def test_a_buyer_owes_the_days_after_the_sale_of_a_closed_pharmacy(store, closed_on, fields, is_open, is_warned):
    month = await ReportingMonth.begin(store)
    await month.send_zero_report(closed_on, 1, closed_on)
    await month.send(DispenserClosed(dispenser=DEA, closed_on=june(closed_on)))
    month.go_to(10)
    outcome = await month.send(change(DEA, BUYER, **fields))
    month.go_to(24)
    first_owed = june(11 if closed_on == 3 else 12)
    assert await month.missing_days() == ([(first_owed, None)] if is_open else [])
    assert bool(outcome.result) == is_warned


@pytest.mark.parametrize(
    ("fields", "is_kept", "is_warned"),
    [
        ({}, False, True),
        ({"closed_weekdays": ("sunday",), "facility": "institutional"}, True, False),
        ({"wrong_numbers": (DEA,)}, True, False),
    ],
)
async def test_a_sale_clears_the_closed_weekdays_and_the_facility_type(store, fields, is_kept, is_warned):
    month = await ReportingMonth.begin(store, closed_weekdays=("sunday",), facility="institutional")
    outcome = await month.send(change(DEA, BUYER, **fields))
    buyer = await store.read(lambda tx: dispensers.get(tx, BUYER))
    assert (buyer.closed_weekdays, buyer.facility) == (((6,), "institutional") if is_kept else ((), ""))
    assert ("closed weekdays, facility type" in str(outcome.result)) == is_warned


async def test_a_sale_is_noticed_after_the_sellers_number_was_removed(month):
    npi = "1234567893"
    await month.send(change(DEA, None, npi=npi, removed=("dea",)))
    assert "exemptions" in (await month.send(change(npi, BUYER))).result["warning"]


async def test_a_first_dea_number_is_no_sale(store):
    month = await ReportingMonth.begin(store, dea=None, npi="1234567893", closed_weekdays=("sunday",))
    assert (await month.send(change("1234567893", BUYER))).result is None
