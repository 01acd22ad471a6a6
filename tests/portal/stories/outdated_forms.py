"""Two administrators edit one pharmacy at the same time."""

from playwright.async_api import expect

from tests.portal.chromium import check, fill, press
from tests.portal.people import ADMIN
from tests.portal.pharmacies import pharmacy


async def press_enter_in(page, label):
    async with page.expect_navigation():
        await page.get_by_label(label).press("Enter")


async def test_an_outdated_form_is_refused_once_and_keeps_both_administrators_entries(site):
    own = await pharmacy(site)
    first, second = [await site.browser(await site.person(ADMIN)) for _ in range(2)]
    for page in (first, second):
        await page.goto(f"/admin/pharmacies/{own.dea}/change")
    await fill(first, {"Phone number": "860-555-0199", "Name": "Seller Drugs"})
    await first.wait_for_function("() => sessionStorage.getItem(`pmp-typed-${history.state?.typed}`)")
    await fill(second, {"Name": "Buyer Drugs"})
    async with second.expect_navigation():
        await second.get_by_role("button", name="Save changes").dblclick()
    await expect(second.get_by_role("heading", level=1)).to_have_text("Buyer Drugs")

    await first.reload()  # The script brings back what was typed, which is as outdated as before.
    await expect(first.get_by_label("Phone number")).to_have_value("860-555-0199")
    await press_enter_in(first, "Phone number")
    await expect(first.get_by_role("alert")).to_contain_text("changed after you opened the page")
    await expect(first.get_by_label("Name", exact=True)).to_have_value("Buyer Drugs")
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
