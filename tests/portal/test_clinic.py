"""The pages of prescribers, pharmacists, veterinarians and delegates."""

import re
from datetime import date

import pytest

from frontends.portal.cookies import SESSION_COOKIE, cookie_name
from messages.account import AccountDeactivated
from messages.delegate import DelegateLinked, DelegateUnlinked
from messages.dispenser import DispenserRegistered
from messages.history import HistoryRequestDecided, HistoryRequested
from messages.review import ReviewCaseOpened
from messages.session import SessionLinkOpened, SessionLinkRequested, session_hash
from tests.helpers.backlogs import let_a_file_wait
from tests.helpers.records import BENZODIAZEPINE, OPIOID, UNKNOWN
from tests.portal.in_process import portal_in
from tests.portal.patients import BORN_ON, asking, fills
from tests.portal.people import ADMIN, ADMINISTRATOR, DELEGATE, OFFICER
from tests.portal.searches import MARIA, requests_stored, searched, treats_maria

pytestmark = pytest.mark.long


@pytest.fixture
async def doctor(portal):
    return await treats_maria(portal)


@pytest.mark.core
async def test_one_form_gives_the_report_and_only_the_page_names_the_patient(portal, doctor):
    await fills(portal, doctor, "Maria", "Quillfeather", product_id=UNKNOWN)
    browser = await portal.browser(doctor)
    await browser.open("/")
    click = browser.filled("Search", MARIA)
    await browser.send(click)
    await browser.send(click)
    assert browser.title.startswith("Maria Quillfeather")
    assert "Oxycodone 10 mg" in browser.text
    assert "Incomplete" in browser.text
    assert requests_stored(portal) == 1
    response = browser.response
    outside = [response.url, response.headers.raw, browser.page.all("title")[0].text, browser.client.cookies]
    assert "quill" not in f"{outside} {[one.get('href') for one in browser.page.all('a')]}".lower()
    assert f"'nonce-{browser.page.all('style')[0].get('nonce')}'" in response.headers["content-security-policy"]
    click["data"] |= {"patient.first_name": ["Sam"], "patient.last_name": ["Nobody"]}  # after the browser's back button
    assert (await browser.send(click)).title == "No matching patient"
    await browser.follow("Search again")
    assert browser.value("Last name") == "Nobody"


async def test_each_answer_says_that_received_files_wait(portal, doctor):
    await let_a_file_wait(portal.store)
    for first_name, title in (
        ("Maria", "Maria Quillfeather"),
        ("Mariah", "Select the patient"),
        ("Zed", "No matching patient"),
    ):
        browser = await searched(
            portal, doctor, asking(first_name, "Nobody" if first_name == "Zed" else "Quillfeather")
        )
        assert browser.title.startswith(title)
        assert "search again later" in browser.text


@pytest.mark.parametrize(
    ("label", "answer"),
    [
        ("First name", "--"), ("Last name", "x" * 300), ("Date of birth", date(2999, 1, 1)), ("Date of birth", (2, 30, 1980)),
        ("This is a current patient", False), ("Report start date", date(1990, 1, 1)), ("Report start date", date(2999, 1, 1)),
    ],
)  # fmt: skip
async def test_a_mistake_stands_at_its_field(portal, label, answer):
    browser = await searched(portal, await portal.person(), MARIA | {"Middle name": "<b>Ann", label: answer})
    (summary,) = browser.errors
    assert label.casefold() in summary.casefold() and summary.endswith(browser.error_at(label))
    assert browser.value("Middle name") == "<b>Ann"
    assert "open" in browser.main.all("details")[0].attributes
    assert requests_stored(portal) == 0


