"""A command that shows a patient names its operator in the patient's audit (rules 60, 124)."""

import asyncio
import csv

import pytest
import time_machine
from pydantic import TypeAdapter

from frontends.cli.program_staff import history
from frontends.cli.senders import lists, publish
from messages.errors import BrokerAway
from messages.message import Reference
from messages.patient import NamedPatient, PatientAlertPosted
from messages.values.operators import build_app_id, build_operator_id, parse_app_id
from tests.conformance.history.looks import NORA, audit_patient, audit_user, load_patient_id, make_copy, open_office
from tests.helpers.histories import SearchOffice
from tests.helpers.records import NOW
from workers.factory import now, open_store, use_patient_secret
from workers.settings import load_settings

PATIENT = "--last Hansen --first Nora --born 1980-01-02"


@pytest.fixture(autouse=True)
def _on_the_day_of_the_office():
    with time_machine.travel(NOW.timestamp()):
        yield


def in_office(work):
    async def run():
        async with open_store(load_settings()) as store:
            await store.migrate()
            await use_patient_secret(store)
            return await work(SearchOffice(store, now=now()))

    return asyncio.run(run())


async def prepare(empty_office):
    office = await open_office(empty_office.store)
    patient = NamedPatient(patient_id=await load_patient_id(office, NORA))
    await office.send(
        PatientAlertPosted(alert_id="A-1", author="ADA", patient=patient, concern="misuse", text="Early.")
    )


@pytest.mark.long
@pytest.mark.parametrize(("command", "view"), [("patients show 1", "match"), ("alerts show A-1", "alert")])
def test_a_view_from_the_database_is_in_both_audits_the_copy_and_the_export(site, pmp, command, view):
    in_office(prepare)
    assert pmp(*command.split(), "--why", "A call.")[0] == 0
    (entry,) = in_office(audit_patient)
    assert (entry.requester, entry.operator, entry.view, entry.reason) == ("operator:grace", "grace", view, "A call.")
    assert entry in in_office(lambda office: audit_user(office, entry.operator_id)).searches
    assert [access.name for access in in_office(make_copy).report.access] == ["grace"]
    assert pmp("export", "lookups", "lookups.csv", "--why", "A check.")[0] == 0
    with (site.parent / "lookups.csv").open(encoding="utf-8-sig") as file:
        lines = [(line["patient.last_name"], line["view"], line["operator"]) for line in csv.DictReader(file)]
    assert ("HANSEN", view, "grace") in lines


@pytest.mark.parametrize(
    "command",
    [
        f"history {PATIENT} --as ADA",
        "history fills --as ADA",
        f"history copy {PATIENT} --as JO --document body.json --document-kind passport",
        "lists reviews_due --as ADA",
        "publish review.requested body.json",
    ],
)
def test_a_command_that_acts_as_a_user_sends_its_operator_and_needs_no_database(site, pmp, monkeypatch, command):
    app_ids = []

    def connect(*_, app_id, **__):
        app_ids.append(app_id)
        raise BrokerAway("The test ends here.")

    monkeypatch.setenv("PMP_AMQP_URL", "amqps://unused.invalid/")
    for module in (history, lists, publish):
        monkeypatch.setattr(module, "Publisher", connect)
    (site.parent / "body.json").write_text("{}")
    pmp(*command.split())
    assert ([parse_app_id(app_id).name for app_id in app_ids], site.exists()) == (["grace"], False)


@pytest.mark.parametrize("name", ["Zoë van Dam", "\U0001f600" * 300, "line\nbreak\udcff", " "])
def test_any_name_fits_into_a_message_and_an_audit(name):
    app_id = build_app_id(name, "uid:4294967295")
    operator = parse_app_id(app_id)
    assert (len(app_id.encode()) <= 255, operator.name.isprintable(), bool(operator.name)) == (True, True, True)
    TypeAdapter(Reference).validate_python(build_operator_id(operator.name))
