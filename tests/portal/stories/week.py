"""An administrator's week, without a command. It has a sample site and a clock of its own, so Today shows only its tasks."""

from datetime import timedelta

import pytest
from playwright.async_api import expect

from frontends.portal.sending import Refused
from messages.dispensation import DispensationFileSubmitted, DispensationZeroReported
from messages.history import HistoryRequested
from store.operations import failures
from tests.helpers.people import RESIDENT
from tests.portal.chromium import NARROW, WIDE, check, check_as_shown, fill, open_from_menu, press, show_as, take_step
from tests.portal.patients import BORN_ON, fills
from tests.portal.people import OFFICER, PRESCRIBER, made_up
from tests.portal.pharmacies import Pharmacy, pharmacy

SCAN = ("scan.png", b"\x89PNG\r\n\x1a\n a scan")
TOBY = {"First name": "Toby", "Last name": "Quill", "Date of birth": BORN_ON}


async def test_an_administrators_week_ends_with_nothing_that_needs_them(own_site):
    site = own_site
    late, careless = await _the_weeks_before(site)
    admin, doctor = (await site.add_samples())["admin"], await site.person()
    page = await site.browser()

    async def come_in():
        """Sign in, as every morning, and find what has piled up. On Tuesday and Thursday, use a phone."""
        await show_as(page, *((NARROW, "dark") if site.today.weekday() % 2 else (WIDE, "light")))
        await site.catch_up()
        await page.goto("/sign-in")
        await fill(page, {"Email address": admin.email, "Password": admin.password})
        await press(page, "Sign in")
        await expect(page.get_by_role("heading", level=1)).to_have_text("Dashboard")

    await _users(site, page, come_in)
    await _days_pass(site, 1)
    await _pharmacies(site, page, come_in, late, careless)
    await _days_pass(site, 1)
    await _patients(site, page, come_in, doctor)
    await _days_pass(site, 1)
    await _misuse(site, page, come_in, doctor)
    await _days_pass(site, 1)
    await _calls(site, page, come_in)

    await expect(page.get_by_text("You have no tasks")).to_be_visible()
    await check(page)


async def _the_weeks_before(site):
    """Let one pharmacy stop reporting, and another leave its errors. Then it is Monday."""
    site.clock.later(days=-site.today.weekday())
    late = await pharmacy(site)
    await _days_pass(site, 18)
    careless = await pharmacy(site, submitters=("test",))
    await _send(site, careless, careless.record("1"), careless.record("2", DSP09="none"))
    await _days_pass(site, 10)
    await site.does(DispensationZeroReported, dispenser=careless.dea, from_on=careless.now.date(), to_on=site.today)
    return late, careless


async def _users(site, page, come_in):
    """Monday: a dentist registers, and a resident has graduated."""
    dentist, resident = await site.applicant("Dentist"), await site.person(RESIDENT, institution_dea_suffix="R12")
    applicant, graduate, numbers = await site.reader(dentist), await site.reader(resident), made_up().form
    await applicant.open(await site.link(dentist.email, "Submit your registration documents"))
    for _ in ("identity form", "photo ID"):
        await applicant.press("Upload", {"File": SCAN})
    await (await graduate.open("/account/role")).press("Continue", {"New role": PRESCRIBER})
    await graduate.press(
        "Submit request",
        {"DEA number": numbers["dea_number"], "NPI": numbers["npi"], "State controlled": numbers["csp_number"]},
    )

    await come_in()
    await check_as_shown(page)
    await press(page, dentist.name)
    for _ in ("identity form", "photo ID"):
        await press(page, "Accept")
    await fill(page, {"I have verified": True})
    await check_as_shown(page)
    await press(page, "Approve")
    await site.mail(dentist.email, "registration.approved")

    await _from_today(page, resident.name)
    await fill(page, {"I have verified": True})
    await press(page, "Approve")
    assert f"Role {PRESCRIBER}" in (await graduate.open("/account")).text


async def _pharmacies(site, page, come_in, late, careless):
    """Tuesday: a new pharmacy's records were refused, one is late, and one has open errors."""
    new = Pharmacy(made_up().form["dea_number"], "Oak Pharmacy", "oak@example.org", careless.now + timedelta(days=11))
    await _send(site, new, new.record("1"))

    await come_in()
    await press(page, "Pharmacy ID")
    await fill(page, {"Name": new.name, "Type": "Pharmacy", "Email address": new.email})
    await check_as_shown(page)
    await press(page, "Add pharmacy")
    assert (await _send(site, new, new.record("1"))).status == "accepted"

    await open_from_menu(page, "Pharmacies")
    await check_as_shown(page)
    await press(page, "Delinquent")
    await press(page, late.name)
    await check_as_shown(page)
    await press(page, "Add exemption or temporary closure")
    await fill(page, {"Reason": "Dispenses only samples"})
    await check_as_shown(page)
    await press(page, "Save exemption")

    await _from_today(page, careless.name)
    await fill(page, {"Reason": "We called. It was never picked up."})
    await press(page, "Dismiss errors")

    await _from_today(page, "test")
    await fill(page, {"Email address": "files@example.org"})
    await press(page, "Save contact")


