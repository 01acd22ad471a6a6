"""A pharmacy is found by any number under which its records are stored, and the match says what kind it is (rule 48)."""

from __future__ import annotations

from functools import partial

import pytest

from store.dispensing import pharmacy_numbers
from tests.helpers.treatment_programs import PROGRAM, Registry

OLD, NEW, OTHER, NPI, NCPDP = "AB1234563", "FE1234563", "BX1234563", "1234567893", "1234563"


async def find(registry, *numbers):
    matches = await registry.store.read(partial(pharmacy_numbers.find_pharmacies, numbers=numbers))
    return {number: (match.dispenser.dispenser, match.kind) for number, match in matches.items()}


async def list_numbers(registry, number):
    async def read(tx):
        return await pharmacy_numbers.list_record_numbers(tx, await pharmacy_numbers.load_entry(tx, number))

    return await registry.store.read(read)


async def test_each_kind_of_number_finds_its_pharmacy_and_a_number_s_own_entry_wins(store):
    registry = Registry(store)
    assert await find(registry, OLD) == {}
    await registry.register(OLD, ncpdp=NCPDP)
    await registry.change(OLD, dea=NEW, ncpdp=NCPDP)
    assert await find(registry, OTHER) == {}
    await registry.fill(OTHER, 10, PHA02=NCPDP)
    assert await find(registry, OLD, NEW, NCPDP, OTHER) == {
        OLD: (OLD, "former"),
        NEW: (OLD, "current"),
        NCPDP: (OLD, "current"),
        OTHER: (OLD, "unregistered"),
    }
    assert await list_numbers(registry, OTHER) == [NEW, NCPDP, OLD, OTHER]
    await registry.register(OTHER)
    assert await find(registry, OTHER) == {OTHER: (OTHER, "current")}
    assert await list_numbers(registry, NEW) == [NEW, NCPDP, OLD]


@pytest.mark.parametrize(
    ("dea", "facility", "is_found"), [(None, None, True), (None, PROGRAM, True), (OLD, PROGRAM, False)]
)
async def test_an_entry_gets_the_earlier_records_with_its_npi_unless_they_are_another_program_site_s(
    store, dea, facility, is_found
):
    registry = Registry(store)
    await registry.fill(NEW, 10, npi=NPI)
    await registry.register(dea, npi=NPI, facility=facility)
    assert await find(registry, NEW) == ({NEW: (NPI, "unregistered")} if is_found else {})
