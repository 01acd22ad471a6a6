"""Stories 4 and 12: passwords, new terms and the second factor."""

from datetime import date, timedelta

from playwright.async_api import expect

from messages.account import AccountTermsPublished
from messages.list import ListRequested
from tests.helpers.authenticator import generate_code
from tests.portal.chromium import check, fill, press
from tests.portal.people import ADMINISTRATOR

NEW, NEWER = "Lighthouse-Keeper7", "Harbor-Pilot-29"


async def sign_in(page, person, password):
    await fill(page, {"Email address": person.email, "Password": password})
    await press(page, "Sign in")


async def ask_for_reset(page, address):
    await page.goto("/forgot-password")
    await fill(page, {"Email address": address})
    await press(page, "Send link")
    return (await page.inner_text("main")).replace(address, "")


async def set_password(page, password, button="Set password", **more):
    await fill(page, more | {"New password": password, "Confirm new password": password})
    await press(page, button)


async def shows(page, words):
    await expect(page.locator("main")).to_contain_text(words)


async def test_4_a_user_resets_and_changes_the_password_and_accepts_new_terms(site):
    # The doctor has agreed to a version that is not in force, so other stories notice nothing.
    versions = {"2099": date(2099, 1, 1)}
    if not (await site.does(ListRequested, list="terms")).result["items"]:
        versions["2020"] = date(2020, 1, 1)
    for version, effective_on in versions.items():
        await site.does(
            AccountTermsPublished, version=version, effective_on=effective_on, administrator=ADMINISTRATOR,
            text="Search only for your own patients.",
        )  # fmt: skip
    doctor, page = await site.person(agrees_to="2099"), await site.browser()
    await page.goto("/sign-in")
    await check(page)
    await press(page, "Reset your password")
    await check(page)
    assert await ask_for_reset(page, f"nobody.{doctor.email}") == await ask_for_reset(page, doctor.email)
    await check(page)

    link, plain = await site.link(doctor.email, "Reset your password"), await site.browser(java_script_enabled=False)
    await page.goto(link)
    await check(page)
    await plain.goto(link)
    await set_password(plain, NEW, **{"Link from the email": link})
    await shows(plain, "Your password has been changed")
    await set_password(page, NEWER)
    await shows(page, "This link is no longer valid")
    await page.goto(link)
    await shows(page, "This link is no longer valid")
    await check(page)

    await page.goto("/account/password")
    await sign_in(page, doctor, NEW)
    await shows(page, "accept the current terms")
    await check(page)
    await fill(page, {"I have read": True})
    await press(page, "Accept")

    await set_password(page, NEWER, "Change password", **{"Current password": doctor.password})
    await shows(page, "The current password is incorrect")
    await check(page)
    await set_password(page, NEWER, "Change password", **{"Current password": NEW})
    await sign_in(page, doctor, NEWER)
    await expect(page.get_by_role("button", name="Sign out")).to_be_visible()


async def test_12_a_user_adds_a_second_factor(site):
    doctor = await site.person()
    page = await site.browser(doctor)
    await page.goto("/account/factor")
    await check(page)
    seed = (await page.inner_text("#key")).replace(" ", "")

    async def enter(code, button="Sign in"):
        await fill(page, {"Verification code": code})
        await press(page, button)

    async def sign_in_again(password):
        await press(page, "Sign out")
        await sign_in(page, doctor, password)

    used = generate_code(seed, site.site.clock())
    await enter(used, "Verify and finish")
    recovery_codes = await page.locator("#codes li").all_inner_texts()
    await check(page)
    await press(page, "I have saved my codes")
    await page.go_back()
    await shows(page, "Recovery codes remaining")
    await expect(page.locator("#codes")).to_have_count(0)

    await sign_in_again(doctor.password)
    await enter(used)
    await shows(page, "has already been used")
    await check(page)
    await enter(recovery_codes[0])
    await check(page)
    await press(page, "Set up your new phone")
    await expect(page.locator("main dd")).to_have_text("9")
    await check(page)

    await ask_for_reset(page, doctor.email)
    await page.goto(await site.link(doctor.email, "Reset your password"))
    await set_password(page, NEW)
    await sign_in(page, doctor, NEW)
    await enter(recovery_codes[0])
    await shows(page, "has already been used. Try another recovery code.")
    await enter(generate_code(seed, site.site.clock() + timedelta(seconds=30)))
    await expect(page.get_by_role("button", name="Sign out")).to_be_visible()
