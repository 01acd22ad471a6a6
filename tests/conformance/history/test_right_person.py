"""Namesakes, split records and animals, on both stores (rules 82, 85). All people are made up."""

from datetime import date, timedelta

import pytest

from handlers.outcomes import Done
from handlers.patients.keys import Person, former_key, patient_key
from messages.history import Animal, HistoryPersonChosen, HistoryReportReopened
from messages.patient import NamedPatient, PatientMergeDeclined, PatientRejoined, PatientToldApart
from messages.review import ReviewRecorded
from tests.conformance.history.identities import KEY, LICENSE, MARIA, STAMFORD
from tests.helpers.databases import change, rows
from tests.helpers.histories import a_key
from tests.helpers.patient_matches import ADMINISTRATOR, merge, proposals


async def twins(office):
    """Elena has one fill and Isabel two. Four more have no middle name."""
    for number, middle in ((1, "ELENA"), (2, "ISABEL"), (4, None)):
        await office.fills(*MARIA, number, patient={"middle_name": middle})


async def fills_by_middle_name(office, middle_name):
    return len((await office.ask("ADA", *MARIA, middle_name=middle_name)).report.fills)


@pytest.mark.long
@pytest.mark.parametrize("is_read", [False, True])
async def test_rule_82_namesakes_are_a_choice_and_records_that_fit_both_are_named(office, is_read):
    await twins(office)
    if is_read:
        await office.read_all()
    listed = await office.ask("ADA", *MARIA)
    assert [(one.middle_name, one.is_exact) for one in listed.persons] == [
        ("ELENA", True),
        ("ISABEL", True),
        ("", True),
    ]
    assert len((await office.choose("ADA", listed, 2)).report.fills) == 2
    answer = await office.ask("ADA", *MARIA, middle_name="E")
    similar = {one.middle_name: one.no for one in answer.report.patient.similar}
    assert (len(answer.report.fills), similar.keys()) == (1, {"ISABEL", ""})
    assert len((await office.choose("ADA", answer, similar[""])).report.fills) == 5
    assert (await office.ask("ADA", *MARIA, middle_name="Rose")).outcome == "choose"


async def test_administrators_tell_namesakes_of_one_zip_code_apart_and_no_review_is_lost(office):
    today = office.now.date()
    for middle in ("ELENA", "ISABEL"):
        await office.fills(*MARIA, patient={"middle_name": middle}, filled_on=today)
    (proposal,) = await proposals(office)
    assert (proposal.kind, proposal.evidence) == ("tell_apart", ("different middle names: 2 persons",))
    assert {one.middle_name for one in proposal.persons} == {"ELENA", "ISABEL"}
    await fills_by_middle_name(office, "Elena")
    await office.read_all()
    assert await office.count("missed_reviews") == 0
    told = await office.send(PatientToldApart(patient_id=KEY, **ADMINISTRATOR))
    await office.read_all()
    treated = dict(await rows(office.store, "SELECT patient_id, reviewed_on FROM treatments"))
    assert (sorted(treated), set(treated.values())) == (told.result["patient_ids"], {today.isoformat(), None})
    assert await fills_by_middle_name(office, "Isabel") == 1
    await office.read_all()
    assert await office.count("missed_reviews") == 0
    await office.send(PatientRejoined(patient_id=KEY, **ADMINISTRATOR))
    assert len((await office.ask("ADA", *MARIA)).report.fills) == 2


async def test_a_declined_proposal_makes_one_person_until_another_appears(office):
    await twins(office)
    (proposal,) = await proposals(office)
    await office.send(PatientMergeDeclined(proposal=proposal.no, **ADMINISTRATOR))
    assert await fills_by_middle_name(office, "Elena") == 7
    await office.fills(*MARIA, patient={"middle_name": "ROSE"})
    assert await fills_by_middle_name(office, "Rose") == 1
    assert len(await proposals(office)) == 1


