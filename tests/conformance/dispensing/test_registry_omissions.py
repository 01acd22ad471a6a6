"""A registry message loses no value, and replaces no other dispenser, by leaving something out (rules 48, 61, 98)."""

import asyncio

import pytest
from pydantic import ValidationError

from messages.dispenser import DispenserChanged, DispenserRegistered
from store.dispensing import treatment_statuses
from tests.helpers.databases import rows
from tests.helpers.treatment_programs import ENTRY, PROGRAM, WAYS, Registry

MAIN, NORTH, NPI, NCPDP = "AB1234563", "FE1234563", "1234567893", "0700004"
DETAILS = {"npi": NPI, "ncpdp": NCPDP, "contact_phone": "860-555-0123", "facility": "institutional"}
STORED = (MAIN, *DETAILS.values(), '["portal"]')


@pytest.fixture
async def registry(store):
    registry = await Registry.begin(store)
    await registry.register(MAIN, **DETAILS)
    return registry


async def read_entry(registry):
    (entry,) = await rows(registry.store, "SELECT dea, npi, ncpdp, contact_phone, facility, submitters FROM dispensers")
    return entry


@pytest.mark.parametrize(
    "message", [DispenserRegistered(**ENTRY, dea=MAIN), DispenserChanged(**ENTRY, dispenser=MAIN, npi=NPI)]
)
async def test_omitted_values_stay(registry, message):
    assert (await registry.send(message)).status == "accepted"
    assert await read_entry(registry) == STORED


async def test_values_can_be_removed(registry):
    removal = {"removed": ("npi", "contact_phone"), "facility": "none", "submitters": ()}
    await registry.send(DispenserRegistered(**ENTRY, dea=MAIN, **removal))
    assert await read_entry(registry) == (MAIN, "", NCPDP, "", "", "[]")
    with pytest.raises(ValidationError, match="removed"):
        DispenserRegistered(**ENTRY, dea=MAIN, npi=NPI, **removal)


async def test_a_buyer_inherits_no_number_or_facility_type(registry):
    await registry.change(MAIN, dea=NORTH)
    assert await read_entry(registry) == (NORTH, "", "", DETAILS["contact_phone"], "", '["portal"]')


@pytest.mark.parametrize(
    ("dea", "shared", "field"),
    [(NORTH, "npi", "npi"), (NORTH, "ncpdp", "ncpdp"), (None, "npi", "dea"), (None, "ncpdp", "dea")],
)
async def test_a_registration_without_the_entrys_dea_number_does_not_replace_it(registry, dea, shared, field):
    refusal = await registry.register(dea, **{shared: DETAILS[shared]})
    assert (refusal.code, refusal.field, await read_entry(registry)) == ("number_taken", field, STORED)


async def test_an_entry_without_a_dea_number_can_get_one(registry):
    await registry.change(MAIN, dea=None, npi=NPI, removed=("dea",))
    await registry.register(NORTH, npi=NPI)
    assert await read_entry(registry) == (NORTH, *STORED[1:])


async def test_a_possible_programs_fills_stay_hidden_if_the_buyer_is_cleared_in_a_second_edit(registry):
    await registry.fill(MAIN, 1, DSP24="02")
    await registry.change(MAIN, dea=NORTH, npi=NPI)
    await registry.change(NORTH, facility="none", keeps_protection=False)
    await registry.fill(NORTH, 2)
    assert await registry.disclosed() == {2}


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize(("signed", "disclosed"), [(MAIN, {3}), (NORTH, {1, 2, 3})])
async def test_a_sellers_sign_that_arrives_after_the_sale_outlasts_the_decision_on_the_buyer(
    registry, way, signed, disclosed
):
    await registry.fill(MAIN, 1)
    await registry.change(MAIN, dea=NORTH)
    await registry.fill(signed, 2, way, DSP24="02")
    await registry.fill(NORTH, 3)
    await registry.deny(NORTH)
    await registry.settle()
    assert (await registry.disclosed(), await registry.tasks()) == (disclosed, set())


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("sign", [{"DSP24": "02"}, {"PHA14": "05"}], ids=["methadone", "type"])
@pytest.mark.parametrize(("signed", "disclosed"), [(MAIN, {2}), (NORTH, {1, 2, 3})])
async def test_a_sellers_sign_counts_although_the_buyer_is_already_cleared(registry, way, sign, signed, disclosed):
    await registry.fill(MAIN, 1)
    await registry.change(MAIN, dea=NORTH)
    await registry.fill(NORTH, 2, DSP24="02")
    await registry.deny(NORTH)
    await registry.settle()
    await registry.fill(signed, 3, way, **sign)
    await registry.settle()
    assert (await registry.disclosed(), await registry.tasks()) == (disclosed, set())


async def test_a_sellers_sign_outlasts_the_buyers_mistaken_type(registry):
    await registry.change(MAIN, dea=NORTH, facility=PROGRAM)
    await registry.fill(MAIN, 1, DSP24="02")
    await registry.fill(NORTH, 2)
    await registry.deny(NORTH)
    await registry.settle()
    assert await registry.disclosed() == {2}


async def test_a_false_sign_under_a_former_number_ends_with_a_decision_on_that_number(registry):
    await registry.change(MAIN, dea=NORTH)
    await registry.fill(MAIN, 1, DSP24="02")
    await registry.deny(NORTH)
    await registry.change(NORTH, dea=MAIN)
    await registry.deny(MAIN)
    await registry.change(MAIN, dea=NORTH)
    await registry.fill(MAIN, 2, DSP24="02")
    await registry.settle()
    assert (await registry.disclosed(), await registry.tasks()) == ({1, 2}, set())


@pytest.mark.concurrent
@pytest.mark.parametrize("store_url", ["postgres"], indirect=True)  # SQLite runs one transaction at a time.
@pytest.mark.parametrize("step", ["lock_and_check_program", "add_other_sites"])
async def test_a_fill_with_the_npi_of_an_entry_that_is_just_becoming_a_program_is_hidden(registry, monkeypatch, step):
    await registry.register(NORTH)
    run_step = getattr(treatment_statuses, step)
    markings = []

    async def mark_first(*arguments):
        markings.append(asyncio.create_task(registry.change(MAIN, facility=PROGRAM)))
        while not markings[0].done() and not await rows(registry.store, "SELECT 1 FROM pg_locks WHERE NOT granted"):
            await asyncio.sleep(0.01)
        return await run_step(*arguments)

    monkeypatch.setattr(treatment_statuses, step, mark_first)
    await registry.fill(NORTH, 1, npi=NPI)
    await markings[0]
    assert await registry.disclosed() == set()
