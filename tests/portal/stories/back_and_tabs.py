"""A doctor goes back, reloads, opens tabs and leaves a ward's computer."""

from playwright.async_api import expect

from tests.portal.chromium import draft, fill, press
from tests.portal.patients import asking, fills, new_last_name

_STORED = "JSON.stringify([sessionStorage, localStorage, history.state])"


async def test_back_reload_and_other_tabs_lose_nothing_and_leave_nothing(site):
    doctor, last_name = await site.person(), new_last_name()
    await fills(site, doctor, "Odalys", last_name)
    page = await site.browser(doctor)
    heading, observed = page.get_by_role("heading", level=1), page.get_by_label("What did you observe?")
    await page.goto("/search")
    await fill(page, asking("Odalys", last_name))
    await press(page, "Search")
    await page.go_back()
    await expect(page.get_by_label("Last name")).to_have_value(last_name)
    assert last_name not in await page.evaluate(_STORED)
    await page.go_forward()
    await page.reload()
    await expect(heading).to_contain_text(last_name)
    report = await page.context.new_page()
    await report.goto(page.url)

    await press(page, "Report a concern about a patient")
    await draft(page, {"What did you observe?": "Asked for early refills."})
    await page.go_back()
    await expect(heading).to_contain_text(last_name)
    await page.go_forward()
    await expect(observed).to_have_value("Asked for early refills.")

    other = await page.context.new_page()
    await other.goto("/search")
    await press(other, "Sign out")
    await expect(report.get_by_role("heading", level=1)).to_have_text("Sign in")
    await expect(heading).to_have_text("Sign in")
    await fill(page, {"Email address": doctor.email, "Password": doctor.password})
    await page.get_by_role("button", name="Show password").click()
    await expect(page.get_by_label("Password")).to_have_attribute("type", "text")
    await press(page, "Sign in")
    await expect(observed).to_have_value("")

    await press(page, "Sign out")
    for _ in range(await page.evaluate("history.length") - 2):
        await page.go_back()
        await expect(heading).to_have_text("Sign in")
