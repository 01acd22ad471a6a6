"""An administrator keeps the register of dispensers, and ends each row of Today that is about one."""

from dataclasses import replace
from datetime import date, timedelta

import pytest

from frontends.portal.wording import format_date
from messages.account import AccountDeactivated
from messages.credential import CredentialChanged
from messages.dispensation import DispensationFileSubmitted
from messages.dispenser import DispenserExemptionDeclared
from store.dispensing import publishers, treatment_statuses
from tests.helpers.databases import rows
from tests.portal.people import made_up
from tests.portal.pharmacies import Pharmacy, pharmacy

pytestmark = pytest.mark.long

VET = {"Name": "Élan <b>Animal</b> Clinic", "Type": "Veterinarian", "Email address": "vet@example.org"}
NOT_A_PROGRAM = "This dispenser is not an opioid treatment program"


@pytest.fixture
async def admin(portal):
    return await portal.person("Admin")


async def submit(portal, own, *records):
    body = own.file("T1", *records)[1]
    return await portal.site.publisher.ask(DispensationFileSubmitted(body=body, file_name="monday.dat"))


async def today(browser):
    return (await browser.open("/admin/today")).text


async def list_program_tasks(browser):
    await browser.open("/admin/today/possible-opioid-treatment-programs")
    return [link.get("href") for link in browser.main.all("a")]


async def test_a_contact_who_has_left_is_a_task_until_an_administrator_confirms_the_mailbox(portal, admin):
    person, browser = await portal.person("Pharmacist"), await portal.browser(admin)
    entry = VET | {"DEA number": made_up().form["dea_number"], "Email address": person.email}
    await (await browser.open("/admin/pharmacies/new")).press("Add pharmacy", entry)
    pharmacy_path = browser.path
    left = AccountDeactivated(account_id=person.id, administrator=admin.email, ground="left_profession")
    await portal.site.publisher.ask(left)
    assert "contact’s account is deactivated" in await today(browser)
    await (await browser.open(pharmacy_path)).follow("Replace or confirm this contact")
    await browser.press("Save changes", {"Email address": "new@example.org", "Confirm contacts": [person.email]})
    assert browser.error_at("Confirm contacts").startswith("Uncheck the address")
    await browser.press("Save changes", {"Email address": person.email})
    assert (browser.path, "Check the contact" in browser.text) == (pharmacy_path, False)
    assert "contact’s account" not in await today(browser)


@pytest.mark.parametrize(("status", "is_barred"), [("revoked", True), ("lapsed", False)])
@pytest.mark.core
async def test_the_page_says_if_a_deactivated_contact_cannot_submit(portal, admin, status, is_barred):
    person, browser = await portal.person("Pharmacist"), await portal.browser(admin)
    entry = VET | {"DEA number": made_up().form["dea_number"], "Email address": person.email}
    await (await browser.open("/admin/pharmacies/new")).press("Add pharmacy", entry)
    await portal.site.publisher.ask(AccountDeactivated(account_id=person.id, administrator=admin.email, ground="other"))
    await portal.site.publisher.ask(CredentialChanged(account_id=person.id, credential="license", status=status))
    assert ("this contact cannot submit" in (await browser.open(browser.path)).text) == is_barred


