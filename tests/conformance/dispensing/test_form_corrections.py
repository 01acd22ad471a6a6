"""A correction from a web form changes only what was typed (rule 49)."""

import json
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import date, timedelta

import pytest

from handlers.outcomes import Done
from handlers.patients.originals import read_ingredients, read_whole_original
from messages.asap.table import get_segment_fields
from messages.dispensation import DispensationFileUploaded, DispensationRecordSubmitted
from messages.dispenser import DispenserChanged, DispenserRegistered
from messages.form_file import build_records, write_file
from tests.helpers.databases import rows
from tests.helpers.late_messages import LateMessageOffice
from tests.helpers.pharmacy_files import NERVE, OPIOID, PHARMACY, dispensing, file, hand_in, json_record, register
from tests.helpers.seeds import SerialNumbers
from tests.unit.handlers.bench import HandlerBench, example_programme

CONTACT, DEA = "pharmacy@example.org", PHARMACY["PHA03"]
KEY = {"DSP02": "4410", "DSP05": "20260612", "DSP06": "0", "DSP09": "30", "DSP13": "00"}
RARE = {
    "PAT02": "06", "PAT03": "D123", "PAT09": "LEE", "PAT13": "APT 2", "PAT17": "8605550123", "DSP04": "2",
    "DSP17": "20260614", "DSP24": "01", "PRE07": "J", "PRE08": "8605550199", "AIR07": "EXAMPLE", "AIR09": "MORTAR",
}  # fmt: skip
OTHER_PATIENT = {
    "PAT07": "OTHER", "PAT08": "ALEX", "PAT12": "2 OAK ST", "PAT14": "AVON", "PAT15": "CT", "PAT16": "06001",
    "PAT18": "19900202", "PAT19": "M", "PAT20": "01",
}  # fmt: skip
TRANSACTIONS = SerialNumbers()


@pytest.fixture
async def bench(store):
    bench = HandlerBench(store, example_programme())
    await register(bench)
    return bench


async def report(bench, number="4410", ingredients=(), pharmacy=None, **fields):
    record = replace(dispensing(number, **RARE | fields), ingredients=ingredients)
    assert (await hand_in(bench, file("T", record, **pharmacy or {})))["status"] == "accepted"
    return await active(bench)


async def send(bench, records, dispenser=DEA, **fields):
    content = write_file(dispenser, records, number=f"F{next(TRANSACTIONS)}", made_at=bench.now)
    return await bench.send(DispensationFileUploaded(contact=CONTACT, content=content, is_from_form=True, **fields))


async def correct(bench, typed, key=KEY, **fields):
    return await send(bench, build_records(key, key | {"DSP08": None} | typed), is_correction=True, **fields)


async def original(bench):
    ((text,),) = await rows(bench.store, "SELECT original FROM dispensations WHERE state = 'active'")
    return text


async def active(bench):
    """Return all values of the only active record, except its status."""
    read = read_whole_original(await original(bench))
    names = [field.name for segment in ("PAT", "DSP", "PRE", "AIR") for field in get_segment_fields("5.0")[segment]]
    return {name: read(name) for name in names if read(name) and name != "DSP01"}


def without(values, *prefixes):
    return {name: value for name, value in values.items() if not name.startswith(prefixes)}


def errors(outcome):
    return [(fault["check"], fault["field"]) for fault in outcome.result["faults"] if fault["severity"] != "warning"]


@pytest.mark.parametrize(
    "typed",
    [
        {"DSP09": "20"},
        {"DSP10": "5"},
        {"DSP02": "4411", "DSP05": "20260613"},
        {"DSP17": "20260612"},
        {"PAT07": "Example", "PAT08": "Róbin", "PAT18": "19800101", "PAT12": "9 ELM ST"},
        {"PRE02": "AB1234563", "PRE05": "RENAMED"},
        {"PRE04": "L123"},
    ],
)
async def test_untouched_values_stay(bench, typed):
    before = await report(bench)
    assert isinstance(await correct(bench, typed), Done)
    assert await active(bench) == before | typed


