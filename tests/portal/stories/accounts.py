"""Sessions outlive a portal process, but not a suspension."""

from playwright.async_api import expect

from tests.portal.chromium import NARROW, check, fill, open_from_menu, press
from tests.portal.people import ADMIN


async def test_a_doctor_stays_signed_in_until_an_administrator_suspends_her(site):
    doctor, admin = await site.person(), await site.person(ADMIN)
    process, other_url = await site.another_portal()
    hers = await site.browser()
    await hers.goto(f"{other_url}/account")
    await fill(hers, {"Email address": doctor.email, "Password": doctor.password})
    await press(hers, "Sign in")
    await expect(hers.get_by_role("heading", name="My account")).to_be_visible()
    process.kill()
    await hers.goto("/account")
    await check(hers)
    await press(hers, "Edit your profile")
    await fill(hers, {"Job title": "Medical director"})
    await press(hers, "Save changes")

    staff = await site.browser(admin)
    await staff.goto("/")
    await expect(staff.get_by_text(f"{doctor.name}: updated their job title")).to_be_visible()
    await staff.set_viewport_size(NARROW)
    await expect(staff.locator("header").get_by_role("link", name="Terms of use")).to_be_hidden()
    await open_from_menu(staff, "Terms of use")
    await check(staff)
    await press(staff, "Accounts")
    await fill(staff, {"Name, email address or ID number": doctor.form["last_name"]})
    await press(staff, "Search")
    await check(staff)
    await press(staff, doctor.name)
    await press(staff, "Suspend account")
    await fill(staff, {"Reason": "Violated the terms of use", "Explanation": "The password was shared."})
    await check(staff)
    await press(staff, "Suspend account")
    await expect(staff.get_by_text("An administrator suspended this account")).to_be_visible()
    await check(staff)

    await press(hers, "Change your email address")
    await expect(hers.get_by_role("heading", name="Sign in", exact=True)).to_be_visible()
    assert "The password was shared." in (await site.mail(doctor.email, "account.suspended")).text


async def test_a_pharmacist_reports_another_store_and_administrators_see_it(site):
    pharmacist = await site.person("Pharmacist", ncpdp="0700004")
    page = await site.browser(pharmacist)
    await page.goto("/account/details")
    for number, text in (("123", "7-digit NCPDP number"), ("1234563", "Your profile has been updated")):
        await fill(page, {"Pharmacy’s NCPDP number": number})
        await press(page, "Save changes")
        await page.get_by_text(text).first.wait_for()
        await check(page)
    page = await site.browser(await site.person(ADMIN))
    await page.goto("/admin/today")
    assert "updated their pharmacy’s NCPDP number" in await page.content()
    await page.goto(f"/admin/accounts/{pharmacist.id}")
    await page.get_by_text("1234563", exact=True).wait_for()
    await check(page)