@pytest.mark.core
async def test_a_veterinarian_is_added_reports_and_loses_access_when_removed(portal, admin):
    browser, dea = await portal.browser(admin), made_up().form["dea_number"]
    await (await browser.open("/admin/pharmacies")).follow("Add a pharmacy")
    await browser.press("Add pharmacy", VET | {"Additional contacts": "nurse@example.org, nurse"})
    assert browser.error_at("DEA number").startswith("Enter a DEA number")
    assert browser.error_at("Additional contacts").startswith("“nurse” is not valid")
    await browser.press(
        "Add pharmacy",
        {"DEA number": "AB12", "NPI": "1234567890", "Additional contacts": "Oak, Lee <Nurse@example.org>"},
    )
    assert browser.error_at("DEA number").startswith("Check the DEA number")
    assert browser.error_at("NPI").startswith("Check the NPI")
    await browser.press("Add pharmacy", {"DEA number": dea.lower(), "NPI": ""})
    assert (browser.title, browser.path) == (VET["Name"], f"/admin/pharmacies/{dea}")
    welcome = (await portal.mail("Nurse@example.org", "You are now a reporting contact")).text
    assert ("every 7 days" in welcome, "/reports/how" in welcome) == (True, True)

    nurse = await portal.browser()
    await (await nurse.open("/sign-in")).follow("Get a one-time link")
    await nurse.press(nurse.main.all("button")[0].text, {"Email address": "nurse@example.org"})
    link = await portal.link("nurse@example.org", "entry_link")
    await (await nurse.open(link)).press(nurse.main.all("button")[0].text, {"Link from the email": link})
    own = Pharmacy(dea, "", "", portal.clock().astimezone(portal.site.settings.zone))
    await (await nurse.open("/reports/new")).press("Upload file", {"ASAP file": own.file("1", own.record("1"))})
    assert nurse.title == "Submission accepted"

    await portal.store.write(lambda tx: publishers.add(tx, "vet-sftp", [dea]))
    await browser.follow("Edit details")
    await browser.press("Save changes", {"Phone number": "860-555-0199", "Additional contacts": ""})
    assert "860-555-0199" in browser.text
    assert "Pharmacy contacts (web portal) Submitter account “vet-sftp”" in browser.text
    assert (await nurse.open("/reports")).status == 403

    assert "vet-sftp" in (await browser.open("/admin/pharmacies/new")).text
    await (await browser.open("/admin/pharmacies/new")).press("Add pharmacy", VET | {"DEA number": dea})
    assert browser.error_at("DEA number").startswith("This DEA number is already on file for another pharmacy")
    for words, is_found in (("elan clinic", True), (dea.lower(), True), ("vet@", True), ("elan drugs", False)):
        await (await browser.open("/admin/pharmacies")).press("Search", {"Name, email": words})
        assert (VET["Name"] in browser.text) == is_found


async def test_a_missing_report_ends_with_an_exemption_or_a_closing(portal, admin):
    exempt, closed = await pharmacy(portal), await pharmacy(portal)
    portal.clock.later(days=21)
    punctual, browser = await pharmacy(portal), await portal.browser(admin)
    await (await browser.open("/admin/pharmacies")).follow("Delinquent")
    assert [one.name in browser.text for one in (exempt, closed, punctual)] == [True, True, False]
    assert "business days late" in browser.text

    assert exempt.dea not in await today(browser)
    await (await browser.follow(exempt.name)).follow("Add exemption or temporary closure")
    await browser.press(
        "Save exemption", {"Reason": "Dispenses only samples", "End date": portal.today - timedelta(days=99)}
    )
    assert browser.error_at("End date") == "The end date cannot be before the start date."
    await browser.press("Save exemption", {"End date": ("", "", "")})
    await (await browser.follow("End exemption")).press("End exemption")
    assert "No end" not in browser.text
    assert exempt.name not in await today(browser)

    await (await browser.follow(closed.name)).follow("Close pharmacy")
    await browser.press("Close pharmacy", {"Last day": portal.today})
    assert closed.name in await today(browser), "it still owes the days before"
    await (await browser.follow(closed.name)).follow("Edit closure")
    await browser.press("Close pharmacy", {"Stop sending": True})
    assert "Overdue submissions" not in await today(browser)
    assert "No pharmacies are delinquent" in (await browser.open("/admin/pharmacies?state=late")).text

    await (await browser.open(f"/admin/pharmacies/{closed.dea}/change")).press("Save changes")
    assert "Closed" in browser.text
    await (await browser.follow("Edit details")).press("Save changes", {"Reopen this pharmacy": True})
    assert ("Closed" in browser.text, "Missing days" in browser.text) == (False, True)
    assert "Overdue submissions" not in await today(browser)


async def test_a_temporary_closing_owes_no_reports_and_exempts_no_fill(portal, admin):
    own, browser = await pharmacy(portal, submitters=("test",)), await portal.browser(admin)
    await browser.open(f"/admin/pharmacies/{own.dea}/exempt")
    await browser.press("Save exemption", {"Reason": "Temporarily closed"})
    assert browser.error_at("End date") == "Enter the end date of the temporary closure."
    await browser.press("Save exemption", {"End date": portal.today + timedelta(days=14)})
    assert "Temporarily closed until" in browser.text
    await submit(portal, own, own.record("1"))
    assert await rows(portal.store, "SELECT marks FROM dispensations") == [("",)]
    for days, is_late in ((14, False), (1, False), (14, True)):
        portal.clock.later(days=days)
        assert (own.name in (await (await portal.browser(admin)).open("/admin/pharmacies?state=late")).text) == is_late