async def test_a_json_record_keeps_its_values(bench):
    record = json_record("4410", sold_on="2026-06-14", treatment_type="01", details={"sold_time": "14:30:00Z"})
    await bench.send(DispensationRecordSubmitted.model_validate_json(json.dumps(record)), sender="gateway")
    assert isinstance(await correct(bench, {"DSP09": "20"}), Done)
    expected = {
        "DSP07": "01",
        "DSP09": "20",
        "DSP17": "20260614",
        "DSP24": "01",
        "DSP28": "143000Z",
        "PAT18": "19800101",
    }
    assert expected.items() <= (await active(bench)).items()


@pytest.mark.parametrize(
    "typed", [{"PAT07": "EXEMPLE"}, {"PAT08": "ROB"}, {"PAT18": "19800102"}, {"PAT20": "02", "PAT08": "REX"}]
)
async def test_a_changed_patient_needs_a_reason_and_the_refusal_does_not_say_what_differs(bench, typed):
    before = await report(bench)
    refusal = await correct(bench, typed)
    assert (refusal.code, refusal.text) == ("other_patient", (await correct(bench, OTHER_PATIENT)).text)
    assert await active(bench) == before
    await correct(bench, typed, patient_change="misspelled")
    assert await active(bench) == before | typed


@pytest.mark.parametrize("typed", [{"PAT20": "02"}, {"PAT20": "02", "PAT23": "REX"}])
async def test_a_changed_species_needs_a_reason_but_is_no_mismatch(bench, typed):
    before = await report(bench)
    assert (await correct(bench, typed)).text.startswith("This changes the species")
    await correct(bench, typed, patient_change="misspelled")
    assert await active(bench) == before | typed


async def test_a_refused_void_leaves_no_trace_at_a_pharmacy_with_an_open_error(bench):
    await hand_in(bench, file("T", dispensing("4410"), dispensing("4411", PAT18="none")))
    outcome = await send(bench, [KEY | {"DSP01": "02", "DSP09": "3"}])
    assert (outcome.code, errors(outcome)) == ("file_failed", [("R29", "DSP01")])
    assert await rows(bench.store, "SELECT prescription_number FROM open_errors") == [("4411",)]
    assert await rows(bench.store, "SELECT count(*) FROM submissions") == [(1,)]


@pytest.mark.parametrize(("number", "pharmacy"), [("4410", {}), ("004410", {}), ("4410", {"PHA03": ""})])
async def test_another_patient_inherits_nothing_from_the_first(bench, number, pharmacy):
    before = await report(bench, number, pharmacy=pharmacy)
    assert ("R14", "PAT12") in errors(await correct(bench, {"PAT07": "OTHER"}, patient_change="other_patient"))
    assert isinstance(await correct(bench, OTHER_PATIENT, patient_change="other_patient"), Done)
    assert await active(bench) == without(before, "PAT") | OTHER_PATIENT


async def test_another_prescriber_inherits_nothing_from_the_first(bench):
    before, other = await report(bench), {"PRE02": "AS1234563", "PRE05": "OTHER", "PRE06": "KIM"}
    assert ("R14", "PRE05") in errors(await correct(bench, {"PRE02": other["PRE02"]}))
    assert errors(await correct(bench, without(other, "PRE02")))
    await correct(bench, other)
    assert await active(bench) == without(before, "PRE") | other


async def test_an_address_has_either_a_state_or_a_country(bench):
    before = await report(bench)
    await correct(bench, {"PAT22": "CANADA"})
    assert await active(bench) == without(before, "PAT15", "PAT16") | {"PAT22": "CANADA"}
    await correct(bench, {"PAT15": "CT", "PAT16": "06103"})
    assert await active(bench) == before


