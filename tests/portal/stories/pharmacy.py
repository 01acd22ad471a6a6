"""A pharmacy's contact, who has no account, reports through the portal."""

from playwright.async_api import expect

from tests.portal.chromium import check, fill, press
from tests.portal.pharmacies import pharmacy


async def entered(site, own):
    """Return the browser of a contact who came by a one-time link."""
    page = await site.browser()
    await page.goto("/reports/new")
    await press(page, "Get a one-time link")
    await fill(page, {"E-mail address": own.email})
    await press(page, "Send")
    await page.goto(await site.link(own.email, "link"))
    await press(page, "Continue")
    await page.goto("/reports/new")
    return page


async def send(page, file):
    await fill(page, {"Report file": file})
    await press(page, "Send the report")


async def test_story_9_a_pharmacy_corrects_a_record_that_no_other_can_see_or_void(site):
    own, other = await pharmacy(site), await pharmacy(site)
    page = await entered(site, own)
    await check(page)
    await send(page, own.file("1", own.record("7001"), own.record("7002", DSP09="none")))
    await expect(page.locator("main")).to_contain_text("must be a number above zero")
    await check(page)

    second = await entered(site, other)
    await send(second, own.file("2", own.record("7001", "02")))
    await expect(second.get_by_role("alert")).to_contain_text("You are not the contact")
    await press(second, "Pharmacy reports")
    await expect(second.locator("main")).to_contain_text("No file or zero report has been checked")
    await expect(second.locator("main")).not_to_contain_text("7002")

    await page.goto(await site.link(own.email, "submission.status_report"))
    await press(page, "See what to correct")
    await expect(page.get_by_text("Prescription 7002").first).to_be_visible()
    await check(page)
    await press(page, "Send a report")
    await send(page, own.file("2", own.record("7002")))
    await expect(page.get_by_role("heading", level=1)).to_have_text("Your report is accepted")

    await press(page, "Pharmacy reports")
    await press(page, "Report days with nothing dispensed")
    await fill(page, {"First day": site.today, "Last day": site.today, "No controlled substance": True})
    await check(page)
    await press(page, "Send the zero report")
    await expect(page.get_by_role("status")).to_contain_text("is accepted")
    await expect(page.locator("main")).to_contain_text("No record waits for a correction")
    assert (await site.mail(own.email, "submission.zero_report")).subject == "Zero report accepted"