async def _patients(site, page, come_in, doctor):
    """Wednesday: one patient has two records, two share one, a third wants his copy, and the registry sends its cards."""
    for first_name in ("Robert", "Bob"):
        await fills(site, doctor, first_name, "Sorrel", patient={"gender": "M"})
    for zip_code in ("06103", "06510"):
        await fills(site, doctor, "Toby", "Quill", patient={"zip": zip_code})
    user = await (await site.reader(doctor)).open("/search")
    await user.press("Search", TOBY | {"This is a current patient": True})
    await (await user.follow("Report a patient mix-up")).press("Submit", {"What did you notice?": "Not all are his."})

    await come_in()
    await _from_today(page, "Possible mix-up 1")
    await _decide(page, "Separate records")
    await expect(page.locator("main")).to_contain_text("Separated")
    await _from_today(page, "Review 1 possible patient match (1 new)")
    await press(page, "Match")
    await check_as_shown(page)
    await _decide(page, "Merge records")

    await open_from_menu(page, "Patient record requests")
    await fill(
        page, TOBY | {"First name": "Bob", "Last name": "Sorrel", "Type of ID": "Passport", "Scan or photo": SCAN}
    )
    await check_as_shown(page)
    await press(page, "Create report")
    for words in ("patient's copy", "Robert"):
        await expect(page.locator("main")).to_contain_text(words)
    await check_as_shown(page)

    await open_from_menu(page, "Medical marijuana cards")
    cards = f"Card number,Date of birth,Valid until\nMM-1,1/31/1980,{site.today + timedelta(days=90)}\n"
    await fill(page, {"Cardholder file": ("cards.csv", cards.encode())})
    await press(page, "Upload list")
    await expect(page.get_by_role("status")).to_contain_text("1 card")
    await check_as_shown(page)


async def _misuse(site, page, come_in, doctor):
    """Thursday: somebody says that the doctor snoops."""
    await page.goto("/misuse")
    report = {"What do you want": "Suspected misuse", "What happened?": "She looks up neighbors."}
    await fill(page, report | {"Email address of the person": doctor.email})
    await check_as_shown(page)
    await press(page, "Submit complaint")

    await come_in()
    await _from_today(page, "Complaint C")
    case = page.url
    await press(page, "Audit this user’s searches")
    await check_as_shown(page)
    await press(page, "Run audit")
    await page.reload()
    await expect(page.get_by_role("table")).to_contain_text("Toby Quill")
    await check_as_shown(page)

    await page.goto(case)
    await press(page, "Audit searches for a patient")
    await fill(page, TOBY)
    await press(page, "Run audit")
    await check_as_shown(page)
    await press(page, "View searches")
    await page.go_back()
    await press(page, "View searches")
    await expect(page.get_by_role("table").first).to_contain_text(doctor.name)
    await check_as_shown(page)

    await open_from_menu(page, "Complaints")
    await check_as_shown(page)
    await page.goto(case)
    await take_step(page, "Record the outcome", {"Finding": "Unfounded", "I understand": True}, "Close complaint")


async def _calls(site, page, come_in):
    """Friday: what is left ends with a telephone call."""
    officer = await site.person(OFFICER)
    patient = {"first_name": "Toby", "last_name": "Quill", "date_of_birth": BORN_ON}
    with pytest.raises(Refused):
        await site.does(HistoryRequested, request_id="R-1", requester=officer.id, case_number="26-1", patient=patient)
    await site.store.write(lambda tx: failures.record(tx, "backup", "OSError", site.clock()))

    await come_in()
    await check_as_shown(page)
    for section in ("Failing system components", "Denied patient searches"):
        await press(page, "Mark as done")
        await expect(page.get_by_role("heading", level=1)).to_have_text(section)
        for box in await page.get_by_role("checkbox").all():
            await box.check()
        await check_as_shown(page)
        await press(page, "Mark as done")


async def _days_pass(site, days):
    await site.deliver()  # emails that wait too long would be a task
    site.clock.later(days=days)


async def _from_today(page, row):
    await open_from_menu(page, "Dashboard")
    await press(page, row)
    await check_as_shown(page)


async def _decide(page, button):
    step = page.locator("details", has=page.get_by_text(button, exact=True))
    await step.locator("summary").press("Enter")
    await step.get_by_label("Reason for your decision").fill("The pharmacy said so.")
    await press(page, button)


async def _send(site, own, *records):
    name, body = own.file(own.dea, *records)
    return await site.site.publisher.ask(DispensationFileSubmitted(body=body, file_name=name))