async def test_a_closing_that_is_yet_to_come_is_undone(portal, admin):
    own, browser = await pharmacy(portal), await portal.browser(admin)
    await browser.open(f"/admin/pharmacies/{own.dea}/close")
    assert "closing permanently" in browser.text
    await browser.press("Close pharmacy", {"Last day": portal.today + timedelta(days=9)})
    assert "Closes" in (await (await browser.follow("Edit details")).press("Save changes")).text
    await (await browser.follow("Undo closure")).press("Save changes")
    assert ("Closes" in browser.text, "Up to date" in browser.text) == (False, True)


async def test_a_closing_before_a_reported_fill_needs_a_confirmation_and_leaves_a_warning(portal, admin):
    own, browser = await pharmacy(portal, submitters=("test",)), await portal.browser(admin)
    await submit(portal, own, own.record("1"))
    await browser.open(f"/admin/pharmacies/{own.dea}/close")
    await browser.press("Close pharmacy", {"Last day": portal.today - timedelta(days=365)})
    assert format_date(portal.today) in browser.error_at("Confirm these dates")
    assert portal.counted.number("SELECT count(closed_on) FROM dispensers") == 0
    assert "after its closure" in (await browser.press("Close pharmacy", {"Confirm these dates": True})).text
    await (await browser.follow("Edit closure")).press("Close pharmacy", {"Last day": portal.today})
    assert (browser.title, "after its closure" in browser.text) == (own.name, False)


@pytest.mark.parametrize(
    ("first_day", "last_day", "question"),
    [(-20, 3, "reported a prescription filled on"), (1, 368, "more than six months"), (-20, -1, ""), (1, 30, "")],
)
async def test_a_temporary_closure_that_may_have_a_wrong_date_must_be_confirmed(
    portal, admin, first_day, last_day, question
):
    own, browser = await pharmacy(portal, submitters=("test",)), await portal.browser(admin)
    await submit(portal, own, own.record("1"))
    dates = {
        "Start date": portal.today + timedelta(days=first_day),
        "End date": portal.today + timedelta(days=last_day),
    }
    await browser.open(f"/admin/pharmacies/{own.dea}/exempt")
    await browser.press("Save exemption", {"Reason": "Temporarily closed"} | dates)
    if question:
        assert question in (await browser.press("Save exemption")).error_at("Confirm these dates")
        assert portal.counted.number("SELECT count(*) FROM dispenser_exemptions") == 0
        await browser.press("Save exemption", {"Confirm these dates": True})
    assert "The exemption has been saved." in browser.text


@pytest.mark.parametrize(("choice", "marks"), [("Keep", "exempt:administered"), ("End", "")])
async def test_a_new_dea_number_asks_whether_the_exemption_stays(portal, admin, choice, marks):
    own, browser = await pharmacy(portal, submitters=("test",)), await portal.browser(admin)
    await (await browser.open(f"/admin/pharmacies/{own.dea}/exempt")).press(
        "Save exemption", {"Reason": "Only administers"}
    )
    buyer = replace(own, dea=made_up().form["dea_number"])
    await (await browser.open(f"/admin/pharmacies/{own.dea}/change")).press("Save changes", {"DEA number": buyer.dea})
    await browser.press("Save changes", {"Submitter “test”": "Keep", "Current exemption": choice})
    await submit(portal, buyer, buyer.record("1"))
    assert await rows(portal.store, "SELECT marks FROM dispensations") == [(marks,)]


async def seller_with_excuses(portal, browser):
    own = await pharmacy(portal, submitters=("portal",))
    excuses = {"Facility type": "Hospital", "Days closed": ["Sunday"]}
    await (await browser.open(f"/admin/pharmacies/{own.dea}/change")).press("Save changes", excuses)
    await (await browser.follow("Close pharmacy")).press("Close pharmacy", {"Last day": portal.today})
    await browser.follow("Edit details")
    return own


@pytest.mark.parametrize("choice", ["Keep", "End"])
async def test_a_sale_asks_once_about_what_the_seller_had(portal, admin, choice):
    browser = await portal.browser(admin)
    await seller_with_excuses(portal, browser)
    await browser.press("Save changes", {"DEA number": made_up().form["dea_number"]})
    assert len(browser.errors) == 3
    await browser.press("Save changes", dict.fromkeys(("Closure on", "Closed every Sunday", "Status as"), choice))
    assert (browser.errors, "Warning" in browser.text) == ([], False)
    assert {text in browser.text for text in ("Undo closure", "Sunday", "Hospital")} == {choice == "Keep"}


