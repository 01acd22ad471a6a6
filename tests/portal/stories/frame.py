"""What every page does in a browser."""

import re

import pytest
from playwright.async_api import expect

from messages.account import AccountLoginSucceeded
from messages.errors import NotAuthorised
from messages.session import SessionChecked, session_hash
from tests.portal.chromium import NARROW, WIDE, check, check_as_shown, fill, press, show_as
from tests.portal.people import ADMIN, PRESCRIBER, Person
from workers.client import Publisher


async def test_errors_get_the_focus_and_lead_to_their_fields(site):
    page = await site.browser()
    await page.goto("/")
    await check(page)
    await press(page, "Sign in")
    await press(page, "Sign in")
    await expect(page.get_by_role("alert")).to_be_focused()
    assert (await page.title()).startswith("Error: ")
    await page.get_by_role("alert").get_by_role("link").first.click()
    await expect(page.get_by_label("Email address")).to_be_focused()
    await check(page)
    await page.goto("/no-such-page")
    await check(page)


@pytest.mark.parametrize("role", [PRESCRIBER, ADMIN])
async def test_on_a_phone_the_header_is_small_and_the_menu_opens_without_scripts(site, role):
    page = await site.browser(await site.person(role), viewport=NARROW, java_script_enabled=False)
    await page.goto("/search")
    header = page.get_by_role("banner")
    toggle = header.get_by_text("Menu", exact=True)
    controls = [header.get_by_role("link", name="Patient search"), header.get_by_role("button", name="Sign out")]
    assert (await header.bounding_box())["height"] <= 80
    for control in controls:
        await expect(control).to_be_hidden()

    for _ in ("skip link", "program name", "menu"):
        await page.keyboard.press("Tab")
    await expect(toggle).to_be_focused()
    await page.keyboard.press("Enter")
    for control in controls:
        await expect(control).to_be_visible()

    await page.keyboard.press("Enter")
    await page.set_viewport_size(WIDE)
    await expect(toggle).to_be_hidden()
    for control in controls:
        await expect(control).to_be_visible()


async def test_the_open_menu_is_accessible_on_a_phone(site):
    page = await site.browser(await site.person(ADMIN))
    await page.goto("/admin/patients")
    await check(page)
    await show_as(page, NARROW, "light")
    await page.get_by_text("Menu", exact=True).press("Enter")
    await check_as_shown(page)
    await show_as(page, NARROW, "dark")
    await check_as_shown(page)


async def test_a_user_is_warned_before_the_session_ends(site):
    page = await site.browser(await site.person())
    await page.clock.install()
    await page.goto("/sign-out")
    await page.clock.fast_forward("13:30")
    await expect(page.get_by_role("dialog")).to_be_visible()
    async with page.expect_response("**/stay") as stayed:
        await page.get_by_role("button", name="Stay signed in").click()
    assert await (await stayed.value).json() > 14 * 60
    await check(page)
    await page.clock.fast_forward("10:00")
    ends_at = await page.evaluate("localStorage.getItem('pmp-ends-at')")
    await (await page.context.new_page()).goto("/sign-out")
    await page.wait_for_function("old => localStorage.getItem('pmp-ends-at') !== old", arg=ends_at)
    await page.clock.fast_forward("04:00")
    await expect(page.get_by_role("dialog")).to_be_hidden()  # work in another tab counts
    async with page.expect_request("**/sign-out"):
        await page.clock.fast_forward("12:00")


async def test_a_new_site_has_sample_users_and_a_portal_that_cannot_claim_a_login(site):
    said = (site.folder / "log").read_text()
    assert "warning: " not in said
    assert f"Portal:       {site.url}\n" in said
    logins = re.findall(r"^ +((\w+)@example\.org) +(\S+)$", said, re.MULTILINE)
    assert len(logins) == 6
    for address, name, password in logins:
        assert site.env[f"SAMPLE_{name.upper()}_PASSWORD"] == password
        cookie = await site.cookie_of(Person("", address, "", {}, password))
        user = (await site.does(SessionChecked, session=session_hash(cookie))).result
        assert (user["terms_to_accept"], user["factor"], user["is_limited"]) == (None, "none", False)
    asked = ("--last", "Juniper", "--first", "Casey", "--born", "1975-04-28", "--as", "SAMPLE-PRESCRIBER")
    assert "Oxycodone" in (await site.pmp("history", *asked))[1]
    async with Publisher(site.env["PORTAL_AMQP_URL"], app_id="story") as publisher:
        with pytest.raises(NotAuthorised):
            await publisher.ask(AccountLoginSucceeded(address="admin@example.org"))
    _, other = await site.another_portal()
    page = await site.browser()
    await page.goto(f"{other}/sign-in?next=/sign-out")
    await fill(page, {"Email address": logins[0][0], "Password": logins[0][2]})
    await press(page, "Sign in")
    await page.goto("/sign-out")
    await expect(page.get_by_role("link", name="My account")).to_be_visible()
