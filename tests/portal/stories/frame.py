"""What every page does in a browser."""

from playwright.async_api import expect

from tests.portal.chromium import check, press


async def test_errors_get_the_focus_and_lead_to_their_fields(site):
    page = await site.browser()
    await page.goto("/sign-in")
    await press(page, "Sign in")
    await expect(page.get_by_role("alert")).to_be_focused()
    assert (await page.title()).startswith("Error: ")
    await page.get_by_role("alert").get_by_role("link").first.click()
    await expect(page.get_by_label("E-mail address")).to_be_focused()
    await check(page)
    await page.goto("/no-such-page")
    await check(page)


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