async def test_a_sale_does_not_ask_about_what_the_form_already_changes(portal, admin):
    browser = await portal.browser(admin)
    await seller_with_excuses(portal, browser)
    changes = {"Reopen this": True, "Facility type": "None", "Days closed": ["Saturday"]}
    await browser.press("Save changes", changes | {"DEA number": made_up().form["dea_number"]})
    assert (browser.errors, "Undo closure" in browser.text, "Saturday" in browser.text) == ([], False, True)


async def test_correcting_a_mistyped_number_asks_nothing_and_ends_nothing(portal, admin):
    browser = await portal.browser(admin)
    own = await seller_with_excuses(portal, browser)
    await browser.press("Save changes", {"DEA number": made_up().form["dea_number"], "Numbers that were": [own.dea]})
    assert (browser.errors, own.dea in browser.text) == ([], False)
    assert all(text in browser.text for text in ("Undo closure", "Sunday", "Hospital"))


@pytest.mark.parametrize(("reason", "is_asked"), [("Dispenses only to inpatients", True), ("Has nothing", False)])
async def test_an_exemption_from_the_wrong_year_is_not_saved_at_once(portal, admin, reason, is_asked):
    own, browser = await pharmacy(portal, submitters=("test",)), await portal.browser(admin)
    await submit(portal, own, own.record("1"))
    await browser.open(f"/admin/pharmacies/{own.dea}/exempt")
    await browser.press("Save exemption", {"Reason": reason, "Start date": portal.today - timedelta(days=365)})
    assert format_date(portal.today) in browser.error_at("Confirm these dates" if is_asked else "Start date")
    assert portal.counted.number("SELECT count(*) FROM dispenser_exemptions") == 0


async def test_a_closed_weekday_with_fills_must_be_confirmed(portal, admin):
    own, browser = await pharmacy(portal, submitters=("test",)), await portal.browser(admin)
    await submit(portal, own, own.record("1"))
    await browser.open(f"/admin/pharmacies/{own.dea}/change")
    await browser.press("Save changes", {"Days closed": [f"{portal.today:%A}"]})
    assert format_date(portal.today) in browser.error_at("Confirm these dates")
    assert "Closed every week" in (await browser.press("Save changes", {"Confirm these dates": True})).text


async def test_a_new_dea_number_asks_which_submitters_stay(portal, admin):
    own, browser = await pharmacy(portal, submitters=("test", "vendor", "portal")), await portal.browser(admin)
    form, new_dea = f"/admin/pharmacies/{own.dea}/change", made_up().form["dea_number"]
    assert (await (await browser.open(form)).press("Save changes", {"DEA number": own.dea.lower()})).errors == []
    await (await browser.open(form)).press("Save changes", {"DEA number": new_dea})
    assert (len(browser.errors), "sold" in browser.text) == (2, True)
    await browser.press("Save changes", {"Submitter “test”": "End", "Submitter “vendor”": "Keep"})
    assert browser.path == f"/admin/pharmacies/{new_dea}"
    assert [name in browser.text for name in ("account “test”", "account “vendor”", "web portal)")] == [
        False,
        True,
        True,
    ]
    for dea in (own.dea, new_dea):
        await submit(portal, replace(own, dea=dea), own.record(dea))
    assert portal.counted.number("SELECT count(*) FROM dispensations") == 0


@pytest.mark.parametrize(("days", "remaining"), [(0, ""), (9, "still has no data from")])
async def test_dismissing_errors_says_what_remains(portal, admin, days, remaining):
    own = await pharmacy(portal, submitters=("test",))
    await submit(portal, own, own.record("1", DSP09="none"), own.record("2"))
    portal.clock.later(days=days)
    browser = await (await portal.browser(admin)).open(f"/admin/pharmacies/{own.dea}/errors")
    await browser.press("Dismiss errors", {"Reason": "Never picked up."})
    assert ("have been dismissed" in browser.text, remaining in browser.text) == (True, True)
    assert ("further reminders" in browser.text) == bool(remaining)


@pytest.mark.parametrize("is_nothing_missing", [False, True])
async def test_a_dismissed_record_is_awaited_unless_nothing_is_missing(portal, admin, is_nothing_missing):
    own = await pharmacy(portal, submitters=("test",))
    await submit(portal, own, own.record("1", DSP09="none"))
    browser = await (await portal.browser(admin)).open(f"/admin/pharmacies/{own.dea}/errors")
    await browser.press(
        "Dismiss errors", {"Reason": "Called.", "No fill is missing from patient reports": is_nothing_missing}
    )
    assert portal.counted.number("SELECT count(*) FROM error_subjects") == (0 if is_nothing_missing else 1)


