"""A record gets the same checks, errors, lists, reminder and caution in a file, in a JSON list and alone (rules 45 to 47)."""

import json
from datetime import date

import pytest

from handlers.dispensing.intake.records import record_submitted_all
from messages.codec import Limits, decode
from messages.errors import Invalid
from messages.results import SubmissionReport
from store.dispensing.submissions import count_unnotified_files
from tests.conformance.dispensing.entrances import ENTRANCES, Gateway, invent_patient, through_client
from tests.helpers.contexts import handler_context
from tests.helpers.databases import change, repeat_data_migration, rows
from tests.helpers.histories import SearchOffice
from tests.helpers.people import PRESCRIBER, open_account
from tests.helpers.pharmacy_files import json_record, load_drugs
from tests.helpers.records import envelope, receive
from tests.helpers.reporting_month import CONTACT, DEA, fill, june

# Each row has a record's mistake and the faults of its open error. A revision or void is about a stored record.
CASES = [
    ({"DSP01": "07"}, ["R01"]),
    ({"DSP02": ""}, ["R02"]),
    ({"DSP02": "{}\t9"}, ["R02"]),
    ({"DSP05": "20260230"}, ["R03"]),
    ({"DSP17": "soon"}, ["R03"]),
    ({"DSP05": "20260620"}, ["R04"]),
    ({"DSP03": "20260603"}, ["R05"]),
    ({"DSP03": "19760529", "DSP05": "19760602"}, ["R07"]),
    ({"DSP06": "100"}, ["R08"]),
    ({"DSP08": "123"}, ["R09"]),
    ({"DSP09": "0"}, ["R11"]),
    ({"DSP10": "ten"}, ["R12"]),
    ({"DSP16": "cash"}, ["R13"]),
    ({"DSP13": "x"}, ["R13.identity"]),
    ({"DSP11": "each"}, []),
    ({"DSP10": ""}, ["R14"]),
    ({"PAT18": "", "PRE02": ""}, ["R14"]),
    ({"PAT08": ""}, ["R14.one_name"]),
    ({"DSP09": ""}, ["R14.identity"]),
    ({"PRE02": "AB1234567"}, ["R17.prescriber"]),
    ({"PHA01": "1234567890"}, ["R19"]),
    ({"PHA01": "", "PHA02": "", "PHA03": "BX1234563"}, ["R21"]),
    ({"PRE02": ""}, ["R22"]),
    ({"DSP01": "01", "DSP10": ""}, ["R14"]),
    ({"DSP01": "01", "DSP09": "28"}, ["R29", "R32.revised"]),
    ({"DSP01": "02", "DSP06": "x"}, ["R08"]),
    ({"DSP01": "02", "DSP09": "3"}, ["R29.void", "R32.active"]),
    ({"DSP01": "02", "DSP10": "", "PAT18": "none", "PRE05": ""}, []),
]


@pytest.fixture
async def gateway(store):
    gateway = await Gateway.begin(store)
    await load_drugs(gateway)
    gateway.go_to(3)
    return gateway


async def observe(gateway, office, number, entrance, mistake):
    """Return all that anybody sees of a record with a mistake, without its prescription number."""
    patient, prescription = invent_patient(number), f"RX{number}X"
    pharmacy = {name: value for name, value in mistake.items() if name.startswith("PHA")}
    values = patient | {name: mistake[name].format(prescription) for name in mistake.keys() - pharmacy}
    stored = [fill(2, number=prescription, **patient)] if mistake.get("DSP01") in ("01", "02") else []
    await gateway.submit("list", fill(2, number=f"FIRST{number}", DSP09="10", **patient), *stored)
    await gateway.submit(entrance, fill(2, number=prescription, **values), **pharmacy)

    errors = await gateway.read("open_errors")
    faults = [fault for error in errors for fault in await gateway.read("faults", only=error["transaction"])]
    for_contact = await gateway.read_list("open_errors", address=CONTACT)
    records = await gateway.read("records", only=DEA, from_on=june(1), to_on=june(30))
    office.now = gateway.now
    await office.read_all()
    report = (await office.ask("ADA", "Robin", patient["PAT07"], str(date.fromisoformat(patient["PAT18"])))).report
    seen = {
        "checks": sorted(fault["check_id"] for fault in faults),
        "faults": [(fault["message"], fault.get("key"), fault["is_closed"]) for fault in faults],
        "errors": [(error["key"], error["checks"], [fault["key"] for fault in error["faults"]]) for error in errors],
        "contact": [(error.key, error.checks) for error in for_contact],
        "records": [(one["key"], one["state"]) for one in records if one["prescription_number"] == prescription],
        "report": (report.cautions, report.summary),
        "reminder": [[fault["message"] for fault in mail["faults"]] for mail in await gateway.remind(4)],
    }
    for table in ("error_subjects", "open_errors", "outbox"):
        await change(gateway.store, f"DELETE FROM {table}")
    return {name: str(value).replace(prescription, "RX") for name, value in seen.items()}


