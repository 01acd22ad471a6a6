"""The report in the frame of a health record system."""

from urllib.parse import urlencode

from playwright.async_api import expect

from frontends.server_common.serve import open_listener
from messages.account import AccountTermsPublished
from tests.portal.chromium import check, fill
from tests.portal.ehr import mock_ehr, patient, practitioner, serving
from tests.portal.in_process import portal_in
from tests.portal.patients import fills
from tests.portal.people import ADMINISTRATOR

_KEEPS_COOKIES = "(document.cookie = 'probe=1; SameSite=None; Secure', document.cookie.includes('probe'))"


async def test_two_charts_show_their_reports_in_frames_without_third_party_cookies(chromium, tmp_path):
    listening = open_listener("127.0.0.1:0", "portal")
    url = f"http://127.0.0.1:{listening.getsockname()[1]}"
    async with (
        mock_ehr() as ehr,
        mock_ehr() as stranger,
        portal_in(tmp_path, portal_url=url, portal_ehrs={"mercy": ehr.settings}) as portal,
        serving(portal.app, listening),
        await chromium.new_context() as context,
    ):
        ehr.clock, doctor, page = portal.clock, await portal.person(), await context.new_page()
        await fills(portal, doctor, "Sam", "Aspen", (5, 40))
        await fills(portal, doctor, "Sam", "Brookfield")
        devtools = await context.new_cdp_session(page)
        await devtools.send("Network.enable")
        await devtools.send("Network.setCookieControls", {
            "enableThirdPartyCookieRestriction": True, "disableThirdPartyCookieMetadata": True,
            "disableThirdPartyCookieHeuristics": True,
        })  # fmt: skip

        def button(last_name):
            return url + ehr.launch(patient(last_name), practitioner(doctor))

        await page.goto(f"{ehr.url}/chart?{urlencode({'frame': [button('Aspen'), button('Brookfeld')]}, doseq=True)}")
        aspen, brookfield = page.main_frame.child_frames
        assert not await aspen.evaluate(_KEEPS_COOKIES)
        await fill(brookfield, {"Patient": "Sam Brookfield"})
        await brookfield.get_by_role("button", name="View report").click()
        await expect(brookfield.locator("article h1")).to_contain_text("Brookfield")
        async with aspen.expect_navigation():
            await aspen.evaluate("location.reload()")
        await expect(aspen.locator("article h1")).to_contain_text("Aspen")
        await expect(aspen.get_by_role("button", name="Print")).to_be_visible()
        # Two reports were opened. The misspelled name counts too, in one row for both sexes, in case it is a new patient.
        assert portal.counted.number("SELECT count(*) FROM reviews") == 2 + 1

        async with page.expect_console_message(lambda message: "frame-ancestors" in message.text):
            await page.goto(f"{stranger.url}/chart?{urlencode({'frame': aspen.url})}")

        terms = {"version": "2", "effective_on": portal.today, "text": "Search only for your own patients."}
        await portal.does(AccountTermsPublished, administrator=ADMINISTRATOR, **terms)
        await page.goto(button("Aspen"))
        await check(page)
        await page.goto(f"{ehr.url}/chart?{urlencode({'frame': button('Aspen')})}")
        (aspen,) = page.main_frame.child_frames
        await fill(aspen, {"I have read": True})
        await aspen.get_by_role("button", name="Accept and view report").click()
        await expect(aspen.locator("article h1")).to_contain_text("Aspen")

        await page.clock.install()
        await page.goto(button("Aspen"))  # a window of its own
        await expect(page.locator("article h1")).to_contain_text("Aspen")
        portal.clock.later(minutes=16)
        await page.clock.fast_forward("16:00")
        await expect(page.locator("main")).to_contain_text("This session has ended")
        await page.clock.resume()
        await check(page)