@pytest.mark.parametrize("is_from_pharmacy", [False, True])
async def test_the_caution_of_a_dismissed_record_can_be_removed_later(portal, admin, is_from_pharmacy):
    own, other = await pharmacy(portal, submitters=("test",)), await pharmacy(portal, submitters=("test",))
    await submit(portal, own, own.record("1", DSP09="none"))
    await submit(portal, other, other.record("2", DSP09="none"))
    browser = await (await portal.browser(admin)).open(f"/admin/pharmacies/{own.dea}/errors")
    await browser.press("Dismiss errors", {"Reason": "No answer."})
    await browser.open(f"/admin/pharmacies/{own.dea}" if is_from_pharmacy else "/admin/pharmacies")
    await browser.follow("State that no fill is missing" if is_from_pharmacy else "Review dismissed errors")
    assert other.name not in browser.text
    await browser.press("Remove cautions", {"Errors with": ["1 rejected record"], "Reason": "It was a test."})
    assert portal.counted.rows("SELECT prescription_number FROM error_subjects") == [("2",)]
    assert "No dismissed errors" in (await browser.open("/admin/pharmacies/dismissed")).text


async def test_uncorrected_records_are_closed_with_a_reason(portal, admin):
    own = await pharmacy(portal, submitters=("test",))
    await submit(portal, own, own.record("1", DSP09="none"), own.record("2", DSP09="none"))
    portal.clock.later(days=9)
    browser = await portal.browser(admin)
    assert "2 open errors" in (await browser.open("/admin/pharmacies?state=errors")).text
    assert f"{own.name}: 2 records awaiting correction" in await today(browser)
    await browser.open(next(link.get("href") for link in browser.main.all("a") if "/files/" in link.get("href")))
    assert own.email in browser.text
    await browser.press("Dismiss errors")
    assert browser.error_at("Reason").startswith("Enter the reason")
    await browser.press("Dismiss errors", {"Reason": "Called <i>Sam</i>: never picked up."})
    assert "Submissions with uncorrected errors" not in await today(browser)
    await browser.open(f"/admin/pharmacies/{own.dea}")
    assert f"Called <i>Sam</i>: never picked up. {admin.email}" in browser.text
    assert own.name not in (await browser.open("/admin/pharmacies?state=errors")).text


@pytest.mark.parametrize("is_real", [True, False])
async def test_refused_records_end_with_a_registration_and_the_sender_gets_a_contact(portal, admin, is_real):
    known, browser = await pharmacy(portal), await portal.browser(admin)
    own = Pharmacy(made_up().form["dea_number"], "", "", known.now)
    await submit(portal, own, own.record("1"))
    await (await browser.open("/admin/today")).follow("Pharmacy ID")
    if is_real:
        await browser.press("Add pharmacy", VET)
        assert (
            "previously rejected 1 record "
            in (await portal.mail("vet@example.org", "You are now a reporting contact")).text
        )
    else:
        await (await browser.follow("dismiss the errors")).press("Dismiss errors", {"Reason": "A typing error."})
    assert "unregistered pharmacies" not in await today(browser)
    if is_real:
        assert (await submit(portal, own, own.record("1"))).status == "accepted"

    await (await browser.follow("test")).press("Save contact", {"Email address": "files"})
    assert browser.error_at("Email address").startswith("Enter a valid email address")
    await browser.press("Save contact", {"Email address": "files@example.org"})
    assert "You have no tasks" in await today(browser)


@pytest.mark.core
async def test_only_a_known_sender_is_allowed(portal, admin):
    own, browser = await pharmacy(portal, submitters=("portal",)), await portal.browser(admin)
    await (await browser.open(f"/admin/pharmacies/{own.dea}")).follow("Manage submitters")
    await browser.press("Authorize submitter", {"Submitter username": "tset"})
    assert browser.error_at("Submitter username").startswith("No submitter has this username")
    await (await browser.press("Authorize test")).press("Remove Pharmacy contacts (web portal)")
    assert "Pharmacy contacts (web portal) Not authorized" in browser.text
    assert (await submit(portal, own, own.record("1"))).status == "accepted"
    for path in ("AB0000000", "%C3%A9/change", "senders/nobody", "senders/", "files/%C3%A9"):
        assert (await browser.open(f"/admin/pharmacies/{path}")).status == 404