async def test_father_and_son_under_one_birth_date_are_a_choice(office):
    for suffix in ("Sr.", "JR"):
        await office.fills(*MARIA, patient={"suffix": suffix})
    assert {one.last_name for one in (await office.ask("ADA", *MARIA)).persons} == {"OLMEDO SR.", "OLMEDO JR"}


async def test_an_identity_number_places_a_record_without_a_middle_name(office):
    await office.fills(*MARIA, patient={"middle_name": "ANN"} | LICENSE)
    await office.fills(*MARIA, patient={"middle_name": "ROSE"} | STAMFORD)
    await office.fills(*MARIA, 2, patient=LICENSE)
    assert len((await office.ask("ADA", *MARIA, zip="06103")).report.fills) == 3


@pytest.mark.long
@pytest.mark.parametrize("shared", [LICENSE, {"phone": "8605550146"}])
async def test_rule_85_a_record_under_another_name_is_found_from_the_own_records_and_added(office, shared):
    await office.fills(*MARIA, patient=shared)
    await office.fills("Maria", "Woodruff", MARIA[2], 2, patient=shared | STAMFORD)
    await office.fills("Kim", "Stranger", MARIA[2], patient={"address": "9 SAMPLE RD"})
    for _ in ("before the projection has read them", "afterwards"):
        first = await office.ask("ADA", *MARIA, zip="06103")
        assert [one.last_name for one in first.report.patient.similar] == ["WOODRUFF"]
        proposed = await proposals(office)
    assert len(proposed) == 1
    added = await office.choose("ADA", first, first.report.patient.similar[0].no)
    assert (len(added.report.fills), added.report.patient.similar) == (3, ())
    released = f"SELECT count(DISTINCT patient_id) FROM history_releases WHERE request_id = '{first.request_id}'"
    assert await rows(office.store, released) == [(2,)]
    asked = {"requester": "ADA", "request_id": first.request_id}
    assert await office.open(HistoryReportReopened, reason="Check.", report_id=added.report.report_id, **asked) == added
    assert await office.open(HistoryReportReopened, reason="Check.", **asked) == first
    again = await office.send(HistoryPersonChosen(persons=(1,), answer_key=a_key(), **asked))
    assert again.code == "list_expired"


async def test_a_merge_joins_persons_whose_middle_names_differ(office):
    await office.fills(*MARIA, patient={"middle_name": "ANN"} | LICENSE)
    await office.fills("Maria", "Woodruff", MARIA[2], patient={"middle_name": "OLMEDO"} | LICENSE)
    (proposal,) = await proposals(office)
    assert isinstance(await merge(office, proposal), Done)
    assert await fills_by_middle_name(office, "Ann") == 2


async def test_a_record_without_a_sex_is_joined_at_the_same_address_and_named_at_another(office):
    await office.fills(*MARIA)
    await office.fills(*MARIA, 2, patient={"gender": "U"})
    await office.fills(*MARIA, 4, patient={"gender": "U"} | STAMFORD)
    report = (await office.ask("ADA", *MARIA, gender="F", zip="06103")).report
    assert (len(report.fills), [one.town for one in report.patient.similar]) == (3, ["STAMFORD"])


@pytest.mark.parametrize("reviewed", ["F", "U"])
async def test_a_review_counts_for_the_records_with_and_without_a_sex(office, reviewed):
    for sex in "FU":
        await office.fills(*MARIA, patient={"gender": sex}, filled_on=office.now.date())
    await office.read_all()
    assert await office.count("missed_reviews") == 2
    facts = {
        "last_name": "Olmedo",
        "first_name": "Maria",
        "date_of_birth": MARIA[2],
        "gender": reviewed,
        "zip": "06103",
    }
    patient = NamedPatient.model_validate({"facts": facts}, strict=False)
    await office.send(ReviewRecorded(reviewer="ADA", patient=patient, reviewed_at=office.now - timedelta(minutes=1)))
    await office.read_all()
    assert await office.count("missed_reviews") == 0


