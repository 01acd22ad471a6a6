"""Two people work on one record at the same time, go back and reload."""

from playwright.async_api import expect

from messages.account import AccountDeactivated
from messages.ticket import TicketOpened
from tests.portal.chromium import check, draft, fill, press, take_step
from tests.portal.people import ADMIN, ADMINISTRATOR
from tests.portal.pharmacies import pharmacy
from tests.portal.registrations import complete_applicant, png, upload


async def press_enter_in(page, label):
    async with page.expect_navigation():
        await page.get_by_label(label).press("Enter")


async def test_an_outdated_form_is_refused_once_and_keeps_both_administrators_entries(site):
    own = await pharmacy(site)
    first, second = [await site.browser(await site.person(ADMIN)) for _ in range(2)]
    for page in (first, second):
        await page.goto(f"/admin/pharmacies/{own.dea}/change")
    await draft(first, {"Phone number": "860-555-0199", "Name": "Seller Drugs"})
    await fill(second, {"Name": "Buyer Drugs"})
    async with second.expect_navigation():
        await second.get_by_role("button", name="Save changes").dblclick()
    await expect(second.get_by_role("heading", level=1)).to_have_text("Buyer Drugs")

    await first.reload()  # The script brings back what was typed, which is as outdated as before.
    await expect(first.get_by_label("Phone number")).to_have_value("860-555-0199")
    await press_enter_in(first, "Phone number")
    await expect(first.get_by_role("alert")).to_contain_text("changed after you opened the page")
    await expect(first.get_by_label("Name", exact=True)).to_have_value("Buyer Drugs")
    await expect(first.get_by_label("Your entry")).to_have_value("Seller Drugs")
    await check(first)
    await press_enter_in(first, "Phone number")
    await expect(first.get_by_role("heading", level=1)).to_have_text("Buyer Drugs")
    await expect(first.locator("main")).to_contain_text("860-555-0199")


async def test_a_second_tab_shows_the_suspension_that_it_would_have_replaced(site):
    doctor, first = await site.person(), await site.browser(await site.person(ADMIN))
    second = await first.context.new_page()
    for page in (first, second):
        await page.goto(f"/admin/accounts/{doctor.id}/suspend")
    await fill(second, {"Reason": "Violated program policy", "Explanation": "Shared a report."})
    await press(second, "Suspend account")
    await fill(first, {"Reason": "Other", "Reinstatement date": site.today.replace(year=site.today.year + 4)})
    await press_enter_in(first, "Year")
    await expect(first.locator("main")).to_contain_text("remains in effect until the account is reinstated")
    await expect(first.get_by_label("Year")).to_have_value("")
    await check(first)


async def test_a_saved_name_is_corrected_after_back(site):
    page = await site.browser(await site.person())
    await page.goto("/account/details")
    await draft(page, {"First name": "Robn"})
    await press(page, "Save changes")
    await page.go_back()
    await expect(page.get_by_label("First name")).to_have_value("Robn")
    await draft(page, {"First name": "Robyn"})
    await press_enter_in(page, "First name")
    await expect(page.locator("main")).to_contain_text("Your profile has been updated.")
    await expect(page.locator("main")).to_contain_text("Robyn")


async def test_the_drafts_on_a_ticket_outlast_a_colleague_s_work(site):
    doctor = await site.person()
    opened = await site.does(
        TicketOpened, ticket_id=doctor.id, requester_name=doctor.name, requester_email=doctor.email, category="medium",
        subject="Printing", description="It does not print.",
    )  # fmt: skip
    first, second = [await site.browser(await site.person(ADMIN)) for _ in range(2)]
    for page in (first, second):
        await page.goto(f"/admin/tickets/{opened.result['number']}")
    await first.locator("summary", has_text="Resolve").press("Enter")
    await draft(first, {"Your response": "Which printer?", "Resolution": "A new driver."})
    await take_step(second, "Assign", {"Assignee": ADMINISTRATOR}, "Assign ticket")
    await take_step(first, "Assign", {"Assignee": doctor.email}, "Assign ticket")
    await expect(first.get_by_role("alert")).to_contain_text("What has changed: the assignee.")
    await expect(first.get_by_label("Your response")).to_have_value("Which printer?")

    await fill(second, {"Your response": "Try again."})
    await press(second, "Send response")
    await first.reload()
    await expect(first.get_by_label("Your response")).to_have_value("Which printer?")
    await press(first, "Send response")
    await expect(first.get_by_role("status")).to_contain_text("Your response has been saved.")
    await expect(first.get_by_label("Resolution")).to_have_value("A new driver.")
    await expect(first.get_by_label("Your response")).to_have_value("")

    await take_step(second, "Resolve", {"Resolution": "Fixed."}, "Resolve ticket")
    await first.reload()
    await expect(first.get_by_label("Your entry")).to_have_value(f"A new driver.\n\n{doctor.email}")
    await check(first)
    await second.go_back()
    await expect(second.locator("main")).to_contain_text("Fixed.")
    await expect(second.get_by_label("Your entry")).to_have_count(0)


async def test_a_draft_outlasts_the_decision_of_its_registration(site):
    person = await complete_applicant(site)
    await upload(site, person, "photo_id", png(f"{person.id} back"))
    first, second = [await site.browser(await site.person(ADMIN)) for _ in range(2)]
    tab = await first.context.new_page()
    for page in (first, second, tab):
        await page.goto(f"/admin/registrations/{person.id}")
    await expect(first.get_by_role("img", name="Photo ID")).to_have_count(2)
    await first.locator("summary", has_text="Request a replacement").first.press("Enter")
    await check(first)
    for page in (first, tab):
        await page.locator("summary", has_text="Ask the applicant").press("Enter")
        await draft(page, {"Your question": "Where do you work?"})
    await first.goto("/admin/today")
    await take_step(second, "Reject", {"Reason": "Not licensed here."}, "Reject registration")
    await first.go_back()
    await press(tab, "Send question")
    for page in (first, tab):
        await expect(page.locator("main")).to_contain_text("Not licensed here.")
        await expect(page.get_by_label("Your entry")).to_have_value("Where do you work?")
    await check(tab)


async def test_a_draft_outlasts_a_reload_that_leads_to_another_page(site):
    doctor, page = await site.person(), await site.browser(await site.person(ADMIN))
    await page.goto(f"/admin/accounts/{doctor.id}/suspend")
    await draft(page, {"Explanation": "Shared a report."})
    await site.does(AccountDeactivated, account_id=doctor.id, administrator=ADMINISTRATOR, ground="other")
    await page.reload()
    await expect(page.get_by_role("status")).to_contain_text("not available")
    await expect(page.get_by_label("Your entry")).to_have_value("Shared a report.")
