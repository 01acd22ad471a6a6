"""A pharmacy's contact, who has no account, reports through the portal."""

from dataclasses import replace
from datetime import timedelta

from playwright.async_api import expect

from frontends.local.portal_user import PORTAL_USER
from tests.portal.chromium import check, fill, press
from tests.portal.patients import BORN_ON, asking, new_last_name
from tests.portal.people import ADMIN, made_up
from tests.portal.pharmacies import dogs_tramadol, pharmacy, reported


async def entered(site, own):
    """Return the browser of a contact who came by a one-time link."""
    page = await site.browser()
    await page.goto("/reports/new")
    await press(page, "Get a one-time link")
    await fill(page, {"Email address": own.email})
    await press(page, "Send")
    await page.goto(await site.link(own.email, "link"))
    await press(page, "Continue")
    await page.goto("/reports/new")
    return page


async def send(page, file):
    await fill(page, {"ASAP file": file})
    await press(page, "Upload file")


async def test_story_9_a_pharmacy_corrects_a_record_that_no_other_can_see_or_void(site):
    own, other = await pharmacy(site), await pharmacy(site)
    page = await entered(site, own)
    await check(page)
    await send(page, own.file("1", own.record("7001"), own.record("7002", DSP09="none")))
    await expect(page.locator("main")).to_contain_text("must be a number greater than zero")
    await check(page)

    second = await entered(site, other)
    await send(second, own.file("2", own.record("7001", "02")))
    await expect(second.get_by_role("alert")).to_contain_text("You are not listed as a contact")
    await press(second, "Submissions")
    await expect(second.locator("main")).to_contain_text("No submissions have been processed")
    await expect(second.locator("main")).not_to_contain_text("7002")

    await page.goto(await site.link(own.email, "submission.status_report"))
    await press(page, "Review the errors")
    await expect(page.get_by_text("Prescription 7002").first).to_be_visible()
    await check(page)
    await press(page, "Upload a file")
    await send(page, own.file("2", own.record("7002")))
    await expect(page.get_by_role("heading", level=1)).to_have_text("Submission accepted")

    await press(page, "Submissions")
    await press(page, "Submit a zero report")
    idle_on = own.now.date() - timedelta(days=1)
    await fill(page, {"Start date": idle_on, "End date": idle_on, "No reportable prescriptions": True})
    await check(page)
    await press(page, "Submit zero report")
    await expect(page.get_by_role("status")).to_contain_text("has been accepted")
    await expect(page.locator("main")).to_contain_text("There are no records to correct")
    assert (await site.mail(own.email, "submission.zero_report")).subject == "Zero report accepted"


async def test_a_veterinarian_with_only_the_address_enters_corrects_and_withdraws_a_fill(site):
    own, page = await pharmacy(site, kind="veterinarian"), await site.browser()
    answers, heading = dogs_tramadol(made_up("Veterinarian"), site.today), page.get_by_role("heading", level=1)
    await page.goto("/")
    await press(page, "Learn how to report dispensations")
    await check(page)
    await press(page, "get a one-time link")
    await fill(page, {"Email address": own.email})
    await press(page, "Send")
    await page.goto(await site.link(own.email, "account.entry_link"))
    await press(page, "Continue")

    await fill(page, answers | {"NDC": "0093005801"})
    await press(page, "Submit prescription")
    await expect(page.get_by_role("alert")).to_contain_text("including hyphens")
    await check(page)
    await fill(page, {"NDC": answers["NDC"]})
    await press(page, "Submit prescription")
    await expect(heading).to_have_text("Prescription accepted")
    await check(page)

    await press(page, "Correct this record")
    await page.go_back()
    await page.reload()
    await expect(heading).to_have_text("Prescription accepted")
    await page.go_forward()
    await fill(page, {"Quantity": "20", "DEA number": answers["DEA number"]})
    await press(page, "Submit correction")
    await expect(heading).to_have_text("Record corrected")

    await press(page, "Enter another prescription")
    await page.reload()
    await expect(page.get_by_label("DEA number")).to_have_value(answers["DEA number"])
    await press(page, "Void a record")
    await fill(page, reported(answers | {"Quantity": "20"}))
    await check(page)
    await press(page, "Void record")
    await expect(heading).to_have_text("Record voided")
    for outcome in ("accepted", "corrected", "voided"):
        await site.mail(own.email, f"Your prescription record was {outcome}")


