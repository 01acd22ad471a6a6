"""A revision or void finds its record under another number of the pharmacy, or with other leading zeros (rule 49)."""

import json

import pytest

from messages.dispensation import DispensationFileUploaded, DispensationRecordSubmitted
from messages.import_ import ImportFills
from tests.helpers.databases import rows
from tests.helpers.pharmacy_files import (
    PHARMACY,
    counts_above_zero,
    dispensing,
    faults,
    file,
    hand_in,
    json_record,
    register,
)
from tests.helpers.seeds import SerialNumbers
from tests.unit.handlers.bench import HandlerBench, example_programme

DEA, NPI = PHARMACY["PHA03"], PHARMACY["PHA01"]
BY_DEA = {}
BY_NPI = {"PHA03": ""}
BY_NCPDP = {"PHA03": "", "PHA01": ""}
TRANSACTIONS = SerialNumbers()


@pytest.fixture
async def bench(store):
    bench = HandlerBench(store, example_programme())
    await register(bench)
    return bench


async def submit(bench, number, status="00", pharmacy=BY_DEA, **fields):
    return await hand_in(bench, file(f"T{next(TRANSACTIONS)}", dispensing(number, status, **fields), **pharmacy))


async def active_keys(bench):
    return sorted(
        await rows(bench.store, "SELECT dispenser, prescription_number FROM dispensations WHERE state = 'active'")
    )


@pytest.mark.parametrize(
    ("stored_number", "number", "pharmacy"),
    [
        ("50001", "50001", BY_NPI),
        ("RX-1", "RX-1", BY_NCPDP),
        ("50001", "0050001", BY_DEA),
        ("000050001", "50001", BY_DEA),
        ("050001", "0050001", BY_NPI),
    ],
)
async def test_a_revision_and_a_void_change_the_record_under_its_stored_key(bench, stored_number, number, pharmacy):
    query = "SELECT dispenser, prescription_number, state, days_supply FROM dispensations"
    await submit(bench, stored_number)

    assert counts_above_zero(await submit(bench, number, "01", pharmacy, DSP10="20")) == {"revised": 1}
    assert await rows(bench.store, query) == [(DEA, stored_number, "active", 20)]

    report = await submit(bench, number, "02", pharmacy)
    assert (counts_above_zero(report), faults(report)) == ({"voided": 1}, [])
    assert await rows(bench.store, query) == [(DEA, stored_number, "voided", 20)]


async def import_fill(bench):
    segments = [segment.strip() for segment in file("OLD", dispensing("50001")).decode().split("~")]
    row = "~".join(segment for segment in segments if segment[:3] in ("PHA", "PAT", "DSP", "PRE"))
    await bench.send(ImportFills(version="4.2B", separator="*", terminator="~", rows=(row,)))


async def send_form(bench, *statuses):
    content = file("F", *(dispensing("50001", status, DSP10="5") for status in statuses))
    upload = DispensationFileUploaded(contact="pharmacy@example.org", content=content, is_from_form=True)
    return (await bench.send(upload)).result["status"]


@pytest.mark.parametrize(
    ("statuses", "result", "numbers"),
    [
        (["00"], "refused", [NPI]),
        (["01"], "accepted", [NPI]),
        (["02"], "accepted", []),
        (["02", "00"], "accepted", [DEA]),
    ],
)
async def test_a_form_finds_an_imported_fill_that_has_moved_to_another_number(bench, statuses, result, numbers):
    await import_fill(bench)
    await submit(bench, "50001", pharmacy=BY_NPI)
    assert await send_form(bench, *statuses) == result
    assert await active_keys(bench) == [(number, "50001") for number in numbers]


async def test_a_form_cannot_correct_the_voided_copy_of_a_fill_reported_twice(bench):
    await submit(bench, "50001")
    await submit(bench, "50001", pharmacy=BY_NPI)
    await submit(bench, "50001", "02")
    assert await send_form(bench, "02", "00") == "refused"


async def test_a_single_void_with_leading_zeros_finds_an_imported_fill(bench):
    await import_fill(bench)
    void = json_record("0050001", status="void", dispenser={"npi": NPI})
    outcome = await bench.send(DispensationRecordSubmitted.model_validate_json(json.dumps(void)))
    assert outcome.result == {"verdict": "voided"}
    assert await rows(bench.store, "SELECT dispenser, prescription_number, state FROM dispensations") == [
        (DEA, "50001", "voided")
    ]


async def test_a_void_that_found_nothing_works_when_it_is_sent_again(bench):
    await submit(bench, "50001", "02", BY_NPI)
    await submit(bench, "50001")
    await submit(bench, "50001", "02", BY_NPI)
    assert await active_keys(bench) == []


async def test_a_repeated_void_of_a_fill_reported_twice_leaves_the_other_record(bench):
    await submit(bench, "50001")
    await submit(bench, "50001", pharmacy=BY_NPI)
    for _ in range(2):
        await submit(bench, "50001", "02", BY_NPI)
        assert await active_keys(bench) == [(DEA, "50001")]


async def test_a_void_that_could_mean_two_records_voids_neither(bench):
    await submit(bench, "50001")
    await submit(bench, "050001")
    assert counts_above_zero(await submit(bench, "0050001", "02")) == {"voids_not_found": 1}


@pytest.mark.parametrize(
    ("number", "pharmacy", "fields"),
    [
        ("050001", BY_DEA, {"PAT07": "OTHER", "PAT18": "19700202"}),
        ("050001", BY_DEA, {"DSP09": "20"}),
        ("500010", BY_DEA, {}),
        ("50001", {"PHA01": "", "PHA02": "", "PHA03": "AS1234563"}, {}),
    ],
    ids=["patient", "quantity", "prescription", "pharmacy"],
)
async def test_a_void_of_another_fill_leaves_the_record(bench, number, pharmacy, fields):
    await register(bench, dea="AS1234563", npi=None, ncpdp=None)
    await submit(bench, "50001")
    assert counts_above_zero(await submit(bench, number, "02", pharmacy, **fields)) == {"voids_not_found": 1}
    assert await active_keys(bench) == [(DEA, "50001")]
