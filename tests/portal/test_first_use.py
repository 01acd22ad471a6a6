"""What a new applicant, administrator or prescriber must be told without asking anybody."""

import re
from datetime import date, timedelta

import pytest

from messages.account import AccountDeactivated, AccountProfileChanged, AccountRevoked
from messages.conduct import ConductReported
from messages.history import HistoryRequested
from messages.review import ReviewCaseOpened
from messages.ticket import TicketOpened
from tests.helpers.records import OPIOID, know_drugs
from tests.portal.in_process import portal_in
from tests.portal.patients import BORN_ON, asking, fills
from tests.portal.people import ADMIN, ADMINISTRATOR, DELEGATE, OFFICER

pytestmark = pytest.mark.long


async def ticket(portal, category, email="pat@example.org"):
    answer = await portal.does(
        TicketOpened, ticket_id=category, requester_name="Pat Asker", requester_email=email, category=category,
        subject="No <b>access", description="Please help.",
    )  # fmt: skip
    return answer.result["number"]


async def page_of(portal, person, path):
    return await (await portal.browser(person)).open(path)


@pytest.mark.core
async def test_whoever_may_administer_gets_the_e_mails_once_and_nobody_else(tmp_path):
    async with portal_in(tmp_path, administrators=[ADMINISTRATOR, "Named@example.org", "gone@example.org"]) as portal:
        unnamed, named, gone = [
            await portal.person(ADMIN, email=f"{one}@example.org") for one in ("a", "named", "gone")
        ]
        await portal.does(AccountRevoked, account_id=gone.id, administrator=ADMINISTRATOR, ground="other")
        for category in ("high", "critical"):
            await ticket(portal, category)
        await portal.does(ConductReported, case_id="c", what="suspected_misuse", text="Seen.")
        portal.clock.later(days=7, hours=3)
        await portal.catch_up()

        def got(person, notice):
            rows = "SELECT count(*) FROM outbox WHERE lower(destination) = ? AND name = ?"
            return portal.counted.rows(rows, person.email, notice)[0][0]

        for notice in ("ticket.opened_administrators", "ticket.critical", "conduct.reported", "administrators.digest"):
            assert [got(one, notice) for one in (unnamed, named, gone)] == [1, 1, 0], notice
        assert got(unnamed, "ticket.target_missed") and not got(gone, "ticket.target_missed")


async def test_the_task_about_missing_searches_leads_to_the_marked_prescriptions(portal):
    doctor, admin = await portal.person(), await portal.person(ADMIN)
    await know_drugs(portal.store)
    await fills(portal, doctor, "Maria", "Quill", (5, 2), product_id=OPIOID)
    await portal.catch_up()
    staff = await page_of(portal, admin, "/admin/today")
    await staff.follow(f"View prescriptions of {doctor.name}")
    await staff.press("View prescriptions", {"Reason": "A task on the dashboard"})
    own = await page_of(portal, doctor, "/activity")
    await own.press("View prescriptions")
    for text in (staff.text, own.text):
        assert "2 fills are marked" in text
        assert text.count("No matching search") == 3  # The explanation names the mark too.


async def test_no_row_of_today_or_the_daily_e_mail_is_a_bare_id(portal):
    doctor, admin, applicant = await portal.person(), await portal.person(ADMIN), await portal.applicant(ADMIN)
    await know_drugs(portal.store)
    await fills(portal, doctor, "Maria", "Quill", (5, 2), product_id=OPIOID)
    number = await ticket(portal, "medium")
    await portal.does(AccountProfileChanged, account_id=doctor.id, employment="on_leave", job="Chief")
    await portal.catch_up()
    own = await page_of(portal, doctor, "/search")
    await own.press("Search", asking("Maria", "Quill"))
    assert "Other prescribers and pharmacists will not" in (await own.follow("Report a concern about a patient")).text
    await own.press("Submit concern", {"Concern": "Misuse", "What did": "Lost three times."})

    staff = await page_of(portal, admin, "/admin/today")
    for row in (
        f"No <b>access ({number})",
        f"{doctor.name}: updated their job title; is on leave",
        f"Patient alert posted by {doctor.name}",
    ):
        assert row in staff.text
    assert re.search(
        rf"Prescribers with no matching PMP search {doctor.name}: \d+ prescriptions? \(most recent: \w+ \d+, ",
        staff.text,
    )
    assert not re.search("[0-9a-f]{32}", staff.text)
    await staff.open(re.search(r'href="(/alerts/posted/\w+)"', staff.response.text)[1])
    assert "Lost three times." in staff.text and f"Posted by {doctor.name}" in staff.text
    assert "is on leave" in (await staff.follow(doctor.name)).text

    portal.clock.later(days=1, hours=3)
    await portal.catch_up()
    mails = [*await portal.mails(admin.email), *await portal.mails(applicant.email)]
    words = re.sub(r"https://\S+", "", " ".join(mail.text for mail in mails))
    assert "Registration, Admin" in words and "Prescribers with no matching PMP search (1)" in " ".join(words.split())
    assert applicant.id[:8] not in words and doctor.form["dea_number"] not in words
    assert not re.search("[0-9a-f]{32}", words)


