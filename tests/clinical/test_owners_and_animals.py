"""A report says whose fill it is: the owner's, possibly an animal's, or that of one of several animals (rule 56)."""

import pytest

from frontends.patient_report.page import report_page, report_summary
from messages.dispensation import DispensationFileSubmitted
from messages.history import Animal
from tests.clinical import products as p
from tests.clinical.reading import MME, OVERLAP, assessed, cautions, says, supplies
from tests.helpers.databases import rows
from tests.helpers.fill_extracts import asap, fill
from tests.helpers.people import PRESCRIBER, open_account

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest.mark.parametrize("species", [None, "01"])
@pytest.mark.parametrize("role", ["Veterinarian", PRESCRIBER])
async def test_a_veterinarians_prescription_for_a_person_must_be_verified(clinic, role, species):
    await open_account(clinic.office.store, f"colleague{clinic.no}", role=role, dea=clinic._dea(1))
    await clinic.fill(p.OXYCODONE_5, 30, 10, -2, prescriber=1, patient={"species": species})
    assert ("is a veterinarian" in str(clinic.last_answer)) == (role == "Veterinarian")
    assert ("Verify patient" in report_summary(await clinic.report())) == (role == "Veterinarian")


async def fill_for_veterinarian(clinic, *fill):
    await open_account(clinic.office.store, f"colleague{clinic.no}", role="Veterinarian", dea=clinic._dea(1))
    await clinic.fill(*fill, prescriber=1)


async def read_alerts(clinic):
    """Return the rule of each alert to the owner's doctor, and whether it is uncertain."""
    query = f"SELECT rule, has_doubted_fill FROM clinical_alerts WHERE prescriber = '{clinic._dea(0)}'"
    return {(rule, bool(is_uncertain)) for rule, is_uncertain in await rows(clinic.office.store, query)}


@pytest.mark.parametrize(
    ("own_tablets", "animals_tablets", "result", "alerts"),
    [(1, 1, "not_reached", set()), (1, 5, "cannot_tell", {(MME, True)}), (6, 1, "reached", {(MME, False)})],
)
async def test_a_veterinarians_fill_gives_the_owner_no_definite_dose(
    clinic, own_tablets, animals_tablets, result, alerts
):
    """Each tablet a day is 10 mg x 1.5 = 15 MME."""
    await clinic.fill(p.OXYCODONE_10, own_tablets * 30, 30, -5)
    await fill_for_veterinarian(clinic, p.OXYCODONE_10, animals_tablets * 15, 15, -2)
    report = await clinic.report()
    assert assessed(report, MME) == (result, own_tablets * 15)
    assert (report.summary.active_mme, report.summary.mme_is_complete) == (own_tablets * 15, False)
    assert (cautions(report), await read_alerts(clinic)) == ({"possible_animal"}, alerts)
    assert not says(report, rf"\b{(own_tablets + animals_tablets) * 15} MME")


@pytest.mark.parametrize(("on", "is_complete"), [(-2, False), (-60, True)])
async def test_the_highest_dose_is_incomplete_if_a_fill_that_is_set_aside_would_raise_it(clinic, on, is_complete):
    await clinic.fill(p.OXYCODONE_10, 60, 30, -5)
    await fill_for_veterinarian(clinic, p.OXYCODONE_10, 15, 15, on)
    report = await clinic.report()
    assert [(one.result, one.is_complete) for one in report.assessments if one.rule == MME] == [
        ("not_reached", is_complete)
    ]
    assert says(report, "would not reach these thresholds either")


@pytest.mark.parametrize("has_account", [False, True])
async def test_a_physicians_account_overrules_an_animals_name(clinic, has_account):
    """Eight tablets a day are 8 x 10 mg x 1.5 = 120 MME."""
    if has_account:
        await open_account(clinic.office.store, f"colleague{clinic.no}", role=PRESCRIBER, dea=clinic._dea(1))
    await clinic.fill(p.OXYCODONE_10, 240, 30, -5, prescriber=1, patient={"species": "01", "animal_name": "HOSPICE"})
    report = await clinic.report()
    expected = (("reached", 120), set()) if has_account else (("cannot_tell", 0), {"possible_animal"})
    assert (assessed(report, MME), cautions(report)) == expected