@pytest.mark.long
@pytest.mark.parametrize("part", range(4))
async def test_the_three_entrances_give_the_same_result(gateway, part):
    office = SearchOffice(gateway.store, now=gateway.now)
    await open_account(gateway.store, "ADA", PRESCRIBER, dea="AS1234563")
    differences = []
    for case, (mistake, checks) in enumerate(CASES[part::4]):
        seen = [await observe(gateway, office, 3 * case + index, one, mistake) for index, one in enumerate(ENTRANCES)]
        differences += [
            (mistake, [one[name] for one in seen]) for name in seen[0] if len({one[name] for one in seen}) > 1
        ]
        if (seen[0]["checks"], seen[0]["reminder"] == "[]") != (str(checks), not checks):
            differences.append((mistake, seen[0]["checks"], seen[0]["reminder"]))
    assert not differences, "\n".join(map(str, differences))


def june_record(number="1", **fields):
    return json_record(number, written_on="2026-05-29", filled_on="2026-06-02") | fields


async def send_list(gateway, *records):
    fields = {"transaction": f"L{gateway.seq}", "records": records}
    return (await gateway.send(through_client("dispensation.records_submitted", fields), sender="gateway")).result


PATIENT = json_record()["patient"]
FLAWS = [
    ({"days_supply": "400"}, "days_supply"),
    ({"status": "01"}, "status"),
    ({"filled_on": 20260602}, "filled_on"),
    ({"prescription_number": 1}, "prescription_number"),
    ({"sold": "SECRET"}, "sold"),
    ({"SECRET": 1}, "(unknown field)"),
    ({"patient": "SECRET"}, "patient"),
    ({"patient": PATIENT | {"middle_name": "SECRET\0"}}, "patient.middle_name"),
    ({"patient": PATIENT | {"address": "SECRET" * 40}}, "patient.address"),
    ({"dispenser": {"dea": DEA, "name": ["SECRET"]}}, "dispenser.name"),
    ({"ingredients": [{}, "SECRET"]}, "ingredients"),
    ({"ingredients": [{"number": "1", "product_id": "99901000101", "quantity": 1}]}, "ingredients.0.number"),
]


@pytest.mark.parametrize(("flaw", "field"), FLAWS)
async def test_a_flaw_that_only_json_can_have_rejects_only_its_record(gateway, flaw, field):
    report = await send_list(gateway, june_record(**flaw), june_record("2", product_id="99901000401"))
    assert (report["status"], report["pharmacies"][-1]["stored"]) == ("partly_accepted", 1)
    assert [(fault["line"], fault["field"]) for fault in report["faults"] if fault["check"] == "R37"] == [(1, field)]
    assert "SECRET" not in json.dumps([report, await gateway.read("open_errors")])
    await send_list(gateway, june_record())
    assert await gateway.read("open_errors") == []


@pytest.mark.parametrize(
    ("fields", "field"),
    [
        ({"records": [{}]}, "transaction"),
        ({"transaction": "T", "records": [{}, "text"]}, "records.1"),
        ({"transaction": "T", "records": []}, "records"),
    ],
)
def test_a_broken_envelope_rejects_the_whole_list(fields, field):
    with pytest.raises(Invalid) as raised:
        through_client("dispensation.records_submitted", fields)
    assert field in [fault.field for fault in raised.value.faults]


async def test_a_single_record_is_refused_with_its_check_and_gets_no_email(gateway):
    (reply,) = await gateway.submit("single", fill(2, DSP10=""))
    assert (reply.code, reply.field, gateway.mails, gateway.events) == ("R14", "days_supply", [], [])
    period = {"since": gateway.now.replace(hour=0), "until": gateway.now.replace(hour=23)}
    assert await gateway.store.read(lambda tx: count_unnotified_files(tx, **period)) == []


async def test_an_accepted_single_record_stores_no_submission(gateway):
    await gateway.submit("single", fill(2), fill(2, status="01", DSP10="9"), fill(2, status="02"), fill(2, status="02"))
    assert await rows(gateway.store, "SELECT no FROM submissions") == []


async def test_single_records_of_one_batch_take_effect_in_their_order(gateway):
    messages = list(map(envelope, (june_record(quantity=0), june_record(quantity=0, status="void"), june_record())))

    async def handle_batch(tx):
        contexts = [
            handler_context(
                tx, one, decode(one, Limits()), gateway.programme, seq=await receive(tx, one), now=gateway.now
            )
            for one in messages
        ]
        return await record_submitted_all(contexts)

    rejected, *accepted = await gateway.store.write(handle_batch)
    assert [rejected.code, *(reply.result["verdict"] for reply in accepted)] == ["R11", "void_not_found", "stored"]
    assert await gateway.open_errors() == []


async def test_the_advice_for_json_names_its_own_values(gateway):
    await send_list(gateway, june_record())
    (fault,) = (await send_list(gateway, june_record(days_supply=5)))["faults"]
    assert fault["for_vendor"].endswith("send status = revise.")


async def test_the_error_of_a_single_record_from_0_18_0_is_listed_until_it_is_corrected(gateway):
    await gateway.submit("single", fill(2, DSP10="0"))
    for table in ("submissions", "submission_pharmacies"):
        await change(gateway.store, f"DELETE FROM {table}")
    await repeat_data_migration(gateway.store, "1801_single_submissions")
    (error,) = await gateway.read_list("open_errors", address=CONTACT)
    (submission,) = await gateway.read("submissions")
    assert (error.checks, SubmissionReport.model_validate(submission["report"]).status) == (("R12",), "refused")
    assert await gateway.read("faults", only=error.transaction) == []
    assert len(await gateway.remind(4)) == 1
    await gateway.submit("single", fill(2))
    assert await gateway.read("open_errors") == []
