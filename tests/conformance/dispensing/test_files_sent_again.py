"""A file that the register kept out can be sent again, and no repeat takes effect twice (rules 47 to 49)."""

import json
from datetime import timedelta

import pytest

from messages.dispensation import DispensationFileUploaded, DispensationRecordsSubmitted, DispensationRecordSubmitted
from store.dispensing import submissions
from tests.helpers.asap_writer import Dispensing, write_transaction, write_void
from tests.helpers.pharmacy_files import (
    CREATED,
    OPIOID,
    PHARMACY,
    RESCUE,
    counts_above_zero,
    dispensing,
    faults,
    file,
    hand_in,
    json_record,
    load_drugs,
    register,
)
from tests.unit.handlers.bench import HandlerBench, example_programme

OLD, NEW = "AB1234563", "AS1234563"
NEWCOMER = {"PHA01": "1245319599", "PHA02": "0700012", "PHA03": NEW, "PHA04": "SAMPLE PHARMACY"}
SECTION = "Records rejected from unregistered pharmacies (1)"


@pytest.fixture
async def bench(store):
    bench = HandlerBench(store, example_programme())
    await register(bench, submitters=("gateway", "chain"))
    return bench


async def register_newcomer(bench, submitters=("gateway", "chain")):
    await register(bench, dea=NEW, npi=None, ncpdp=None, contact_email="new@example.org", submitters=submitters)


def both(old, new, created_at=CREATED):
    blocks = [(pharmacy, records) for pharmacy, records in ((PHARMACY, old), (NEWCOMER, new)) if records]
    return write_transaction("4.2B", "T1", created_at, blocks)


def counts(report):
    return [counts_above_zero({"pharmacies": [block]}) for block in report["pharmacies"]]


async def record(bench, dispenser, number):
    key = {"filled_on": "2026-06-12", "fill_number": 0, "quantity": "30", "partial_fill": 0}
    rows = await bench.store.read(
        lambda tx: tx.rows("dispensations.said", dispenser=dispenser, prescription_number=number, **key)
    )
    return (rows[0]["state"], rows[0]["days_supply"]) if rows else None


async def open_errors(bench):
    return await bench.store.read(submissions.count_open_errors)


@pytest.mark.parametrize("is_foreign", [False, True])
async def test_the_rest_of_a_partly_taken_file_is_stored_once(bench, is_foreign):
    if is_foreign:
        await register_newcomer(bench, submitters=("other",))
    body = both([dispensing("1"), dispensing("1", "01", DSP10="5")], [dispensing("2")])
    first = await hand_in(bench, body, sender="chain")
    assert counts(first) == [{"stored": 1, "revised": 1}, {"with_errors": 1}]
    assert (await hand_in(bench, body, sender="chain"), bench.sent) == (first, [])

    await register_newcomer(bench)
    second = await hand_in(bench, body, sender="chain")
    assert (second["status"], counts(second)[0], counts(second)[1]["stored"]) == ("accepted", {"duplicates": 2}, 1)
    assert bench.sent == [("submission.status_report", "new@example.org")]
    assert (await hand_in(bench, body, sender="chain"), bench.sent) == (second, [])
    assert [await record(bench, OLD, "1"), await record(bench, NEW, "2")] == [("active", 5), ("active", 10)]
    assert await open_errors(bench) == 0
    assert faults(await hand_in(bench, file("T1", dispensing("9")), sender="chain")) == [("F11", "file", None)]


async def test_a_pharmacy_is_found_although_other_errors_fill_the_report(bench):
    body = both([dispensing("1"), *(dispensing(f"B{n}", DSP09="none") for n in range(100))], [dispensing("2")])
    assert "R21" not in {check for check, *_ in faults(await hand_in(bench, body))}
    await register_newcomer(bench)
    assert counts(await hand_in(bench, body))[1]["stored"] == 1
    assert await open_errors(bench) == 100


async def test_a_zero_report_that_was_kept_out_counts_when_it_is_sent_again(bench):
    zero = {"PAT07": "REPORT", "PAT08": "ZERO", "DSP05": "20260612"}
    blocks = [(PHARMACY, [dispensing("1")]), (NEWCOMER, [Dispensing(zero, ())])]
    body = write_transaction("4.2B", "T1", CREATED, blocks)
    assert (await hand_in(bench, body))["zero_reports_in_error"] == 1
    await register_newcomer(bench)
    report = await hand_in(bench, body)
    assert (report["status"], report["zero_reports"], report["zero_reports_in_error"]) == ("accepted", 1, 0)
    assert (await hand_in(bench, body), bench.sent) == (report, [])


async def test_errors_of_the_taken_part_stay_in_the_report(bench):
    await load_drugs(bench)
    body = both([dispensing("1"), dispensing("3", PRE02="")], [dispensing("2")])
    await hand_in(bench, body)
    await register_newcomer(bench)
    report = await hand_in(bench, body)
    assert (report["status"], counts(report)[0]) == ("partly_accepted", {"duplicates": 1, "with_errors": 1})
    assert [fault for fault in faults(report) if fault[1] == "error"] == [("R22", "error", "3")]