async def test_the_administrator_reads_what_the_e_mail_will_say(portal):
    doctor = await portal.person()
    staff = await page_of(portal, await portal.person(ADMIN), f"/admin/accounts/{doctor.id}/deactivate")
    promised = re.search("No longer eligible The email will say: “(.*?)”", staff.text)[1]
    await staff.press("Deactivate account", {"Reason": "No longer eligible"})
    assert promised in (await portal.mail(doctor.email, "account.deactivated")).text


async def test_a_registration_shows_all_its_errors_at_once(portal):
    browser = await page_of(portal, None, "/register")
    await browser.press("Continue", {"Your role": DELEGATE})
    answers = {"Email address": "no address", "Last name": "Helper", "Phone number": "12", "Supervisor’s": "x"}
    await browser.press("Continue", answers | {"License number": "L-1", "Employer name": "Elm"})
    labels = ("email address", "first name", "date of birth", "phone number", "Supervisor’s email address")
    assert [label in error for label, error in zip(labels, browser.errors, strict=True)] == [True] * 5
    assert "only one name" in browser.error_at("First name")
    assert browser.error_at("Supervisor’s") == browser.error_at("Email address")


async def test_made_up_links_leave_nothing_waiting(portal):
    browser, link = await portal.browser(), {"Link from the email": "x" * 43}
    assert (await browser.open(f"/reset/{'0' * 24}")).status == 410
    for page, button in (
        ("confirm-address", "Confirm email address"),
        ("enter", "Continue"),
        ("verify", "Confirm email address"),
    ):
        await browser.open(f"/{page}/{'0' * 24}")
        assert (await browser.press(button, link)).status in (410, 422), page
    assert "link was not recognized" in (await browser.press("Send me a new link")).errors[0]
    assert portal.counted.rows("SELECT count(*) FROM deferred") == [(0,)]


@pytest.mark.core
async def test_an_approval_cannot_widen_the_period(portal):
    officer = await portal.person(OFFICER)
    await portal.does(ReviewCaseOpened, account_id=officer.id, case_number="26-1")
    patient = {"first_name": "Alex", "last_name": "Example", "date_of_birth": BORN_ON}
    await portal.does(HistoryRequested, request_id="R-1", requester=officer.id, case_number="26-1", patient=patient)
    staff = await page_of(portal, await portal.person(ADMIN), "/admin/requests/R-1")
    await staff.press("Save decision", {"Your decision": "Approve", "Start date": date(2016, 1, 1)})
    assert "within the requested range" in staff.error_at("Start date")
    assert "You approved" in (await staff.press("Save decision", {"Start date": portal.today - timedelta(days=9)})).text


@pytest.mark.parametrize(("role", "has_reviews"), [("Dentist", True), ("Pharmacist", False), ("Veterinarian", False)])
async def test_only_those_who_can_have_reviews_are_offered_them(portal, role, has_reviews):
    browser = await page_of(portal, await portal.person(role), "/activity")
    assert (browser.status, 'href="/reviews"' in browser.response.text) == (200, has_reviews)


