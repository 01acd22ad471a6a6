"""Methadone for dependence is a sign of a program even if it was stored before there was a drug table (rule 98)."""

from dataclasses import replace
from datetime import timedelta

import pytest

from store.dispensing import drugs, sign_search
from tests.conformance.measures.quarter import METHADONE, OXYCODONE
from tests.helpers.databases import change, rows
from tests.helpers.treatment_programs import WAYS, Registry

CLINIC, STORE = "AB1234563", "BX1234563"


@pytest.mark.long
@pytest.mark.parametrize(("way", "first_drug"), [*((way, METHADONE) for way in WAYS), ("file", OXYCODONE)])
async def test_the_first_drug_table_shows_the_signs_among_the_stored_records(store, monkeypatch, way, first_drug):
    monkeypatch.setattr(sign_search, "_PAGE_RECORDS", 1)
    registry = await Registry.begin(store)
    table = await store.read(lambda tx: drugs.load_by_ndc(tx, [METHADONE, OXYCODONE]))
    await change(store, "DELETE FROM drugs")
    for number in (CLINIC, STORE):
        await registry.register(number)
    await registry.fill(STORE, 10)
    await registry.fill(STORE, 20, DSP08=OXYCODONE, DSP24="02")
    await registry.fill(CLINIC, 80, way, DSP24="02")
    await registry.settle()
    for product in (first_drug, METHADONE):
        await registry.load_drug(replace(table[product], ndc=product))
        await registry.settle()
    assert (await registry.tasks(), await registry.disclosed()) == ({CLINIC}, {10, 20})
    assert (await registry.read_doses())[80] > 0
    assert await store.read(sign_search.find_search) is None


async def test_the_search_ends_at_the_records_that_came_after_the_drug_table(store, monkeypatch):
    monkeypatch.setattr(sign_search, "_PAGE_RECORDS", 1)
    registry = await Registry.begin(store)
    registry.now += timedelta(days=3)
    await registry.fill(STORE, 10)
    await registry.fill(STORE, 20, DSP08="99902000101", DSP24="02")
    await change(store, "DELETE FROM program_numbers")
    await registry.update_marks()
    assert (await store.read(sign_search.find_search), await rows(store, "SELECT * FROM program_numbers")) == (None, [])