async def test_a_compound_keeps_its_ingredients_until_it_becomes_another_drug(bench):
    ingredient = {"CDI01": "1", "CDI02": "01", "CDI03": OPIOID, "CDI04": "3", "CDI05": "03"}
    before = await report(bench, ingredients=[ingredient], DSP07="06", DSP08="99999000001")
    await correct(bench, {"DSP10": "5"})
    (read,) = read_ingredients(await original(bench))
    assert ({name: read(name) for name in ingredient}, await active(bench)) == (ingredient, before | {"DSP10": "5"})
    await correct(bench, {"DSP08": NERVE})
    assert (read_ingredients(await original(bench)), (await active(bench))["DSP07"]) == ([], "01")


async def test_a_form_cannot_report_a_compound_without_ingredients(bench):
    compound = dict(dispensing("4410", DSP08="99999-0000-01").values)
    assert errors(await send(bench, build_records({}, compound))) == [("R10", "DSP08")]
    await report(bench)
    assert errors(await correct(bench, {"DSP08": "99999000001"})) == [("R10", "DSP08")]


@pytest.mark.parametrize("typed", [{"DSP09": "20"}, {"DSP10": "5"}])
async def test_the_record_is_found_under_a_former_number_and_with_leading_zeros(bench, typed):
    before = await report(bench, "004410")
    sale = {"dea": "FE1234563", "name": "BUYER", "dispenser_kind": "pharmacy", "contact_email": CONTACT}
    await bench.send(DispenserChanged(dispenser=DEA, **sale))
    assert isinstance(await correct(bench, typed, dispenser=sale["dea"]), Done)
    assert await active(bench) == before | typed


async def test_an_unknown_record_is_not_corrected_even_while_errors_are_open(bench):
    before = await report(bench)
    await hand_in(bench, file("BAD", dispensing("9", DSP10="0")))
    for key in (KEY | {"DSP09": "31"}, KEY | {"DSP02": "9"}, KEY | {"DSP05": date(2026, 6, 11)}):
        assert [check for check, _ in errors(await correct(bench, {"DSP10": "5"}, key))] == ["R29"]
    assert await active(bench) == before


@pytest.mark.parametrize("statuses", [["02"], ["00"], ["01", "01"], ["02", "00", "00"]])
async def test_a_correction_is_about_one_fill(bench, statuses):
    before = await report(bench)
    refusal = await send(bench, [KEY | {"DSP01": status} for status in statuses], is_correction=True)
    assert (refusal.code, refusal.field, await active(bench)) == ("not_valid", "content", before)


@pytest.mark.parametrize("overtaken_by", [None, "00", "01"], ids=["alone", "repetition", "revision"])
async def test_a_late_correction_never_doubles_its_fill(store, overtaken_by):
    async def upload(status):
        content = file(f"T{next(TRANSACTIONS)}", dispensing("4410", status), created_at=office.now)
        await office.accept(DispensationFileUploaded(contact=CONTACT, content=content))
        office.now += timedelta(minutes=5)

    with ThreadPoolExecutor(1) as threads:
        office = LateMessageOffice(store, threads)
        await office.accept(
            DispenserRegistered(
                dea=DEA, name="A", dispenser_kind="pharmacy", contact_email=CONTACT, submitters=("portal",)
            )
        )
        await upload("00")
        records = build_records(KEY, KEY | {"DSP08": None, "DSP09": "20"})
        content = write_file(DEA, records, number="F", made_at=office.now)
        late = await office.fail(
            DispensationFileUploaded(contact=CONTACT, content=content, is_from_form=True, is_correction=True)
        )
        office.now += timedelta(minutes=5)
        if overtaken_by:
            await upload(overtaken_by)
        reply = await office.run_again(late)

    quantity, outcome = ("30", "refused") if overtaken_by else ("20", "corrected")
    assert await rows(store, "SELECT quantity FROM dispensations WHERE state = 'active'") == [(quantity,)]
    assert ("R33" in [fault["check"] for fault in reply.result["faults"]]) == bool(overtaken_by)
    ((facts,),) = await rows(store, "SELECT facts FROM outbox WHERE name = 'submission.fill_report'")
    assert json.loads(facts)["outcome"] == outcome