async def test_a_request_of_another_sender_is_finished_here(portal, doctor):
    await fills(portal, doctor, "Marie", "Quillfeather", product_id=BENZODIAZEPINE)
    patient = {"first_name": "Mari", "last_name": "Quillfeather", "date_of_birth": BORN_ON}
    await portal.does(
        HistoryRequested, request_id="ehr:1", requester=doctor.id, is_current_patient=True, patient=patient
    )
    assert (await (await portal.browser(await portal.person())).open("/requests/ehr:1")).status == 404
    browser = await portal.browser()
    await browser.open("/requests/ehr:1")
    await browser.press("Sign in", {"Email address": doctor.email, "Password": doctor.password})
    assert browser.title == "Select the patient"
    assert not re.search("oxycodone|alprazolam", browser.response.text, re.IGNORECASE)
    assert (await browser.press("View report")).errors == ["Select a patient."]
    click = browser.filled("View report", {"Patient": "Maria"})
    await browser.send(click)
    await browser.send(click)
    assert "Oxycodone" in browser.text
    assert "Alprazolam" not in browser.text
    (add,) = [one for one in browser.main.all("button") if one.text == "Add fills for Marie Quillfeather"]
    click["data"][add.get("name")] = [add.get("value")]
    assert "Opioid and benzodiazepine overlap" in (await browser.send(click)).text
    await browser.open("/requests/ehr:1")
    assert (await browser.press("View saved report")).error_at("Reason")
    await browser.press("View saved report", {"Reason": "For the chart", "Report version": "Original"})
    assert "saved report from" in browser.text
    assert "Alprazolam" not in browser.text


