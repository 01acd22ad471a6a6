"""A pharmacy counts once under all of its numbers, and so does a fill that it sent under two of them (rules 48, 92)."""

from dataclasses import replace

import pytest

from bench.load import dea_number
from frontends.patient_report.page import report_summary
from handlers.program.policy import Policy
from messages.dispenser import DispenserChanged, DispenserRegistered
from tests.clinical.clinic import Clinic
from tests.helpers.histories import OFFICE, SearchOffice
from tests.helpers.records import OPIOID, know_drugs
from workers.factory import use_patient_secret

FORMER, CURRENT, NPI = {"dea": dea_number(70)}, {"dea": dea_number(80)}, {"npi": "1234567893"}
ENTRY = {"name": "Elm Drugs", "dispenser_kind": "pharmacy", "contact_email": "elm@example.org"}
OWN = {"submitters": ("portal",)}


@pytest.fixture
async def clinic(store):
    await use_patient_secret(store)
    await know_drugs(store)
    return Clinic(SearchOffice(store, replace(OFFICE, policy=Policy(alert_prescribers=3, alert_dispensers=3))), "", 1)


async def renumber(clinic):
    await clinic.office.send(DispenserRegistered(**ENTRY, **OWN, **NPI, **FORMER))
    await clinic.office.send(DispenserChanged(dispenser=FORMER["dea"], **ENTRY, **NPI, **CURRENT))


async def test_a_copy_under_the_npi_is_the_same_fill(clinic):
    number = await clinic.fill(OPIOID, 150, 30, -10, dispenser=FORMER)
    await clinic.fill(OPIOID, 150, 30, -10, dispenser=NPI, prescription_number=f"00{number}")
    assert len((await clinic.report()).fills) == 2  # Nothing says yet that these are one pharmacy.
    await renumber(clinic)
    report = await clinic.report()
    assert (len(report.fills), report.summary.active_mme, report.cautions) == (1, 75, ())
    assert report.assessments[2].result == "not_reached"


@pytest.mark.parametrize("others", [1, 2])
async def test_a_pharmacy_counts_once_under_all_of_its_numbers(clinic, others):
    for no, pharmacy in enumerate([FORMER, CURRENT, NPI, *({"dea": dea_number(no)} for no in range(others))]):
        await clinic.fill(OPIOID, 2, 1, no - 20, dispenser=pharmacy, prescriber=no % 3)
    assert await clinic.alerts()
    await renumber(clinic)
    report = await clinic.report()
    assert report.summary.pharmacies == report.assessments[0].pharmacies == others + 1
    assert ("3 prescribers and 3 pharmacies within" in report_summary(report)) == (others == 2)
    assert bool(await clinic.alerts()) == (others == 2)


async def test_a_number_that_passed_to_another_entry_counts_for_its_owner(clinic):
    await clinic.office.send(DispenserRegistered(**ENTRY, **OWN, **FORMER))
    await clinic.fill(OPIOID, 2, 1, -20, dispenser=FORMER)
    await clinic.office.send(DispenserChanged(dispenser=FORMER["dea"], **ENTRY, **CURRENT))
    await clinic.fill(OPIOID, 2, 1, -10, dispenser=CURRENT)
    await clinic.office.send(DispenserRegistered(**ENTRY, **OWN, **FORMER, **NPI))
    await clinic.fill(OPIOID, 2, 1, -5, dispenser=FORMER)
    await clinic.fill(OPIOID, 2, 1, -2, dispenser=NPI)
    assert (await clinic.report()).summary.pharmacies == 2
