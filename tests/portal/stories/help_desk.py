"""Story 10: someone who is locked out gets help."""

from playwright.async_api import expect

from frontends.portal.sending import Refused
from messages.account import AccountLoginAttempted, AccountRevoked
from tests.portal.chromium import check, fill, press, take_step
from tests.portal.people import ADMIN, ADMINISTRATOR


async def lock_out(site, person):
    for _ in range(10):
        try:
            await site.does(AccountLoginAttempted, address=person.email, password="Not-the-password-1")
        except Refused as refused:
            if refused.answer.code == "locked":
                return
    raise AssertionError("the address was not locked")


async def test_10_a_locked_out_user_gets_an_answer(site):
    user, helper, leaver = await site.person(), await site.person(ADMIN), await site.person(ADMIN)
    subject = f"{user.name} cannot sign in"
    await lock_out(site, user)
    page = await site.browser()
    await page.goto("/sign-in")
    await press(page, "Get help")
    await check(page)
    await fill(page, {"Subject": subject, "What happened?": "It says that I am locked out.", "Priority": "High"})
    await fill(page, {"Your name": user.name, "Email address": user.email})
    await press(page, "Submit ticket")
    await check(page)

    staff, late = await site.browser(helper), await site.browser(leaver)
    await staff.goto("/admin/tickets")
    await check(staff)
    await press(staff, subject)
    await expect(staff.locator("main")).not_to_contain_text("pharmacy or practice")
    await late.goto(staff.url)
    await site.does(
        AccountRevoked, account_id=leaver.id, administrator=ADMINISTRATOR, ground="policy_breach", reason="Left"
    )
    await fill(late, {"Your response": "Send me your password."})
    await press(late, "Send response")
    await expect(late.get_by_role("heading", level=1)).to_have_text("Sign in")
    await fill(staff, {"Your response": "Reset your password. That ends the lock."})
    await press(staff, "Send response")
    await take_step(
        staff,
        "Escalate",
        {"Escalate to": "System vendor", "Reason for escalating": "Third time"},
        "Escalate ticket",
    )
    await check(staff)

    await page.goto(await site.link(user.email, "ticket.opened"))
    await press(page, "Get a one-time link")
    await fill(page, {"Email address": user.email})
    await press(page, "Send")
    await page.goto(await site.link(user.email, "entry_link"))
    await press(page, "Continue")
    await expect(page.locator("main")).to_contain_text("That ends the lock.")  # the page that the email named
    await press(page, "My tickets")
    await check(page)
    await press(page, subject)
    await expect(page.locator("main")).to_contain_text("That ends the lock.")
    for hidden in ("Third time", "Send me your password."):
        await expect(page.locator("main")).not_to_contain_text(hidden)
    await check(page)
    await fill(page, {"Your reply": "It works again."})
    await press(page, "Send reply")

    await take_step(staff, "Resolve", {"Resolution": "The password was reset."}, "Resolve ticket")
    await expect(staff.locator("main")).to_contain_text("It works again.")
    await expect(staff.get_by_role("alert")).to_contain_text("changed after you opened the page")
    await press(staff, "Resolve ticket")
    await take_step(staff, "Close", {}, "Close ticket")
    await page.reload()
    await expect(page.locator("main")).to_contain_text("Closed by the help desk")
    for reader in (page, staff):
        await expect(reader.get_by_role("heading", level=1)).to_have_text(subject)
        assert subject not in await reader.title()
