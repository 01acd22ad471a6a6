"""The pharmacy registry also tells who is a veterinarian, whose fills may be an animal's (rule 56)."""

from dataclasses import replace

import pytest

from bench.load import dea_number
from handlers.outcomes import Done
from handlers.program.policy import Policy
from messages.dispenser import DispenserRegistered
from tests.clinical.clinic import Clinic
from tests.clinical.reading import MME, assessed, cautions
from tests.helpers.databases import rows
from tests.helpers.people import PRESCRIBER, open_account
from tests.helpers.records import OPIOID

PHARMACY, PRACTICE = 0, 1


async def register(clinic, number, kind):
    entry = {"name": "Maple", "contact_email": "maple@example.org", "submitters": ("portal",)}
    outcome = await clinic.office.send(DispenserRegistered(**entry, dea=dea_number(number), dispenser_kind=kind))
    assert isinstance(outcome, Done), outcome


@pytest.fixture
async def clinic(office):
    """The second prescriber has the practice's DEA number."""
    office.programme = replace(office.programme, policy=Policy(alert_daily_mme=90))
    clinic = Clinic(office, "", no=0)
    await register(clinic, PHARMACY, "pharmacy")
    return clinic


@pytest.mark.parametrize("pharmacy", [PHARMACY, PRACTICE])
@pytest.mark.parametrize(
    ("kind", "has_physician", "is_veterinarian"),
    [("veterinarian", False, True), ("veterinarian", True, False), ("practitioner", False, False)],
)
async def test_a_registered_veterinarian_needs_no_account(clinic, pharmacy, kind, has_physician, is_veterinarian):
    await register(clinic, PRACTICE, kind)
    if has_physician:
        await open_account(clinic.office.store, "KIM", PRESCRIBER, dea=dea_number(PRACTICE))
    await clinic.fill(OPIOID, 120, 15, -1, pharmacy=pharmacy, prescriber=PRACTICE)
    assert ("is a veterinarian" in str(clinic.last_answer)) == is_veterinarian
    report = await clinic.report()
    assert ("possible_animal" in cautions(report)) == is_veterinarian
    assert assessed(report, MME) == (("cannot_tell", 0) if is_veterinarian else ("reached", 120 / 15 * 10 * 1.5))


@pytest.mark.parametrize("has_physician", [False, True])
async def test_a_practices_fill_is_uncertain_until_its_entry_is_corrected(clinic, has_physician):
    if has_physician:
        await open_account(clinic.office.store, "KIM", PRESCRIBER, dea=dea_number(2))
    await register(clinic, PRACTICE, "veterinarian")
    await clinic.fill(OPIOID, 120, 15, -1, pharmacy=PRACTICE, prescriber=2)
    for kind, is_uncertain in (("veterinarian", not has_physician), ("pharmacy", False)):
        await register(clinic, PRACTICE, kind)
        assert ("possible_animal" in cautions(await clinic.report())) == is_uncertain
        assert await rows(clinic.office.store, "SELECT has_doubted_fill FROM clinical_alerts") == [(is_uncertain,)]


async def test_an_alert_is_uncertain_while_its_prescriber_is_registered_as_a_veterinarian(clinic):
    await clinic.fill(OPIOID, 120, 15, -1, pharmacy=PHARMACY, prescriber=PRACTICE)
    await clinic.report()
    for kind in ("veterinarian", "practitioner"):
        await register(clinic, PRACTICE, kind)
        await clinic.report()
        found = await rows(clinic.office.store, "SELECT has_doubted_fill FROM clinical_alerts")
        assert found == [(kind == "veterinarian",)]
