"""A prescriber is matched to their prescriptions, or is told that the NPI is missing (rules 3 and 105)."""

from dataclasses import replace
from datetime import timedelta

import pytest

from handlers.data_import.accounts import list_account_warnings
from handlers.program.roles import Roles, standard_roles
from handlers.rights.review_duty import has_review_duty
from messages.account import AccountDeaNumberRequested
from messages.import_ import ImportedAccount
from tests.conformance.accounts.change_requests import BY, ask, correct, office
from tests.helpers.databases import rows
from tests.helpers.lists import read
from tests.helpers.missed_reviews import read_administrators_list
from tests.helpers.people import DELEGATE, RESIDENT, apply, link, open_account, own_numbers
from tests.helpers.records import NOW, know_drugs
from tests.helpers.vendor import account
from tests.unit.handlers.bench import HandlerBench

pytestmark = pytest.mark.long

__all__ = ["office"]

TODAY = NOW.date()
PATIENT = ("Linda", "Tansy", "1953-02-11")
HOSPITAL, NPI = own_numbers("hospital")["dea_number"], own_numbers("sam")["npi"]
WITHOUT_DEA = "Prescriber without DEA"


async def prescribe(office, **numbers):
    await know_drugs(office.store)
    prescriber = {"dea": HOSPITAL, "npi": NPI, "last_name": "PRESCRIBER", "first_name": "SAM"} | numbers
    await office.fills(*PATIENT, prescriber=prescriber, filled_on=TODAY, days_supply=90)
    await office.read_all()


async def list_reminded(office):
    emails = await HandlerBench(office.store, office.programme).sweep(TODAY + timedelta(days=90), "review_due")
    return {email.destination.partition("@")[0] for email in emails}


async def count_accused(office):
    return len((await read_administrators_list(office)).entries)


async def test_every_prescriber_with_only_the_required_fields_is_reminded_or_told_what_is_missing(office):
    roles = {f"user{number}": role for number, role in enumerate(filter(has_review_duty, standard_roles()))}
    told = set()
    for name, role in roles.items():
        numbers = own_numbers(name) | {"institution_dea_number": HOSPITAL}
        dea, npi, institution = (number if field in role.fields else "" for field, number in numbers.items())
        await open_account(
            office.store, name, role.name, last_name="Prescriber", dea=dea, npi=npi, institution=institution
        )
        await prescribe(office, dea=dea or HOSPITAL, npi=numbers["npi"])
        answer = await office.ask(name, *PATIENT)
        if not answer.review.is_complete:
            assert (answer.review.reason, answer.review.text) == ("npi_missing", answer.report.notices[0])
            told.add(name)
    assert {roles[name].name for name in told} == {RESIDENT, WITHOUT_DEA}
    assert await list_reminded(office) == roles.keys() - told


@pytest.mark.parametrize(
    ("suffix", "reported_suffix", "corrections"),
    [
        ("", None, [{"npi": NPI}]),
        ("", "R12", [{"npi": NPI}]),
        ("R12", None, [{"npi": NPI}]),
        ("", None, [{"npi": NPI, "institution_dea_suffix": "-r 12"}]),
        ("", "R12", [{"npi": NPI, "institution_dea_suffix": "R12"}]),
        ("", None, [{"npi": own_numbers("typo")["npi"]}, {"npi": NPI}]),
    ],
)
async def test_a_residents_search_counts_once_the_npi_is_added(office, suffix, reported_suffix, corrections):
    await open_account(office.store, "sam", RESIDENT, last_name="Prescriber", institution=HOSPITAL, suffix=suffix)
    assert (await office.ask("sam", *PATIENT)).review.reason == "npi_missing"
    await prescribe(office, dea_suffix=reported_suffix)
    for correction in corrections:
        assert await count_accused(office) == 1
        assert (await correct(office, "sam", **correction)).code is None
    assert (await count_accused(office), await list_reminded(office)) == (0, {"sam"})
    review = (await office.ask("sam", *PATIENT)).review
    assert (review.is_complete, review.text) == (True, None)


@pytest.mark.parametrize(("user", "last_name", "accused"), [("sam", "Tansey", 0), ("colleague", "Tansy", 1)])
async def test_an_earlier_search_with_a_typo_is_credited_but_not_a_colleagues(office, user, last_name, accused):
    for name in ("sam", "colleague"):
        await open_account(office.store, name, RESIDENT, last_name="Prescriber", institution=HOSPITAL)
    await office.ask(user, "Linda", last_name, "1953-02-11")
    await prescribe(office)
    await correct(office, "sam", npi=NPI)
    assert await count_accused(office) == accused


async def test_a_review_under_a_reported_suffix_counts_without_an_npi(office):
    await open_account(office.store, "sam", RESIDENT, institution=HOSPITAL, suffix="R12")
    await prescribe(office, dea_suffix="R12")
    review = (await office.ask("sam", *PATIENT)).review
    assert (review.is_complete, review.reason, review.next_due_on) == (True, "npi_missing", TODAY + timedelta(days=90))
    assert (await count_accused(office), await list_reminded(office)) == (0, {"sam"})


@pytest.mark.parametrize(("role", "is_told"), [(WITHOUT_DEA, True), ("Pharmacist", False)])
async def test_a_delegate_is_told_only_if_the_supervisor_prescribes(office, role, is_told):
    supervisor_role = standard_roles().named(role).model_copy(update={"delegates": True})
    roles = Roles({one.name: one for one in (*standard_roles(), supervisor_role)})
    office.programme = replace(office.programme, roles=roles)
    await open_account(office.store, "sam", role)
    await open_account(office.store, "kim", DELEGATE)
    await link(office.store, "kim", "sam")
    await prescribe(office)
    assert bool((await office.ask("kim", *PATIENT, on_behalf_of="sam")).review) is is_told
    assert bool(await rows(office.store, "SELECT 1 FROM reviews WHERE prescriber_id = 'sam'")) is is_told


@pytest.mark.parametrize(
    ("role", "form", "is_warned"), [(RESIDENT, {}, True), (RESIDENT, {"npi": NPI}, False), (WITHOUT_DEA, {}, False)]
)
async def test_the_approver_and_the_import_are_warned_of_a_resident_without_an_npi(office, role, form, is_warned):
    await apply(office.store, "sam", role, **form)
    (registration,) = (await read(office, "registrations", only="sam", **BY)).items
    row = ImportedAccount.model_validate(account("sam", role, **{"npi": None} | form))
    for warnings in (registration.warnings, list_account_warnings(row, standard_roles(), TODAY)):
        assert ("npi" in {warning.field for warning in warnings}) is is_warned


async def test_a_request_has_the_warning_only_if_it_makes_a_resident_without_an_npi(office):
    for name, stored, requested in (("none", "", None), ("stored", NPI, None), ("new", "", own_numbers("new")["npi"])):
        await open_account(office.store, name, "Pharmacist", npi=stored)
        await ask(office, name, RESIDENT, name, institution_dea_number=HOSPITAL, npi=requested)
    await office.send(AccountDeaNumberRequested(account_id="resident", change_id="dea", dea_number="FX1234563"))
    requests = (await read(office, "changes", **BY)).items
    warned = {request.change_id: any(one.field == "npi" for one in request.warnings) for request in requests}
    assert warned == {"none": True, "stored": False, "new": False, "dea": False}
