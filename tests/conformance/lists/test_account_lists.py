"""Administrators find people and see what waits; users see their own account; everybody reads the terms."""

from datetime import date, timedelta

import pytest

from handlers.outcomes import Done
from handlers.program.roles import load_roles
from messages.account import AccountDeactivated, AccountProfileChanged, AccountSuspended, AccountTermsPublished
from messages.approval import ApprovalTrainingCompleted
from store.accounts import credentials
from store.accounts.credentials import CredentialStatus
from tests.helpers.databases import rows
from tests.helpers.histories import SearchOffice
from tests.helpers.lists import ADMINISTRATOR, read, refused
from tests.helpers.people import OFFICER, apply, open_account

STAFF = {"administrator": ADMINISTRATOR}


@pytest.fixture
async def office(store):
    await open_account(store, "ADA", last_name="Álvarez-Müller", dea="AS1234563", npi="1234567893")
    await open_account(store, "BO", last_name="O’Brien", dea="AB1234563")
    await open_account(store, "KIM", OFFICER, last_name="Miller")
    return SearchOffice(store)


async def done(office, message):
    outcome = await office.send(message)
    assert isinstance(outcome, Done), outcome


async def found(office, **filters):
    return [one.account_id for one in (await read(office, "accounts", **STAFF, **filters)).items]


async def seen(office, account_id):
    (account,) = (await read(office, "accounts", only=account_id, **STAFF)).items
    return account


async def test_people_are_found_by_name_address_or_number_in_any_state(office):
    await done(office, AccountProfileChanged(account_id="KIM", last_name="Okafor"))
    await done(office, AccountDeactivated(account_id="BO", ground="on_request", **STAFF))
    await open_account(office.store, "RAE", institution="AH4444446", suffix="X12")
    expected = {
        "AH4444446-X12": ["RAE"], "ah4444446x12": ["RAE"], "AH4444446-X13": [],
        "alvarez": ["ADA"], "MÜLLER": ["ADA"], "Muller, Sam": ["ADA"], "o'brien": ["BO"], "Bo@Example.org": ["BO"],
        "as-1234563": ["ADA"], "1234567893": ["ADA"], "okafor": ["KIM"], "miller": ["KIM"], "sam": ["RAE", "KIM", "BO", "ADA"],
        "sam nobody": [], "%": [], "*": [], "a.a": [], "[a-z": [], "(ß": [], "李": [], "x" * 200: [],
    }  # fmt: skip
    assert {search: await found(office, search=search) for search in expected} == expected
    assert await found(office, state="deactivated") == await found(office, only="BO") == ["BO"]
    assert await found(office, state="active", search="brien") == []
    for wrong in ({"state": "gone"}, {"search": "a b c d e"}, {"search": "^"}):
        assert await refused(office, "accounts", **STAFF, **wrong) == "not_valid"
    assert await refused(office, "today", search="x", **STAFF) == "not_valid"


async def test_an_account_shows_its_causes_credentials_training_and_changes(office):
    until = office.now.date() + timedelta(days=9)
    lapsed = CredentialStatus("dea", "AB1234563", "active", date(2020, 1, 1), office.now)
    await office.store.write(lambda tx: credentials.store_all(tx, [lapsed], 0))
    await done(office, AccountSuspended(account_id="ADA", ground="other", reason="Audit.", until=until, **STAFF))
    await done(office, ApprovalTrainingCompleted(registration_id="KIM", trained_on=date(2026, 1, 5), **STAFF))
    ada, bo, kim = [await seen(office, one) for one in ("ADA", "BO", "KIM")]
    assert [(one.cause, one.until_on) for one in ada.causes] == [("administrator", until)]
    assert [(one.what, one.by, one.reason) for one in ada.changes] == [("suspended", ADMINISTRATOR, "Audit.")]
    assert ("reinstated" in ada.decisions, "reinstated" in bo.decisions) == (True, False)
    assert [one.status for one in (*ada.credentials, *bo.credentials)] == ["unknown", "lapsed"]
    assert (kim.needs_training, kim.trained_on, bo.needs_training) == (True, date(2026, 1, 5), False)
    assert [(one.what, one.by) for one in kim.changes] == [("training", ADMINISTRATOR)]


async def test_users_see_only_their_own_account_and_administrators_learn_of_a_change(office):
    await apply(office.store, "JO", OFFICER)
    await done(office, AccountProfileChanged(account_id="BO", phone="860-555-0142", job="Dentist", facility=None))
    await done(office, AccountProfileChanged(account_id="KIM", employment="retired"))
    (own,) = (await read(office, "account", reader="BO", only="ADA")).items
    assert (own.account_id, own.phone, own.job, own.changes[0].by) == ("BO", "860-555-0142", "Dentist", None)
    for name in ("accounts", "today"):
        assert await refused(office, name, administrator="bo@example.org") == "not_an_administrator"
    mails = await rows(office.store, "SELECT count(*) FROM outbox")
    today = {one.title: one for one in (await read(office, "today", **STAFF)).items}
    assert [(one.reference, one.name, one.text) for one in today["Profile changes made by users"].rows] == [
        ("BO", "Sam O’Brien", "updated their job title and phone number"),
        ("KIM", "Sam Miller", "has retired"),
    ]
    assert today["Users who may no longer be eligible"].page == "admin_account"
    assert today["Registrations overdue for review"].rows[0].name == "Sam Sample JO"
    assert (await seen(office, "KIM")).in_question == "employment_retired"
    assert await rows(office.store, "SELECT count(*) FROM outbox") == mails


async def test_everybody_reads_the_terms_with_their_text(office):
    assert (await read(office, "terms", state="in_force")).items == ()
    long = "Keep your password to yourself.\n" * 300
    for version, days, text in (("old", -9, None), ("now", 0, long), ("next", 9, "Later.")):
        effective_on = office.now.date() + timedelta(days=days)
        await done(office, AccountTermsPublished(version=version, effective_on=effective_on, text=text, **STAFF))
    listed = [(one.version, one.in_force, one.text) for one in (await read(office, "terms")).items]
    assert listed == [("next", False, "Later."), ("now", True, long), ("old", False, None)]
    assert [one.version for one in (await read(office, "terms", state="in_force")).items] == ["now"]
    assert [one.version for one in (await read(office, "terms", only="old")).items] == ["old"]


def test_a_site_can_demand_an_agency_list_for_the_marijuana_registry(tmp_path):
    (tmp_path / "roles.toml").write_text("[profile.registry]\nagency_list = true\n")
    role = load_roles(tmp_path / "roles.toml").named("Medical Marijuana Registry")
    assert (role.agency_list, role.training) == (True, False)


async def test_applicants_are_found_regardless_of_accents(office):
    employer = "The Very Long Name of a Clinic"
    await apply(office.store, "NEW", "Pharmacist", last_name="MUÑOZ Álvarez", employer_name=employer)
    expected = {"Álvarez": ["NEW"], "muñoz, sam": ["NEW"], "MUNOZ": ["NEW"], employer: ["NEW"], ",": [], "Pérez": []}
    for search, registration_ids in expected.items():
        page = await read(office, "registrations", search=search, state="pending", **STAFF)
        assert [one.registration_id for one in page.items] == registration_ids, search