@pytest.mark.parametrize("is_read", [False, True])
async def test_each_animal_is_a_patient_of_its_own(office, is_read):
    await office.fills(*MARIA, patient={"animal_name": "N/A"})
    await office.fills(*MARIA, 2, patient={"species": "02", "animal_name": "REX"})
    await office.fills(*MARIA, 3, patient={"animal_name": "LUNA"})
    await office.fills("Tom", "Olmedo", "2019-04-01", 4, patient={"species": "02", "gender": "M"})
    if is_read:
        await office.read_all()
    owner = (await office.ask("ADA", *MARIA)).report
    assert (len(owner.fills), owner.patient.animal_name, owner.patient.similar) == (1, None, ())
    assert owner.fills[0].mme_per_day
    rex = (await office.ask("ADA", *MARIA, gender="M", animal=Animal(name="Rex"))).report
    assert (len(rex.fills), rex.patient.animal_name, rex.patient.similar) == (2, "REX", ())
    tom = await office.ask("ADA", *MARIA, animal=Animal(name="Tom", date_of_birth=date(2019, 4, 1)))
    assert (len(tom.report.fills), tom.animal) == (4, Animal())
    listed = await office.ask("ADA", *MARIA, animal=Animal())
    assert {one.animal_name for one in listed.persons} == {"REX", "LUNA"}
    assert (await office.ask("ADA", *MARIA, animal=Animal(name="Bello"))).outcome == "choose"


async def _as_release_0_1_0(office, last_name, stored_as, species=""):
    """Give the records of a last name the name, species and key that release 0.1.0 stored."""
    key = former_key(Person(stored_as, "ANA", "1970-01-02", "F", "", species))
    await change(
        office.store,
        f"UPDATE patient_records SET patient_key = '{key}', has_duty = 1 WHERE prescription_number IN "
        f"(SELECT prescription_number FROM dispensations WHERE patient_last_name = '{last_name}')",
    )
    stored = f"UPDATE dispensations SET patient_last_name = '{stored_as}', species = '{species}'"
    await change(office.store, f"{stored} WHERE patient_last_name = '{last_name}'")
    await change(office.store, f"DELETE FROM patient_identities WHERE last_name = '{last_name}'")
    return key


async def test_after_an_upgrade_garbled_names_and_animals_without_a_species_are_moved(office, store):
    ana = ("Ana", "Peña", "1970-01-02")
    await office.fills(*ana)
    await office.fills("Ana", "Garbled", ana[2], 2)
    await office.fills("Ana", "Garbled", ana[2], 4, patient={"zip": "06902"})
    await office.fills("Ana", "Pet", ana[2], 3, patient={"animal_name": "REX"})
    await office.read_all()
    garbled = await _as_release_0_1_0(office, "GARBLED", "PeÃ±a")
    await _as_release_0_1_0(office, "PET", "PENA")
    await office.send(PatientToldApart(patient_id=garbled, **ADMINISTRATOR))
    await change(store, "UPDATE projections SET rebuild_to = 1 WHERE name = 'patient_keys'")
    assert (await office.ask("ADA", "Kim", "Absent", "1960-01-01")).outcome == "error"
    assert len((await office.ask("ADA", *ana, zip="06103")).report.fills) == 1, "never the dog's"
    await office.read_all()
    for zip_code, number in (("06103", 3), ("06902", 4)):
        report = (await office.ask("ADA", *ana, zip=zip_code)).report
        assert (len(report.fills), report.patient.last_name.upper()) == (number, "PEÑA")
    assert len((await office.ask("ADA", *ana, animal={"name": "Rex"})).report.fills) == 3
    dog = patient_key(Person("Pena", "Ana", ana[2], "F", "", "02"))
    assert await rows(store, "SELECT DISTINCT patient_key FROM patient_records WHERE has_duty = 0") == [(dog,)]


@pytest.mark.parametrize(("label", "outcome"), [(" A", "complete"), ("", "complete"), (" B", "choose")])
async def test_a_search_for_a_newborn_does_not_return_the_twins_report(office, label, outcome):
    await office.fills("Babyboy A", "Ingram", "2026-06-01")
    assert (await office.ask("ADA", f"Babyboy{label}", "Ingram", "2026-06-01")).outcome == outcome