async def test_a_change_of_contacts_is_shown_and_never_adds_the_administrator(portal, admin):
    own = await pharmacy(portal)
    browser = await (await portal.browser(admin)).open(f"/admin/pharmacies/{own.dea}/change")
    await browser.press("Save changes", {"Additional contacts": admin.email})
    assert "your own email address" in browser.error_at("Additional contacts")
    await browser.press("Save changes", {"Email address": "new@example.org", "Additional contacts": ""})
    assert f"By {admin.email} Added: new@example.org Removed: {own.email}" in browser.text
    assert "have been removed" in (await portal.mail(own.email, "submission.contacts_changed")).text


async def test_a_form_that_was_opened_earlier_does_not_bring_back_a_removed_contact(portal, admin):
    own = await pharmacy(portal)
    path = f"/admin/pharmacies/{own.dea}/change"
    earlier_tab = await (await portal.browser(admin)).open(path)
    later_tab = await (await portal.browser(admin)).open(path)
    click = later_tab.filled("Save changes", {"Email address": "new@example.org"})
    for _ in range(2):
        assert (await later_tab.send(click)).errors == []
    await earlier_tab.press("Save changes", {"Phone number": "860-555-0199"})
    assert "changed after you opened" in earlier_tab.errors[0]
    await earlier_tab.press("Save changes")
    assert "Contacts new@example.org 860-555-0199" in earlier_tab.text


async def test_a_treatment_program_s_fills_are_not_revealed_silently(portal, admin):
    own, new_dea = await pharmacy(portal, submitters=("test",)), made_up().form["dea_number"]
    await submit(portal, own, own.record("1"))
    browser, form = await portal.browser(admin), f"/admin/pharmacies/{own.dea}/change"
    await (await browser.open(form)).press("Save changes", {"Facility type": "Opioid treatment program"})
    assert "Warning" not in browser.text
    assert "law enforcement can see this dispenser’s past and future fills" in (await browser.open(form)).text
    await browser.press("Save changes", {NOT_A_PROGRAM: True})
    assert browser.errors[0].endswith("select another facility type.")
    await browser.press("Save changes", {NOT_A_PROGRAM: False, "Facility type": "None of these"})
    assert "confirm that this is not" in browser.errors[0]
    await browser.press("Save changes", {NOT_A_PROGRAM: True})
    assert "Warning: Law enforcement can now see" in browser.text
    await (await browser.open(form)).press("Save changes", {"DEA number": new_dea})
    await browser.press("Save changes", {"Submitter “test”": "Keep"})
    await (await browser.follow("Edit details")).press("Save changes", {"Numbers that were": [own.dea]})
    assert "must void those records first" in browser.text


@pytest.mark.parametrize("answer", [{"Facility type": "Opioid treatment program"}, {NOT_A_PROGRAM: True}])
async def test_only_an_answer_ends_the_task_of_a_possible_treatment_program(portal, admin, answer):
    own, browser = await pharmacy(portal), await portal.browser(admin)
    link = f"/admin/pharmacies/{own.dea}"
    await browser.open(f"{link}/change")
    exemption = DispenserExemptionDeclared(dispenser=own.dea, exemption="treatment", from_on=date(2026, 1, 1))
    await portal.site.publisher.ask(exemption)
    await browser.press("Save changes", {"Facility type": "Hospital or long-term care pharmacy"})
    assert "changed after you opened" in browser.errors[0]
    await browser.press("Save changes")
    assert "may be an opioid treatment program" in browser.text
    assert link in await list_program_tasks(browser)
    await (await browser.open(link)).follow("Record whether it is a treatment program")
    await browser.press("Save changes", answer)
    assert "may be an opioid treatment program" not in browser.text
    assert link not in await list_program_tasks(browser)


async def test_the_task_of_an_unregistered_treatment_program_leads_to_its_registration(portal, admin):
    browser, dea = await portal.browser(admin), made_up().form["dea_number"]
    await portal.store.write(lambda tx: treatment_statuses.add_claim(tx, number=dea))
    await (await browser.open("/admin/today")).follow(f"Pharmacy ID {dea}")
    await browser.press("Add pharmacy", VET | {"Facility type": "Other licensed health care facility"})
    assert browser.path == f"/admin/pharmacies/{dea}"
    assert "may be an opioid treatment program" in browser.text
    assert f"Pharmacy ID {dea}" not in await today(browser)