@pytest.mark.long
@pytest.mark.parametrize("is_partly_taken", [False, True])
@pytest.mark.parametrize("hours", [0, 9], ids=["same header time", "header time ahead"])
async def test_a_repeat_undoes_no_correction(bench, is_partly_taken, hours):
    created_at = CREATED + timedelta(hours=hours)
    new = [dispensing("2"), dispensing("3", "01"), dispensing("4", DSP09="none"), dispensing("5")]
    body = both([dispensing("1")] if is_partly_taken else [], new, created_at)
    await hand_in(bench, body)
    await register_newcomer(bench)
    bench.now += timedelta(minutes=1)
    corrections = (dispensing("2", "02"), dispensing("3", "01", DSP10="5"), dispensing("4"))
    await hand_in(bench, file("T2", *corrections, created_at=created_at, **NEWCOMER))
    await hand_in(bench, file("T3", dispensing("1", "02"), created_at=created_at))
    bench.now += timedelta(minutes=1)

    await hand_in(bench, body)

    found = [await record(bench, OLD, "1"), *[await record(bench, NEW, number) for number in "235"]]
    assert found == [("voided", 10), ("voided", 10), ("active", 5), ("active", 10)]
    assert await open_errors(bench) == 0


@pytest.mark.parametrize("step", [1, -1])
async def test_refused_files_of_one_time_keep_their_first_order(bench, step):
    bodies = [file("T1", dispensing("2"), **NEWCOMER), file("T2", dispensing("2", "02"), **NEWCOMER)]
    for body in bodies:
        await hand_in(bench, body)
    await register_newcomer(bench)
    for body in bodies[::step]:
        await hand_in(bench, body)
    assert await record(bench, NEW, "2") == ("voided", 10)


@pytest.mark.parametrize("step", [1, -1])
async def test_a_void_of_the_transaction_withdraws_all_its_parts(bench, step):
    await hand_in(bench, body := both([dispensing("1")], [dispensing("2")]))
    await register_newcomer(bench)
    for sent in [body, write_void("4.2B", "T1", CREATED)][::step]:
        await hand_in(bench, sent)
    assert [await record(bench, OLD, "1"), await record(bench, NEW, "2")] == [("voided", 10)] * 2


async def test_a_list_without_a_time_keeps_that_of_its_first_attempt(bench):
    records = [json_record("1"), *(json_record(number, dispenser={"dea": NEW}) for number in "23")]
    message = DispensationRecordsSubmitted.model_validate_json(json.dumps({"transaction": "L1", "records": records}))
    await bench.send(message, sender="gateway")
    await register_newcomer(bench)
    bench.now += timedelta(minutes=1)
    await hand_in(bench, file("T2", dispensing("2", "02"), created_at=bench.now + timedelta(days=0.3), **NEWCOMER))
    bench.now += timedelta(minutes=1)
    assert (await bench.send(message, sender="gateway")).status == "accepted"
    assert [await record(bench, NEW, number) for number in "23"] == [("voided", 10), ("active", 10)]


async def test_an_upload_is_completed_when_the_portal_may_send_for_the_other_pharmacy(bench):
    await register(bench, dea=NEW, npi=None, ncpdp=None, submitters=("other",))
    upload = DispensationFileUploaded(
        contact="pharmacy@example.org", content=both([dispensing("1")], [dispensing("2")])
    )
    assert (await bench.send(upload, sender="chain")).status == "partly_accepted"
    await register(bench, dea=NEW, npi=None, ncpdp=None, submitters=("chain",))
    assert (await bench.send(upload, sender="chain")).status == "accepted"
    assert await record(bench, NEW, "2") == ("active", 10)


async def test_staff_see_an_unregistered_pharmacy_until_its_records_are_stored(bench):
    async def listed(days):
        await bench.sweep(bench.today + timedelta(days=days), "administrators_digest")
        return bench.digest.get(SECTION) if bench.mails else None

    body = both([dispensing("1")], [dispensing("2"), dispensing("3")])
    await hand_in(bench, body, sender="chain")
    (row,) = await listed(1)
    assert row.startswith(f"{NEW} (not registered), submitted by chain: 2 records")
    await register_newcomer(bench)
    assert "now registered" in (await listed(2))[0]
    await hand_in(bench, body, sender="chain")
    assert await listed(3) is None


@pytest.mark.parametrize(
    ("field", "value"),
    [("DSP08", RESCUE), ("DSP10", "5"), ("PRE02", NEW), ("PAT07", "OTHER"), ("PAT08", "KIM"), ("PAT18", "19810101")],
)
async def test_check_r34_a_duplicate_that_differs_needs_a_revision(bench, field, value):
    await hand_in(bench, file("T1", dispensing("1"), dispensing("2")))
    report = await hand_in(bench, file("T2", dispensing("1", **{field: value}), dispensing("2"), dispensing("3")))
    assert [(fault["check"], fault["prescription"], fault["field"]) for fault in report["faults"]] == [
        ("R34", "1", field)
    ]
    assert counts_above_zero(report) == {"stored": 1, "duplicates": 2, "with_warnings": 1}


async def test_check_r34_spares_other_spellings_and_records_that_the_file_revises(bench):
    await hand_in(
        bench, file("T1", dispensing("1"), dispensing("1", "01", DSP10="5"), dispensing("2"), dispensing("3"))
    )
    again = (dispensing("1"), dispensing("2", PAT07="Ex-ample", PRE01=""), dispensing("3", DSP10="5"))
    assert faults(await hand_in(bench, file("T2", *again, dispensing("3", "01", DSP10="5")))) == [
        ("R34", "warning", "1")
    ]


@pytest.mark.parametrize(("product", "checks"), [(OPIOID, []), (RESCUE, ["R34"])])
async def test_check_r34_for_a_single_record(bench, product, checks):
    await hand_in(bench, file("T1", dispensing("1")))
    message = DispensationRecordSubmitted.model_validate_json(json.dumps(json_record("1", product_id=product)))
    result = (await bench.send(message, sender="gateway")).result
    assert (result["verdict"], [warning["check"] for warning in result.get("warnings", ())]) == ("duplicate", checks)
