"""Pages show what applies to a user now, which may differ from the user's role and registration form."""

import pytest

from handlers.context import Context
from handlers.program.roles import load_roles
from handlers.rights.administrators import list_administrator_addresses
from messages.approval import ApprovalAgencyListReceived
from messages.credential import CredentialChanged
from messages.delegate import DelegateUnlinked
from messages.history import HistoryRequestDecided, HistoryRequested
from messages.review import ReviewCaseClosed, ReviewCaseOpened
from tests.helpers.databases import change
from tests.helpers.people import link, own_numbers
from tests.portal.patients import BORN_ON, asking, fills
from tests.portal.people import ADMIN, ADMINISTRATOR, DELEGATE, OFFICER

pytestmark = pytest.mark.long


def use_roles_file(portal, folder, text):
    (folder / "roles.toml").write_text(text)
    portal.use_roles(load_roles(folder / "roles.toml"))


async def test_an_account_says_whether_its_missing_training_limits_it(portal, tmp_path):
    pharmacist, browser = await portal.person("Pharmacist"), await portal.browser(await portal.person(ADMIN))
    use_roles_file(portal, tmp_path, "[profile.pharmacist]\ntraining = true\n")
    assert "Access is limited" in (await browser.open(f"/admin/accounts/{pharmacist.id}")).text
    await change(portal.store, "UPDATE accounts SET training_grace_role = role")
    assert "Full access continues" in (await browser.open(f"/admin/accounts/{pharmacist.id}")).text


async def test_an_administrator_without_reports_follows_requests_but_is_offered_no_report(portal, tmp_path):
    doctor, browser = await portal.person(), await portal.browser(await portal.person(ADMIN))
    patient = {"first_name": "Sam", "last_name": "Aspen", "date_of_birth": "1980-01-31"}
    await portal.does(HistoryRequested, request_id="R-1", requester=doctor.id, patient=patient, is_current_patient=True)
    for history in ("administrator", "none"):
        use_roles_file(portal, tmp_path, f'[profile.admin]\nhistory = "{history}"\n')
        for path in ("/requests", "/requests/R-1"):
            page = await browser.open(path)
            offers_report = any("/search" in one.get("href") for one in page.main.all("a"))
            assert (page.status, offers_report) == (200, history != "none")


async def test_accounts_are_found_under_both_spellings_of_a_role(portal, tmp_path):
    older = await portal.person(ADMIN)
    use_roles_file(portal, tmp_path, '[role]\nADMIN = "admin"\ndentist = "prescriber"\nOPTOMETRIST = "pharmacist"\n')
    newer, programme = await portal.person(ADMIN), portal.processor.programme
    context = {"programme": programme, "now": portal.clock()}
    addresses = await portal.store.read(lambda tx: list_administrator_addresses(Context(tx=tx, **context)))
    assert {older.email, newer.email} <= {*addresses}
    names = {"Dentist", "dentist", "Optometrist", "OPTOMETRIST"}
    assert names.intersection(programme.roles.needing("csp")) == {"Dentist", "dentist"}


async def test_a_delegates_search_follows_the_supervisor(portal):
    veterinarian, physician = await portal.person("Veterinarian"), await portal.person()
    delegate = await portal.person(DELEGATE, supervisor=veterinarian)
    browser = await portal.browser(delegate)
    assert "Owner's last name" in (await browser.open("/search")).text

    await link(portal.store, delegate.id, physician.id)
    for supervisor, is_for_animals in ((veterinarian, True), (physician, False)):
        assert "Owner's last name" not in (await browser.open("/search")).text
        await browser.press("Search", asking("Maria", "Quillfeather") | {"Supervisor": supervisor.name})
        assert ("Only animal records" in browser.text, "PMP review" in browser.text) == (
            is_for_animals,
            not is_for_animals,
        )


async def test_a_wrong_number_from_the_licensing_system_can_be_corrected(portal):
    doctor, wrong_number = await portal.person(), own_numbers("wrong")["dea_number"]
    await portal.does(CredentialChanged, account_id=doctor.id, credential="dea", number=wrong_number, status="active")
    browser = await portal.browser(await portal.person(ADMIN))
    await browser.open(f"/admin/accounts/{doctor.id}/numbers")
    assert {wrong_number, doctor.form["license_number"]} <= {field.get("value") for field in browser.main.all("input")}
    await browser.press("Submit for approval", {"DEA number": doctor.form["dea_number"], "Reason": "A wrong report."})
    assert f"(was {wrong_number})" in browser.text


async def test_a_report_can_be_reloaded_until_the_delegate_is_removed(portal):
    doctor = await portal.person()
    await fills(portal, doctor, "Maria", "Quillfeather")
    delegate = await portal.person(DELEGATE, supervisor=doctor)
    browser = await (await portal.browser(delegate)).open("/search")
    report_url = str((await browser.press("Search", asking("Maria", "Quillfeather"))).response.url)
    await link(portal.store, delegate.id, (await portal.person()).id)
    assert "Quillfeather" in (await browser.open(report_url)).text
    await portal.does(DelegateUnlinked, delegate=delegate.email, supervisor=doctor.email, by="supervisor")
    assert "Quillfeather" not in (await browser.open(report_url)).text


@pytest.mark.parametrize("end", ["approval taken back", "case closed", "off the roster"])
async def test_a_report_can_be_reloaded_until_its_approval_ends(portal, end):
    officer = await portal.person(OFFICER)
    await fills(portal, await portal.person(), "Maria", "Quillfeather")
    patient = {"first_name": "Maria", "last_name": "Quillfeather", "date_of_birth": BORN_ON}
    decision = {"request_id": "R-1", "administrator": ADMINISTRATOR}
    await portal.does(ReviewCaseOpened, account_id=officer.id, case_number="26-1")
    await portal.does(HistoryRequested, request_id="R-1", requester=officer.id, case_number="26-1", patient=patient)
    await portal.does(HistoryRequestDecided, **decision, decision="approve")
    browser = await (await portal.browser(officer)).open("/requests/R-1")
    report_url = str((await browser.press("Retrieve report")).response.url)
    await portal.does(ReviewCaseOpened, account_id=officer.id, case_number="26-2")
    assert "Elm Street" in (await browser.open(report_url)).text
    if end == "approval taken back":
        await portal.does(HistoryRequestDecided, **decision, decision="deny", takes_back=True)
    elif end == "off the roster":
        await portal.does(
            ApprovalAgencyListReceived, administrator=ADMINISTRATOR, agency=officer.form["agency_name"], persons=[],
            official_name="Lee Chief", official_title="Chief", sent_on=portal.today,
        )  # fmt: skip
    else:
        await portal.does(ReviewCaseClosed, account_id=officer.id, case_number="26-1")
    assert "Elm Street" not in (await browser.open(report_url)).text