@pytest.mark.parametrize("prescriber", [1, 2], ids=["own", "another's"])
async def test_a_veterinarian_learns_only_of_their_own_fills_without_a_species(clinic, prescriber):
    account = f"colleague{clinic.no}"
    await open_account(clinic.office.store, account, role="Veterinarian", dea=clinic._dea(1))
    await clinic.fill(p.CLONAZEPAM_1, 30, 30, -2, prescriber=prescriber)
    owner = (clinic.patient[name] for name in ("first_name", "last_name", "date_of_birth"))
    answer = await clinic.office.ask(account, *owner)
    is_own = prescriber == 1
    assert (answer.outcome, bool(answer.cautions), "Try searching" not in answer.text) == ("no-data", is_own, is_own)


async def test_a_veterinarians_fill_gives_the_owner_no_definite_overlap(clinic):
    await clinic.fill(p.OXYCODONE_10, 30, 30, -5)
    await fill_for_veterinarian(clinic, p.CLONAZEPAM_1, 30, 30, -2)
    report = await clinic.report()
    assert (assessed(report, OVERLAP), report.summary.mme_is_complete) == (("cannot_tell", 0), True)
    assert await read_alerts(clinic) == {(OVERLAP, True)}


async def test_a_veterinarians_fill_does_not_defer_the_owners(clinic):
    await fill_for_veterinarian(clinic, p.OXYCODONE_10, 180, 30, -28)
    await clinic.fill(p.OXYCODONE_10, 180, 30, 0)
    report = await clinic.report()
    assert (supplies(report), report.summary.active_mme) == ([(-28, 1), (0, 29)], 90)


async def test_each_fill_names_its_animal(clinic):
    for name, on in (("REX", -5), ("TOM", -2)):
        await clinic.fill(p.CLONAZEPAM_1, 30, 30, on, patient={"species": "02", "animal_name": name})
    await clinic.ask()
    owner = (clinic.patient[name] for name in ("first_name", "last_name", "date_of_birth"))
    answer = await clinic.office.ask(await clinic._account(), *owner, animal=Animal())
    report = answer.report or await clinic.choose(answer, *answer.persons)
    summary = " ".join(report_summary(report).split())
    assert summary.startswith("Tom, Rex, 2 animal patients")
    assert [words for words in ("Also reported as", "overlapping", "early") if words in summary] == []
    for form in (summary, report_page(report).partition("Prescription history")[2]):
        assert (" for Tom" in form, " for Rex" in form) == (True, True)


@pytest.mark.parametrize(("fields", "is_warned"), [({}, True), ({"PAT20": "02", "PAT23": "Rex"}, False)])
async def test_a_file_gets_a_warning_for_a_veterinarians_human_patient(clinic, fields, is_warned):
    await open_account(clinic.office.store, f"colleague{clinic.no}", role="Veterinarian", dea=clinic._dea(1))
    record = fill(f"V{clinic.no}", PRE02=clinic._dea(1), PAT07=clinic.patient["last_name"], **fields)
    outcome = await clinic.office.send(DispensationFileSubmitted(body=asap(record)), sender=f"vet{clinic.no}")
    assert ("is a veterinarian" in str(outcome.result)) == is_warned


@pytest.mark.parametrize(("other_name", "is_possible_match"), [("MAX", True), ("BELLA", False)])
async def test_an_animal_may_also_be_on_file_under_its_own_birth_date(clinic, other_name, is_possible_match):
    await clinic.fill(p.CLONAZEPAM_1, 30, 30, -5, patient={"species": "02", "animal_name": "MAX"})
    other = {"species": "02", "animal_name": other_name, "date_of_birth": "2019-03-04"}
    await clinic.fill(p.CLONAZEPAM_1, 30, 30, -2, patient=other)
    await clinic.ask()
    owner = (clinic.patient[name] for name in ("first_name", "last_name", "date_of_birth"))
    report = (await clinic.office.ask(await clinic._account(), *owner, animal=Animal(name="Max"))).report
    assert (len(report.fills), "Possible match" in report_summary(report)) == (1, is_possible_match)