@pytest.mark.parametrize(("role", "has_number"), [("Dentist", True), ("Pharmacist", False)])
async def test_the_prescribing_history_is_offered_only_to_those_who_can_get_it(portal, role, has_number):
    browser = await page_of(portal, await portal.person(role), "/search")
    assert ('href="/activity"' in browser.response.text) == has_number
    await browser.open("/activity")
    assert ("does not have a DEA number" not in (await browser.press("View prescriptions")).text) == has_number


async def test_a_report_says_when_it_is_not_about_the_name_that_was_typed(portal):
    doctor = await portal.person()
    await fills(portal, doctor, "Sean", "O'Brien")
    await portal.catch_up()
    for names, is_told in ((("O'Brien", "Sean"), True), (("seán", "O’Brien"), False), (("Sean", "OBrien"), False)):
        browser = await page_of(portal, doctor, "/search")
        await browser.press("Search", asking(*names))
        assert "morphine milligram equivalents" in browser.text
        assert ("You searched for" in browser.text) == is_told


async def test_a_one_time_link_leads_to_the_page_that_was_wanted(portal):
    number = await ticket(portal, "low")
    browser = await page_of(portal, None, f"/tickets/{number}")
    await browser.follow("Get a one-time link")
    await browser.press("Send link", {"Email address": "pat@example.org"})
    link = await portal.link("pat@example.org", "entry_link")
    await browser.open(link)
    assert (await browser.press("Continue", {"Link from the email": link})).path == f"/tickets/{number}"


async def test_the_health_page_asks_the_workers_and_stores_nothing(portal):
    browser = await portal.browser()
    assert (await browser.client.get("/health")).json() == {"status": "ok"}
    assert portal.counted.rows("SELECT count(*) FROM inbox") == [(0,)]
    portal.broker.is_away = True
    assert (await browser.open("/health")).status == 503


@pytest.mark.core
async def test_only_the_health_page_answers_a_load_balancer(portal):
    client, by_address = (await portal.browser()).client, {"Host": "10.0.0.5:8480"}
    assert (await client.get("/health", headers=by_address)).json() == {"status": "ok"}
    assert (await client.post("/health", headers=by_address)).status_code == 403
    assert (await client.get("/sign-in", headers=by_address)).status_code == 403


async def test_the_health_page_fails_if_no_document_fits(portal, monkeypatch):
    monkeypatch.setattr("frontends.portal.documents.BYTES_MAX", 2**62)
    answer = await (await portal.browser()).client.get("/health")
    assert (answer.status_code, answer.json()) == (503, {"status": "failing", "cause": "disk_full"})


@pytest.mark.core
async def test_only_who_proves_the_password_learns_that_the_account_is_closed(portal):
    doctor = await portal.person()
    await portal.does(AccountDeactivated, account_id=doctor.id, administrator=ADMINISTRATOR, ground="other")
    browser, said = await page_of(portal, None, "/sign-in"), []
    for address, password in (
        (doctor.email, "Wrong-2026!"),
        ("x@example.org", "Wrong-2026!"),
        (doctor.email, doctor.password),
    ):
        said += (await browser.press("Sign in", {"Email address": address, "Password": password})).errors
    assert said[0] == said[1] and "suspended or closed" in said[2]
    again = await portal.applicant(email=doctor.email)
    await browser.press("Sign in", {"Password": again.password})
    assert browser.path == f"/registrations/{again.id}"


async def test_without_a_list_of_cards_no_card_is_called_invalid(portal):
    registry = await page_of(portal, await portal.person("Medical Marijuana Registry"), "/cards")
    await registry.press("Verify card", {"Medical marijuana card number": "MMP-1", "Cardholder": BORN_ON})
    assert "could not be verified" in registry.text and "No valid card" not in registry.text


async def test_a_user_who_forgot_the_address_tries_one_after_another(portal):
    doctor, browser = await portal.person(), await page_of(portal, None, "/sign-in")
    await browser.follow("Reset your password")
    await browser.press("Send link", {"Email address": "old@example.org"})
    await browser.follow("try that address")
    await browser.press("Send link", {"Email address": doctor.email})
    assert "/reset/" in await portal.link(doctor.email, "password_reset")
    assert await portal.mails("old@example.org") == []
