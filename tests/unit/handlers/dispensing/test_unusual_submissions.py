"""What senders, pharmacies and administrators are told about submissions that are unusual in one way (rules 46 to 48)."""

import json

import pytest

from handlers.outcomes import Refuse
from messages.asap.values import ContentDigest
from messages.dispensation import DispensationFileSubmitted, DispensationRecordSubmitted
from tests.helpers.asap_writer import write_transaction
from tests.helpers.pharmacy_files import CREATED, PHARMACY, dispensing, file, hand_in, json_record, register
from tests.helpers.reporting_month import CONTACT, ReportingMonth, fill


@pytest.mark.parametrize(
    ("stored", "sent", "is_warned"),
    [
        ({"PAT19": "M"}, {"PAT19": "F"}, True),
        ({"PAT11": "JR"}, {"PAT11": "SR"}, True),
        ({"DSP04": "0"}, {"DSP04": "2"}, True),
        ({"PRE05": "ELM"}, {"PRE05": "OAK"}, True),
        ({"PAT11": "JR", "DSP04": "2"}, {"PAT11": "Jr.", "DSP04": "02"}, False),
        ({"PAT11": "JR"}, {"PAT12": "2 OTHER ST"}, False),
    ],
)
async def test_a_duplicate_that_corrects_a_detail_gets_a_warning(bench, stored, sent, is_warned):
    await hand_in(bench, file("T1", dispensing(**stored)))
    report = await hand_in(bench, file("T2", dispensing(**sent)))
    assert [(fault["check"], fault["field"]) for fault in report["faults"]] == ([("R34", *sent)] if is_warned else [])


@pytest.mark.parametrize(("setting", "told"), [("accept", [CONTACT]), ("warn", [CONTACT]), ("refuse", [])])
async def test_a_pharmacy_gets_the_report_on_an_unlisted_submitters_file_that_was_stored(bench_of, setting, told):
    bench = await bench_of(unregistered_submitter=setting)
    await register(bench)
    await hand_in(bench, file("T1", dispensing("1"), dispensing("2", DSP09="none")), sender="other")
    assert [address for _, address in bench.sent] == told


@pytest.mark.parametrize("dea", ["AS1234567", ""])
async def test_a_file_does_not_wait_for_the_registration_of_an_invalid_number(bench_of, dea):
    bench = await bench_of(unknown_dispenser_holds=True)
    await register(bench)
    blocks = [(PHARMACY, [dispensing("1")]), ({"PHA03": dea, "PHA04": "OTHER"}, [dispensing("2")])]
    assert (await hand_in(bench, write_transaction("4.2B", "T1", CREATED, blocks)))["verdict"] == "partly_accepted"


async def test_a_single_record_does_not_wait_for_it_either(bench_of):
    bench = await bench_of(unknown_dispenser_holds=True)
    await register(bench)
    record = json.dumps(json_record(dispenser={"dea": "AS1234567"}))
    assert isinstance(await bench.send(DispensationRecordSubmitted.model_validate_json(record)), Refuse)


async def test_a_padded_file_of_release_0_14_0_is_still_recognized(bench, monkeypatch):
    body = file("T1", dispensing(PAT08="ROBIN\t"))
    with monkeypatch.context() as patch:
        patch.setattr(ContentDigest, "__str__", lambda digest: digest.earlier_digest)
        await bench.send(DispensationFileSubmitted(body=body), sender="gateway")
    assert (await hand_in(bench, body))["verdict"] == "accepted"


async def test_the_daily_email_names_the_only_pharmacy_of_a_file_with_a_mistyped_number(bench):
    month = await ReportingMonth.begin(bench.store)
    await month.send_file(2, fill(2), PHA03="AB1234567")
    (row,) = await month.listed_errors(10)
    assert row.startswith("EXAMPLE PHARMACY (AB1234563), submitted by")
