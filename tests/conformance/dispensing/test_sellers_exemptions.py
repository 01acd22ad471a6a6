"""A buyer inherits no exemption without a decision, and the seller's days stay excused (rule 43)."""

import pytest

from messages.dispenser import DispenserChanged, DispenserExemptionDeclared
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