async def test_a_corrected_quantity_keeps_the_reports_active_dose(site):
    own, doctor, last_name = await pharmacy(site), await site.person(), new_last_name()
    filled_on, sold_on = site.today - timedelta(days=12), site.today - timedelta(days=2)
    days = {"DSP03": f"{filled_on:%Y%m%d}", "DSP05": f"{filled_on:%Y%m%d}", "DSP17": f"{sold_on:%Y%m%d}"}
    patient = {"PAT07": last_name, "PAT08": "Imogen", "PAT18": f"{BORN_ON:%Y%m%d}"}
    page = await entered(site, own)
    await send(page, own.file("1", own.record("5150", DSP08="00406051201", DSP09="40", **days, **patient)))

    async def expect_dose(dose):
        await site.until_idle()
        reader = await site.browser(doctor)
        await reader.goto("/search")
        await fill(reader, asking("Imogen", last_name))
        await press(reader, "Search")
        await expect(reader.locator("main")).to_contain_text(dose)
        await expect(reader.locator("main")).not_to_contain_text("No reported fills are active")

    await expect_dose("30 MME")
    await page.goto("/reports")
    await press(page, "Enter, correct or void")
    await press(page, "Correct a record")
    key = reported({"Prescription number": "5150", "Date filled": filled_on, "Quantity": "40"})
    await fill(page, key | {"Quantity": "60", "First name": "Ingrid"})
    await press(page, "Submit correction")
    await expect(page.get_by_role("alert")).to_contain_text("does not match the record on file")
    await check(page)
    await fill(page, {"First name": ""})
    async with page.expect_navigation():
        await page.get_by_label("First name").first.press("Enter")
    await expect(page.get_by_role("heading", level=1)).to_have_text("Record corrected")
    await expect(page.locator("main")).not_to_contain_text(last_name)
    await check(page)
    await expect_dose("45 MME")


async def test_an_administrator_dismisses_an_error_and_enters_a_sale_and_a_closure(site):
    own = await pharmacy(site, submitters=("portal", PORTAL_USER, "sellers-vendor"))
    contact, page = await entered(site, own), await site.browser(await site.person(ADMIN))
    await send(contact, own.file("1", own.record("1"), own.record("2", DSP07="06", DSP08="99999000001")))
    await contact.goto("/reports")
    await expect(contact.get_by_role("link", name="upload a corrected ASAP file")).to_be_visible()
    await check(contact)
    await page.goto(f"/admin/pharmacies/{own.dea}/errors")
    await fill(page, {"Reason": "It was never picked up."})
    await press(page, "Dismiss errors")
    await expect(page.get_by_text("The errors have been dismissed.", exact=True)).to_be_visible()

    await page.goto(f"/admin/pharmacies/{own.dea}/exempt")
    dates = {"Start date": site.today - timedelta(days=30), "End date": site.today + timedelta(days=7)}
    await fill(page, {"Reason": "Temporarily closed"} | dates)
    await press(page, "Save exemption")
    await check(page)
    await fill(page, {"Confirm these dates": True})
    await press(page, "Save exemption")

    await page.goto(f"/admin/pharmacies/{own.dea}/change")
    await fill(page, {"DEA number": made_up().form["dea_number"]})
    await press(page, "Save changes")
    await check(page)
    for answer in await page.get_by_label("End: it was only the seller’s").all():
        await answer.check()
    await press(page, "Save changes")
    await expect(page.locator("main")).to_contain_text("Your changes have been saved")
    await expect(page.locator("main")).not_to_contain_text("sellers-vendor")

    await press(page, "Close pharmacy permanently")
    await fill(page, {"Last day of dispensing": site.today - timedelta(days=365)})
    await press(page, "Close pharmacy")
    await check(page)
    await fill(page, {"Confirm these dates": True})
    await press(page, "Close pharmacy")
    await expect(page.get_by_text("after its closure")).to_be_visible()
    await check(page)


async def test_the_form_for_one_fill_asks_only_what_applies(site):
    page = await entered(site, await pharmacy(site))
    await page.goto("/reports/fill")
    await expect(page.get_by_label("Animal's name")).to_be_hidden()
    await expect(page.get_by_label("Country")).to_be_hidden()
    await expect(page.get_by_label("Partial fill number")).to_be_hidden()
    await check(page)

    await fill(page, {"Patient type": "Animal", "Animal's name": "Rex", "State": "Outside the US"})
    await expect(page.get_by_label("Owner's last name")).to_be_visible()
    await expect(page.get_by_label("Country")).to_be_visible()
    await expect(page.get_by_label("Medicare")).to_be_hidden()

    await fill(page, {"Patient type": "Human"})
    await expect(page.get_by_label("Last name", exact=True)).to_be_visible()
    await expect(page.get_by_label("Medicare")).to_be_visible()
    await expect(page.get_by_label("Animal's name")).to_be_visible()  # It still has an answer.


async def test_a_pharmacy_and_an_administrator_see_the_missing_days_before_one_zero_report(own_site):
    own = await pharmacy(own_site)
    own_site.clock.later(days=21)
    days = [f"{own.now + timedelta(weeks=weeks):%Y%m%d}" for weeks in (1, 2)]
    own = replace(own, now=own.now + timedelta(days=20))
    page = await entered(own_site, own)
    await send(page, own.file("1", *(own.record(day, DSP03=day, DSP05=day) for day in days)))
    await expect(page.get_by_role("heading", level=1)).to_have_text("Submission accepted")

    office = await own_site.browser(await own_site.person("Admin"))
    await office.goto(f"/admin/pharmacies/{own.dea}/nothing-dispensed")
    await expect(office.get_by_role("checkbox", checked=True)).to_have_count(3)
    await check(office)

    await page.goto(f"/reports/zero/{own.dea}")
    await fill(page, {"No reportable prescriptions": True})
    await check(page)
    await press(page, "Submit zero report")
    await expect(page.get_by_role("status")).to_contain_text("has been accepted")
    await expect(page.locator("main")).not_to_contain_text("is missing data")
