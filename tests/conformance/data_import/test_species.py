"""Persons and animals in extracts, and in a store of release 0.4.0. On both stores. All people are made up."""

from dataclasses import replace
from datetime import timedelta
from importlib.resources import files

import pytest

from frontends.fhir.response import build_parameters_response
from handlers.dispensing.checks import json_records, parsing
from handlers.patients import namesakes
from handlers.program.policy import Policy
from messages.history import Animal
from tests.helpers.databases import change, rows
from tests.helpers.fill_extracts import HEADER, ROW, Switch
from tests.helpers.histories import OFFICE
from tests.helpers.patient_matches import merge, proposals
from tests.helpers.people import PRESCRIBER, open_account
from tests.helpers.records import BENZODIAZEPINE, bring, know_drugs, record

ALDER = ("ADA", "Robin", "Alder", "1980-02-14")
EXAMPLE = ("ADA", "Robin", "Example", "1980-01-01")


@pytest.fixture
async def switch(store, tmp_path):
    await know_drugs(store)
    await open_account(store, "ADA", PRESCRIBER, dea="AS1234563")
    return Switch(store, tmp_path, replace(OFFICE, policy=Policy(alert_opioid_with_benzodiazepine=True)))


def table(*patients, sex="F"):
    row = ROW.replace(",F,", f",{sex},")
    lines = (f"{row.replace('RX1', f'RX{no}')},{patient}" for no, patient in enumerate(patients, start=1))
    return "\n".join((f"{HEADER},patient.species,patient.animal_name", *lines, ""))


async def numbers(office, who, **more):
    return sorted(fill.prescription_number for fill in (await office.ask(*who, **more)).report.fills)


async def test_a_table_has_words_for_species_and_sex_and_an_unknown_species_is_refused(switch):
    extract = table(
        ",Unspecified", "Human,Rex", "~,~", "Veterinary Patient,", "Canine,Rex", ",Rex", "Other,Rex", sex="Female"
    )
    assert await switch.imports(extract) == (6, 0, [(8, "patient.species")])
    assert await switch.fills("patient_gender, species") == [("F", code) for code in ("", "01", "", "02", "02", "02")]
    assert await numbers(switch.office, ALDER) == ["RX1", "RX2", "RX3"]
    assert await numbers(switch.office, ALDER, animal=Animal(name="Rex")) == ["RX5", "RX6"]


@pytest.mark.parametrize("filler", ["Unspecified", "Robin Example"])
async def test_a_filler_in_json_leaves_the_fill_with_its_person(switch, filler):
    await bring(switch.store, record(patient={"animal_name": filler}))
    report = (await switch.office.ask(*EXAMPLE)).report
    assert (report.patient.animal_name, report.cautions, bool(report.fills[0].mme_per_day)) == (None, (), True)


@pytest.mark.parametrize(("species", "is_told"), [("", True), ("02", False)])
async def test_nobody_reads_only_no_fills_if_a_name_alone_made_them_an_animals(switch, species, is_told):
    await switch.imports(table(f"{species},Vendorword"))
    answer = await switch.office.ask(*ALDER)
    assert (answer.outcome, "no species" in answer.text) == ("no-data", is_told)
    (outcome,) = build_parameters_response(answer, "")["parameter"]
    assert outcome["resource"]["issue"][0]["code"] == ("incomplete" if is_told else "informational")


def _species_of_0_4_0(code, name, _own_names=()):
    return code if code in ("01", "02") or not any(map(str.isalpha, name)) else "02"


@pytest.fixture
def old_release(monkeypatch):
    """Store records as release 0.4.0 did, until ``upgrade``."""
    for module in (json_records, parsing, namesakes):
        monkeypatch.setattr(module, "resolve_species", _species_of_0_4_0)
    monkeypatch.setattr("messages.fill_columns._to_asap._encode_sex_and_species", lambda *_, **__: None)
    return monkeypatch


