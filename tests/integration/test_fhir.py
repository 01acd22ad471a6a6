"""A health record system asks for a history over HTTP, through RabbitMQ and the workers."""

import json
from collections.abc import AsyncIterator
from datetime import timedelta
from typing import Any

import pytest
from fhir.resources.R4B.capabilitystatement import CapabilityStatement
from fhir.resources.R4B.operationoutcome import OperationOutcome
from fhir.resources.R4B.parameters import Parameters

from messages.dispensation import DispensationRecordSubmitted
from tests.helpers.http_api import Client, Reply, basic, client, site
from tests.helpers.people import DELEGATE, link, open_account
from tests.helpers.records import know_drugs, record
from tests.helpers.repository import ROOT
from tests.helpers.site import SubprocessSite
from workers import factory
from workers.client import Publisher

__all__ = ["client", "site"]  # fixtures
EXAMPLE = (ROOT / "examples/fhir_history.json").read_text()
ASK = "/fhir/Patient/$pdmp-history"


@pytest.fixture
async def doctor(client: Client, site: SubprocessSite) -> AsyncIterator[Client]:
    """Dr. Ada Sample has the NPI of the example, and a delegate. Her patient Casey has one fill."""
    async with factory.open_store(site.settings()) as store:
        await open_account(store, "ADA", npi="1234567893", dea="AS1234563")
        await open_account(store, "LEE", DELEGATE)
        await link(store, "LEE", "ADA")
        await know_drugs(store)
    await site.start()
    async with Publisher(site.amqp_url, app_id="pharmacy") as pharmacy:
        body = record(
            "701",
            filled_on=factory.now().date() - timedelta(days=7),
            patient={"first_name": "CASEY", "last_name": "JUNIPER", "date_of_birth": "1975-04-28"},
            dosage_units="01",
        )
        message = DispensationRecordSubmitted.model_validate(body, strict=False)
        assert (await pharmacy.ask(message, timeout_seconds=20)).status == "accepted"
    yield client


def outcome(reply: Reply) -> tuple[int, str]:
    """Return the status and the type of the first issue, after the library has checked the answer."""
    if reply.status == 200:
        Parameters.model_validate(reply.body)
        resource: Any = reply.body["parameter"][-1]["resource"]
    else:
        resource = reply.body
    OperationOutcome.model_validate(resource)
    return reply.status, resource["issue"][0]["code"]


async def test_a_health_record_system_gets_the_history(doctor: Client, site: SubprocessSite) -> None:
    """The same rules and records apply as for a portal. Wrong requests get the status that FHIR names."""
    reply = await doctor.send(ASK, EXAMPLE.encode())
    assert outcome(reply) == (200, "informational")
    assert reply.headers["content-type"] == "application/fhir+json"
    entries = [one["resource"] for one in reply.body["parameter"][0]["resource"]["entry"]]
    (dispensed,) = [one for one in entries if one["resourceType"] == "MedicationDispense"]
    assert dispensed["medicationCodeableConcept"]["text"].startswith("Oxycodone 10 mg")
    assert dispensed["quantity"] == {"value": 60, "unit": "each"}
    assert dispensed["meta"]["source"] == f"{doctor.url}/fhir"

    delegate = {
        "name": "delegate-practitioner",
        "resource": {"identifier": [{"system": "urn:pmp:account", "value": "LEE"}]},
    }
    asked = json.loads(EXAMPLE)
    asked["parameter"].append(delegate)
    assert outcome(await doctor.send("/fhir/$pdmp-history", json.dumps(asked).encode())) == (200, "informational")
    asked_by = site.counted.rows("SELECT requester_id, on_behalf_of, state FROM history_requests ORDER BY no")
    assert asked_by == [("ADA", "", "complete"), ("LEE", "ADA", "complete")]

    similar = json.loads(EXAMPLE.replace("Casey", "Cassey"))
    similar["parameter"].append({"name": "list-persons", "valueBoolean": True})
    reply = await doctor.send(ASK, json.dumps(similar).encode())
    request_id, person, _ = reply.body["parameter"]
    assert outcome(reply) == (200, "multiple-matches")
    assert person["part"][1]["resource"]["name"][0]["given"] == ["CASEY"]
    similar["parameter"] += [request_id, {"name": "person", "valuePositiveInt": person["part"][0]["valuePositiveInt"]}]
    assert "Oxycodone" in json.dumps((await doctor.send(ASK, json.dumps(similar).encode())).body)
    request_id["valueString"] = "another"
    assert outcome(await doctor.send(ASK, json.dumps(similar).encode())) == (400, "invalid")

    for old, new, expected in (
        ("Casey", "Cassey", (200, "multiple-matches")),
        ('Juniper", "given": ["Casey', 'Zweig", "given": ["Olga', (200, "informational")),
        ("1234567893", "1999999992", (200, "forbidden")),
        ("1975-04-28", "2975-04-28", (400, "invalid")),
    ):
        assert outcome(await doctor.send(ASK, EXAMPLE.replace(old, new).encode())) == expected, new
    assert outcome(await doctor.send(ASK, b"{}")) == (400, "invalid")
    assert outcome(await doctor.send(ASK, EXAMPLE.encode(), login=basic("guest", "wrong"))) == (401, "login")
    assert outcome(await doctor.send("/fhir/Patient/1")) == (404, "not-found")
    described = await doctor.send("/fhir/metadata", login="-")
    CapabilityStatement.model_validate(described.body)
    assert described.status == 200


@pytest.mark.parametrize("last_name", ["Juniper", "Zweig"], ids=["report", "no fills"])
async def test_a_rejected_record_makes_the_history_incomplete(
    doctor: Client, site: SubprocessSite, last_name: str
) -> None:
    patient = {"first_name": "CASEY", "last_name": last_name.upper(), "date_of_birth": "1975-04-28"}
    for payment_type, status in [("77", "refused"), ("01", "accepted")]:
        body = record(
            "702", filled_on=factory.now().date() - timedelta(days=1), patient=patient, payment_type=payment_type
        )
        async with Publisher(site.amqp_url, app_id="pharmacy") as pharmacy:
            message = DispensationRecordSubmitted.model_validate(body, strict=False)
            assert (await pharmacy.ask(message, timeout_seconds=20)).status == status
        reply = await doctor.send(ASK, EXAMPLE.replace("Juniper", last_name).encode())
        Parameters.model_validate(reply.body)
        issues = reply.body["parameter"][-1]["resource"]["issue"]
        warnings = [(one["severity"], one["code"]) for one in issues if "has not been accepted" in json.dumps(one)]
        assert warnings == ([("warning", "incomplete")] if status == "refused" else [])
        assert "no-data" not in json.dumps(issues)


async def test_a_number_that_two_accounts_have_gets_no_history(doctor: Client, site: SubprocessSite) -> None:
    """Earlier releases approved such pairs."""
    async with factory.open_store(site.settings()) as store:
        await open_account(store, "EVE", npi="1234567893")
    reply = await doctor.send(ASK, EXAMPLE.encode())
    assert outcome(reply) == (200, "forbidden")
    assert "More than one account" in json.dumps(reply.body)
    assert site.counted.rows("SELECT requester_id FROM history_requests WHERE state = 'complete'") == []
