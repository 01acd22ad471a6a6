"""Story 8: an investigator's way to a report. And the registry checks a card."""

from datetime import timedelta

from playwright.async_api import expect

from handlers.history.activity_reports import approved_activity
from messages.approval import ApprovalAdministratorDecided
from messages.card import CardRosterReceived
from messages.review import ReviewCaseOpened
from tests.portal.chromium import check, fill, open_from_menu, press
from tests.portal.patients import BORN_ON, fills, new_last_name
from tests.portal.people import ADMIN, ADMINISTRATOR, OFFICER


async def test_8_an_investigator_is_told_each_missing_step(site):
    last_name, doctor = new_last_name(), await site.person()
    await fills(site, doctor, "Alex", last_name)
    officer = await site.applicant(OFFICER)
    page, admin = await site.browser(officer), await site.browser(await site.person(ADMIN))
    await page.goto("/")
    await expect(page.locator("main")).to_contain_text("highest-ranking official")

    await admin.goto("/admin/agencies/new")
    await fill(
        admin, {"Agency name": officer.form["agency_name"], "Roster members": f"{officer.name}, {officer.email}"}
    )
    await fill(
        admin,
        {"Name of agency head": "Lee Chief", "Title of agency head": "Colonel", "This is the complete roster": True},
    )
    await check(admin)
    await press(admin, "Save roster")
    await check(admin)
    await site.does(
        ApprovalAdministratorDecided, registration_id=officer.id, administrator=ADMINISTRATOR, decision="approve"
    )

    async def ask():
        await page.goto("/search")
        await fill(
            page, {"Case number": "26-0042", "First name": "Alex", "Last name": last_name, "Date of birth": BORN_ON}
        )
        await press(page, "Submit request")

    page = await site.browser(officer)
    await ask()
    await expect(page.get_by_role("alert")).to_contain_text("You must complete training")
    await press(admin, officer.form["agency_name"])
    await check(admin)
    await press(admin, "Record training")
    await fill(admin, {"Training date": site.today})
    await press(admin, "Record training")

    await ask()
    await expect(page.get_by_role("alert")).to_contain_text("do not have an open case")
    await press(page, "Cases")
    await fill(page, {"Case number": "26-0042"})
    await press(page, "Open case")
    await check(page)
    await ask()
    await expect(page.locator("main")).to_contain_text("An administrator must approve")
    await expect(page.get_by_role("button", name="Retrieve report")).to_have_count(0)

    await open_from_menu(admin, "Law enforcement requests")
    await check(admin)
    await press(admin, officer.name)
    await check(admin)
    await fill(admin, {"Your decision": "Approve"})
    await press(admin, "Save decision")
    await page.goto(await site.link(officer.email, "history.decided"))
    await press(page, "Retrieve report")
    await expect(page.locator("main")).to_contain_text(doctor.form["dea_number"])


async def test_an_investigator_retrieves_every_page_of_a_prescribers_fills(own_site, monkeypatch):
    site = own_site
    monkeypatch.setattr(approved_activity, "_PAGE_FILLS", 2)
    doctor, officer = await site.person(), await site.person(OFFICER)
    await fills(site, doctor, "Alex", new_last_name(), days_ago=(5, 35, 65, 95, 125, 300))
    await site.does(ReviewCaseOpened, account_id=officer.id, case_number="26-0042")
    page, admin = await site.browser(officer), await site.browser(await site.person(ADMIN))
    await page.goto("/cases")
    await press(page, "Request a prescriber or pharmacy report")
    number = doctor.form["dea_number"]
    await fill(
        page, {"Case": "26-0042", "Prescriber's DEA number": number, "Start date": site.today - timedelta(days=360)}
    )
    await check(page)
    await press(page, "Submit request")
    await expect(page.locator("main")).to_contain_text("An administrator must approve")

    await admin.goto("/admin/requests")
    await press(admin, officer.name)
    await expect(admin.locator("main")).to_contain_text(doctor.name)
    await check(admin)
    await fill(admin, {"Your decision": "Approve", "Start date": site.today - timedelta(days=200)})
    await press(admin, "Save decision")

    await page.goto(await site.link(officer.email, "history.decided"))
    for button, fill_count in (("Retrieve report", 2), ("Retrieve page 2", 2), ("Retrieve page 3", 1)):
        await press(page, button)
        await expect(page.locator(".fills tbody tr")).to_have_count(fill_count)
        await expect(page.locator("main")).to_contain_text("leave out the records of dispensers")
        if button.endswith("2"):
            await check(page)
    await expect(page.locator("main")).to_contain_text("Page 3 (the last page)")
    await expect(page.get_by_role("button", name="Retrieve page")).to_have_count(0)


async def test_the_registry_checks_a_card(site):
    card = {"number": "MMP-1234", "date_of_birth": BORN_ON, "valid_until": site.today}
    await site.does(CardRosterReceived, as_of=site.site.clock(), cards=[card])
    page = await site.browser(await site.person("Medical Marijuana Registry"))
    await page.goto("/")
    await fill(page, {"Medical marijuana card number": "MMP-0000", "Cardholder": BORN_ON})
    await press(page, "Verify card")
    await expect(page.get_by_role("status")).to_contain_text("No valid card")
    await check(page)