async def upgrade(office, old_release):
    old_release.undo()
    await change(office.store, (files("store") / "migrations/0110_species_read_again.sql").read_text())
    await office.read_all()


@pytest.mark.long
@pytest.mark.parametrize("is_read", [False, True])
async def test_an_upgrade_moves_imported_fills_to_their_patients(switch, old_release, is_read):
    office = switch.office
    await switch.imports(table(",Unspecified", "Human,Unspecified", ",~", "Veterinary Patient,", ",Rex", "02,Rex"))
    if is_read:
        await office.read_all()
    assert await numbers(office, ALDER) == ["RX3", "RX4"]
    await upgrade(office, old_release)
    assert await numbers(office, ALDER) == ["RX1", "RX2", "RX3"]
    assert {animal.animal_name for animal in (await office.ask(*ALDER, animal=Animal())).persons} == {"", "Rex"}
    assert await numbers(office, ALDER, animal=Animal(name="Rex")) == ["RX5", "RX6"]
    assert await rows(office.store, "SELECT records FROM treatments") == [(3,)]


@pytest.mark.parametrize("is_read", [False, True])
async def test_returned_fills_are_a_treatment_without_a_missed_review_or_an_alert(switch, old_release, is_read):
    office, filler = switch.office, {"animal_name": "Unspecified"}
    await bring(office.store, record("1", patient=filler), record("2", patient=filler, product_id=BENZODIAZEPINE))
    if is_read:
        await office.read_all()
    await upgrade(office, old_release)
    counts = "SELECT (SELECT sum(records) FROM treatments), (SELECT count(*) FROM missed_reviews), count(*) FROM clinical_alerts"
    assert await rows(office.store, counts) == [(2, 0, 0)]
    await change(office.store, "UPDATE projections SET passed_seq = 0, rebuild_to = 2 WHERE name = 'treatments'")
    await office.read_all()
    assert await rows(office.store, counts) == [(2, 0, 0)], "a rebuild changes nothing"
    await bring(office.store, record("3", patient=filler, filled_on=office.now.date() - timedelta(days=1)))
    await office.read_all()
    assert await rows(office.store, counts) == [(3, 1, 1)], "a new fill counts with the old ones"
    assert {fill.marks for fill in (await office.ask(*EXAMPLE)).report.fills} <= {(), ("late",)}


@pytest.mark.long
@pytest.mark.parametrize("is_read", [False, True])
@pytest.mark.parametrize(
    ("revision", "records"),
    [
        ({"status": "revise", "patient": {"species": "02", "animal_name": "Rex"}}, [(0,)]),
        ({"status": "revise", "patient": {"animal_name": "Not given"}}, [(2,)]),
        ({"status": "void"}, []),
    ],
)
async def test_the_last_version_of_a_record_decides(switch, old_release, revision, records, is_read):
    office = switch.office
    await bring(office.store, record(patient={"animal_name": "Unspecified"}))
    await office.read_all()
    await bring(office.store, record(**revision))
    if is_read:
        await office.read_all()
    await upgrade(office, old_release)
    assert await rows(office.store, "SELECT has_duty FROM patient_records") == records


async def test_an_upgrade_keeps_merges_and_makes_none(switch, old_release):
    office, licensed = switch.office, {"id_qualifier": "06", "id": "555000114"}
    await office.fills("Ana", "L Heureux", "1970-01-02", patient={"species": "02", "animal_name": "Rex"})
    await bring(office.store, record("1", patient=licensed), record("2", patient=licensed | {"last_name": "WOODRUFF"}))
    await bring(office.store, record("3", patient={"last_name": "WOODRUFF", "animal_name": "Unspecified"}))
    await merge(office, *await proposals(office))
    merges = await rows(office.store, "SELECT * FROM patient_aliases")
    await upgrade(office, old_release)
    assert await numbers(office, EXAMPLE) == ["1", "2", "3"]
    assert await rows(office.store, "SELECT * FROM patient_aliases") == merges
