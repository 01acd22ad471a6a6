"""Answers to real records meet HL7's profiles."""

from datetime import timedelta

import pytest

from frontends.fhir.elements import ANIMAL
from messages.values.date_display import format_date
from tests.fhir.profiles import faults, resources
from tests.helpers.records import BENZODIAZEPINE, OPIOID, UNKNOWN

NAMED = {"last_name": "VAN DER BERG", "first_name": "MARY ANN"}
ELM = {"address": "5 Elm St, Suite 2", "city": "Hartford", "state": "CT", "zip": "06103"}


@pytest.mark.long
async def test_records_with_the_required_fields_only_and_with_each_warning(ehr):
    yesterday = (ehr.portal.today - timedelta(days=1)).isoformat()
    ingredient = {"number": 1, "product_qualifier": "01", "product_id": OPIOID, "quantity": "15", "dosage_units": "01"}
    for fields in (
        {},
        {"sold_on": yesterday},
        {"dispenser": {"ncpdp": "0765430"}, "product_id": BENZODIAZEPINE, "fill_number": 1, "partial_fill": 1},
        {"dispenser": {"dea": "BE5555555", "npi": "1234567890"}, "product_id": UNKNOWN},
        {"prescriber": {"dea": "BB9999991", "npi": "1234567890", **NAMED}, "quantity": "9000"},
        {"prescriber": {"license_number": "CT-12345", **NAMED}},
        {"product_id": "99999000001", "product_qualifier": "06", "ingredients": [ingredient]},
    ):
        await ehr.fill(**fields)
    answer = await ehr.ask()
    assert len([*resources(answer, "MedicationDispense")]) == ehr.count
    assert [*resources(answer, "DetectedIssue")]
    assert faults(answer) == set()
    numbers = [one for pharmacy in resources(answer, "Organization") for one in pharmacy["identifier"]]
    assert {
        "system": "http://terminology.hl7.org/CodeSystem/NCPDPProviderIdentificationNumber",
        "value": "0765430",
    } in numbers
    (early,) = [one for one in resources(answer, "MedicationDispense") if one["identifier"] == [{"value": "RX2"}]]
    assert "whenHandedOver" not in early
    assert format_date(ehr.portal.today - timedelta(days=1)) in str(early["note"])


async def test_an_animal_and_answers_without_fills(ehr):
    await ehr.fill(patient={"species": "02", "animal_name": "REX"})
    rex = await ehr.ask(more={"animal-owner": {"name": [{"family": "Example"}], "birthDate": "1980-01-01"}},
                        name=[{"given": ["Rex"]}], birthDate="2019", extension=[{"url": ANIMAL}])  # fmt: skip
    unsure, nobody = (
        await ehr.ask(name=[{"family": "Example", "given": ["Rex"]}]),
        await ehr.ask(name=[{"family": "Zweig", "given": ["Olga"]}]),
    )
    assert [one["parameter"][0]["name"] for one in (rex, unsure, nobody)] == [
        "pdmp-history-data",
        "pdmp-history-link",
        "outcome",
    ]
    for answer in (rex, unsure, nobody):
        assert faults(answer) == set()
        assert "Other states were not searched." in str(answer)


async def test_what_pharmacies_reported_is_in_the_elements_that_clients_must_support(ehr):
    pharmacy = {"dea": "BE5555555", "name": "ELM PHARMACY", "details": ELM}
    today = ehr.portal.today.isoformat()
    await ehr.fill(dispenser=pharmacy, prescriber={"dea": "AS1234563", **NAMED}, origin="05", sold_on=today)
    answer = await ehr.ask()
    (fill,), (place,), (doctor,) = (
        [*resources(answer, kind)] for kind in ("MedicationDispense", "Organization", "Practitioner")
    )
    assert (doctor["name"][0]["family"], doctor["name"][0]["given"]) == ("VAN DER BERG", ["MARY ANN"])
    assert place["address"][0] | {"text": ""} == {
        "text": "", "line": ["5 Elm St, Suite 2"], "city": "Hartford", "state": "CT", "postalCode": "06103",
    }  # fmt: skip
    codes = "http://terminology.hl7.org/CodeSystem/PMIX"
    assert [one["valueCoding"] for one in fill["extension"] if "valueCoding" in one] == [
        {"system": f"{codes}TransmissionFormRxOriginCodeType", "code": "05"},
        {"system": f"{codes}MethodofPayment", "code": "04"},
    ]
    assert (fill["medicationCodeableConcept"]["coding"][0]["userSelected"], fill["whenHandedOver"]) == (True, today)

    # Release 0.2.0 wrote each of these.
    doctor |= {"name": [{"text": "MARY ANN VAN DER BERG"}]}
    doctor["identifier"] = [{"system": "http://hl7.org/fhir/sid/us-npi", "value": "1234567890"}]
    del place["identifier"], fill["whenHandedOver"]
    old = {"Practitioner.name.family", "Practitioner us-core-17", "Organization.identifier"}
    assert faults(answer) == old | {"MedicationDispense us-core-20"}
    fill["whenHandedOver"] = "2020-01-01"
    assert faults(answer) == old | {"MedicationDispense mdd-1"}