async def test_a_list_that_has_expired_leads_to_a_new_search(portal, doctor):
    await fills(portal, doctor, "Marie", "Quillfeather", product_id=OPIOID)
    browser = await searched(portal, doctor, asking("Mari", "Quillfeather"))
    click = browser.filled("View report", {"Patient": "Maria"})
    for _ in range(portal.processor.programme.policy.history_choice_minutes // 10 + 1):
        portal.clock.later(minutes=10)
        await browser.open("/stay")
    assert (await browser.send(click)).errors == ["These search results have expired. Please search again."]
    await browser.follow("Search again")
    assert (await browser.press("Search", {"This is a current patient": True})).title == "Select the patient"


async def test_a_veterinarian_gets_the_animal_and_not_its_owner(portal, doctor):
    vet = await portal.person("Veterinarian")
    pet = {"species": "02", "animal_name": "REX"}
    await fills(portal, vet, "Maria", "Quillfeather", patient=pet, product_id=BENZODIAZEPINE)
    await portal.catch_up()
    owner = {"Owner's first": "Maria", "Owner's last": "Quillfeather", "Owner's date": BORN_ON, "This is a": True}
    browser = await searched(portal, vet, owner | {"Animal's name": "Rex"})
    assert browser.title.startswith("Rex")
    assert "Oxycodone" not in browser.text
    assert "Animal patient" in browser.text and "Incomplete" not in browser.text
    await browser.follow("Report a concern about a patient")
    await browser.press("Submit concern", {"Concern": "Diversion", "What did": "Lost twice."})
    assert "Lost twice." in browser.text
    assert "Rex (animal), owner Maria Quillfeather" in browser.text


@pytest.mark.parametrize("first_name", ["Maria", "Ursula"])
async def test_a_clinician_reaches_an_owners_animals_and_sees_whose_each_fill_is(portal, doctor, first_name):
    """Ursula has no fills of her own."""
    vet = await portal.person("Veterinarian")
    born_on = date(1951, 3, 4) if first_name == "Ursula" else BORN_ON
    for name, days_ago in (("REX", 5), ("TOM", 2)):
        pet = {"species": "02", "animal_name": name, "date_of_birth": born_on.isoformat()}
        await fills(portal, vet, first_name, "Quillfeather", [days_ago], patient=pet, product_id=BENZODIAZEPINE)
    owner = asking(first_name, "Quillfeather") | {"Date of birth": born_on}
    browser = await searched(portal, doctor, owner)
    await browser.follow("Search for this owner’s animals")
    await browser.press("Search", {"This is a current patient": True})
    assert ("Rex" in browser.text, "Tom" in browser.text, "Oxycodone" in browser.text) == (True, True, False)


async def test_an_alert_is_posted_and_withdrawn_and_a_mix_reported(portal, doctor):
    browser = await searched(portal, await portal.person("Pharmacist"))
    await browser.follow("Report a patient mix-up")
    await browser.press("Submit", {"What did you notice": "Fill 1 is her sister's."})
    assert "An administrator will review" in browser.text
    await browser.follow("Report a concern about a patient")
    await browser.press("Submit concern", {"Concern": "Misuse", "What did": "<script>x</script>"})
    assert "Maria Quillfeather" in browser.text
    assert "<script>x</script>" in browser.text
    assert "<script>x" in (await (await portal.browser(await portal.person(ADMIN))).open("/alerts/posted")).text
    await browser.follow("Withdraw")
    assert (await (await portal.browser(doctor)).open(browser.path)).status == 404
    assert "Withdrawn" in (await browser.press("Withdraw alert")).text


async def test_a_concern_about_combined_records_asks_which_one_is_meant(portal, doctor):
    await fills(portal, doctor, "Marie", "Quillfeather", product_id=OPIOID)
    await portal.catch_up()
    browser = await searched(portal, doctor, asking("Mari", "Quillfeather"))
    click = browser.filled("View report", {"Patient": "Maria"})
    click["data"]["persons"] = ["1", "2"]
    await browser.send(click)
    path = (await browser.follow("Report a concern about a patient")).path
    concern = {"Concern": "Misuse", "What did": "Lost twice."}
    assert (await browser.press("Submit concern", concern)).error_at("Record that")
    names = ["Marie Quillfeather", "Maria Quillfeather"]
    for count, name in enumerate(names, start=1):
        await browser.open(path)
        await browser.press("Submit concern", concern | {"Record that": name})
        assert [shown for shown in names if shown in browser.text] == names[:count]


async def test_a_prescriber_lists_own_fills_and_reads_earlier_requests_in_pages(portal, doctor):
    browser = await portal.browser(doctor)
    await browser.open("/activity")
    await browser.press("View prescriptions")
    assert "Maria Quillfeather" in browser.text
    patient = {"first_name": "No", "last_name": "Body", "date_of_birth": BORN_ON}
    for number in range(50):
        portal.clock.later(seconds=0 if number != 25 else 601)
        await portal.does(
            HistoryRequested, request_id=f"r{number}", requester=doctor.id, is_current_patient=True, patient=patient
        )
    await browser.open("/requests")
    await browser.press("Next page")
    assert "Body" not in browser.text
    await browser.follow("Prescriber activity")
    assert "Oxycodone" in (await browser.press("View saved report", {"Reason": "Audit"})).text


async def test_a_delegate_reviews_for_the_supervisor_and_reads_alerts(tmp_path):
    async with portal_in(tmp_path, programme={"alert_daily_mme": 50}) as portal:
        doctor = await treats_maria(portal, (95, 65, 35, 5), quantity="180")
        await fills(portal, doctor, "Maria", "Quillfeather", product_id=OPIOID)
        await portal.catch_up()
        browser = await portal.browser(await portal.person(DELEGATE, supervisor=doctor))
        await browser.open("/to-do")
        await browser.follow(f"Complete PMP reviews for {doctor.name}")
        assert "Overdue" in browser.text
        assert f"on behalf of {doctor.name}" in (await browser.press("View report")).text
        own = await portal.browser(doctor)
        assert "No reviews are due" in (await own.open("/reviews")).text
        assert "for you" in (await own.open("/requests")).text


async def test_a_clinical_alert_leads_to_the_report(tmp_path):
    async with portal_in(tmp_path, programme={"alert_daily_mme": 50}) as portal:
        browser = await portal.browser(await treats_maria(portal, quantity="180"))
        await browser.open("/to-do")
        assert "Daily MME" in (await browser.follow("View clinical alerts")).text
        assert "90 MME/day" in (await browser.press("View report")).text


async def test_a_namesakes_report_does_not_say_that_the_others_alert_is_cleared(tmp_path):
    async with portal_in(tmp_path, programme={"alert_daily_mme": 50}) as portal:
        doctor = await treats_maria(portal, quantity="180", patient={"middle_name": "ANN"})
        await fills(portal, doctor, "Maria", "Quillfeather", patient={"middle_name": "BETH", "zip": "06360"})
        await portal.catch_up()
        browser = await (await portal.browser(doctor)).open("/to-do")
        await browser.follow("View clinical alerts")
        await browser.press("View report")
        assert "shares this reminder." in (await browser.press("View report", {"Patient": "Maria Beth"})).text
        assert "Next patient (1 left)" in browser.text
        assert "View clinical alerts" in (await browser.open("/to-do")).text


async def test_a_search_never_counts_for_another_supervisor_than_the_chosen_one(portal, doctor):
    other, delegate = await portal.person(), await portal.person(DELEGATE, supervisor=doctor)
    await portal.does(DelegateLinked, delegate=delegate.email, supervisor=other.email, by="supervisor")
    browser = await portal.browser(delegate)
    await browser.open("/search")
    click = browser.filled("Search", MARIA | {"Supervisor": doctor.name})
    await portal.does(DelegateUnlinked, delegate=delegate.email, supervisor=doctor.email, by="supervisor")
    assert (await browser.send(click)).error_at("Supervisor")
    assert requests_stored(portal) == 0


@pytest.mark.parametrize(("answer", "afterward"), [("Yes", "You have approved"), ("No", "You declined")])
async def test_the_supervisors_e_mail_opens_its_page_also_after_the_decision(portal, answer, afterward):
    doctor = await portal.person()
    applicant = await portal.applicant(DELEGATE, supervisor=doctor)
    link, browser = await portal.link(doctor.email, "supervisor_asked"), await portal.browser(doctor)
    assert applicant.email in (await browser.open(link)).text
    await browser.press("Submit decision", {"Does this person": answer})
    assert afterward in (await browser.open(link)).text
    assert (await (await portal.browser(await portal.person())).open(link)).status == 404


async def test_a_supervisor_keeps_the_roster(portal):
    doctor, other = await portal.person(), await portal.person()
    left, new = await portal.person(DELEGATE, supervisor=doctor), await portal.person(DELEGATE, supervisor=other)
    await portal.does(AccountDeactivated, account_id=left.id, administrator=ADMINISTRATOR, ground="on_request")
    browser, theirs = await portal.browser(doctor), await portal.browser(new)
    await browser.open("/delegates/add")
    assert (await browser.press("Add delegate", {"Delegate's": other.email})).error_at("Delegate's")
    assert "Account closed" in (await browser.open("/delegates")).text
    stale = browser.filled("Confirm delegates")
    await theirs.open("/delegates/add")
    await theirs.press("Request approval", {"Supervisor's": doctor.email})
    await browser.open("/to-do")
    await browser.follow(f"Approve or decline {new.name}")
    await browser.press("Submit decision", {"Does this person": "Yes"})
    assert "changed after you opened" in (await browser.send(stale)).errors[0]
    assert "Your delegate list has been confirmed" in (await browser.press("Confirm delegates")).text
    await browser.follow(f"Remove {left.name}")
    await browser.press("Remove delegate")
    assert left.email not in browser.text
    await theirs.follow(f"Remove {doctor.name}")
    await theirs.press("Remove supervisor")
    assert "You have no delegates" in (await browser.open("/delegates")).text


async def test_an_investigator_collects_after_the_approval(portal, doctor):
    officer = await portal.person(OFFICER)
    await portal.does(ReviewCaseOpened, account_id=officer.id, case_number="C-1")
    browser = await portal.browser(officer)
    await browser.open("/search")
    asked = {label: MARIA[label] for label in ("First name", "Last name", "Date of birth")}
    await browser.press("Submit request", asked | {"Case number": "C-1"})
    assert browser.title == "Pending approval"
    request_id = browser.path.rpartition("/")[2]
    await portal.does(HistoryRequestDecided, request_id=request_id, administrator=ADMINISTRATOR, decision="approve")
    await browser.open("/to-do")
    await browser.follow("Retrieve the report")
    assert "Oxycodone" in (await browser.press("Retrieve report")).text
    assert "only for the case" in browser.text and "discuss" not in browser.text
    assert "MME" not in browser.text


async def test_every_sort_of_user_has_a_to_do_page(portal):
    for person, words in (
        (await portal.applicant(), "Complete your registration"),
        (await portal.person("Pharmacist"), "You have no tasks"),
        (await portal.person("Medical Marijuana Registry"), "You have no tasks"),
        (await portal.person(OFFICER, is_trained=False), "Schedule your training"),
        (await portal.person(ADMIN), "the dashboard"),
    ):
        browser = await (await portal.browser(person)).open("/to-do")
        assert (browser.status, words in browser.text, "could not check" in browser.text) == (200, True, False), words


async def test_an_administrator_and_an_examiner_give_what_their_roles_need(portal, doctor):
    asked = {label: MARIA[label] for label in ("First name", "Last name", "Date of birth")}
    browser = await searched(portal, await portal.person(ADMIN), asked | {"Reason": "A complaint"})
    assert "Access history" in browser.text
    await browser.open("/activity")
    await browser.press("View prescriptions", {"Prescriber's": doctor.form["dea_number"], "Reason": "An audit"})
    assert "Maria Quillfeather" in browser.text
    examiner = await portal.person("Medical Examiner")
    asked |= {"Case number": "D-1", "Date of death": portal.today}
    browser = await searched(portal, examiner, asked)
    assert "do not have an open case" in browser.error_at("Case number")
    await portal.does(ReviewCaseOpened, account_id=examiner.id, case_number="D-1")
    assert "Oxycodone" in (await browser.press("Search")).text


async def test_a_pharmacys_contact_sees_missing_days_on_the_to_do_page(portal):
    contact = await portal.person("Pharmacist")
    pharmacy = {"dea": "AB1234563", "name": "Elm Pharmacy", "dispenser_kind": "pharmacy", "submitters": ["portal"]}
    await portal.does(DispenserRegistered, **pharmacy, contact_email=contact.email)
    portal.clock.later(days=7)
    assert "Submit missing data" in (await (await portal.browser(contact)).open("/to-do")).text


async def test_the_reports_styles_need_no_message(portal):
    portal.broker.is_away = True
    styles = (await (await portal.browser()).client.get("/report.css")).text
    assert ".report h1{" in styles
    assert not re.search(r"[{}]\s*(h1|table|body|a)\{", styles)


async def test_the_holder_of_a_link_has_a_to_do_page(portal, doctor):
    await portal.does(SessionLinkRequested, address="elm@example.org")
    path, _, token = (await portal.link("elm@example.org", "link")).partition("#")
    secret = f"s{'a' * 64}"
    await portal.does(SessionLinkOpened, link_id=path.rpartition("/")[2], token=token, session=session_hash(secret))
    browser = await portal.browser()
    browser.client.cookies.set(
        cookie_name(SESSION_COOKIE, portal.site.settings), secret, domain=browser.client.base_url.host
    )
    await browser.open("/to-do")
    assert (browser.title, "could not check" in browser.text) == ("Tasks", False)


async def test_supervisors_with_one_name_are_told_apart_by_their_addresses(portal):
    first, second = [await portal.person(first_name="Ann", last_name="Lee") for _ in range(2)]
    delegate = await portal.person(DELEGATE, supervisor=first)
    browser = await portal.browser(delegate)
    assert first.email not in (await browser.open("/search")).text
    await portal.does(DelegateLinked, delegate=delegate.email, supervisor=second.email, by="supervisor")
    await browser.open("/search")
    assert all(f"Ann Lee ({one.email})" in browser.text for one in (first, second))


async def test_a_veterinarian_who_finds_nobody_reads_the_caution_first(portal):
    veterinarian = await portal.person("Veterinarian")
    await fills(portal, veterinarian, "Olga", "Quillfeather")
    browser = await portal.browser(veterinarian)
    await browser.open("/search")
    owner = {"Owner's first name": "Olga", "Owner's last name": "Quillfeather", "Owner's date of birth": BORN_ON}
    await browser.press("Search", owner | {"This is a current patient": True})
    assert browser.text.index("correct the species") < browser.text.index("Only animal records")
    assert "Try searching" not in browser.text
