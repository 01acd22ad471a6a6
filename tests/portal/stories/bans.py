"""An administrator settles each kind of task under "Access to verify" (rule 21)."""

from messages.account import AccountRevoked
from messages.credential import CredentialChanged
from tests.portal.chromium import check, press
from tests.portal.people import ADMIN, ADMINISTRATOR

TASKS = "/admin/today/access-to-verify"


async def _open_task(page, person, reason):
    await page.goto(TASKS)
    await check(page)
    await page.locator(f"a[href='/admin/accounts/{person.id}']").first.click()
    await page.get_by_text(reason).wait_for()
    await check(page)


async def _mark_as_done(page, person):
    await page.get_by_role("link", name="mark the task as done").click()
    await page.get_by_role("checkbox", name=person.name).check()
    await press(page, "Mark as done")


async def test_an_administrator_settles_bans_that_missed_an_account(site):
    first = await site.person("Pharmacist")
    second = await site.person(
        "Pharmacist", **{name: first.form[name] for name in ("first_name", "last_name", "date_of_birth")}
    )
    abbreviating = await site.person("Pharmacist", license_number="987654321")
    nurse = await site.person("Pharmacist")
    await site.does(AccountRevoked, account_id=first.id, ground="policy_breach", administrator=ADMINISTRATOR)
    await site.does(CredentialChanged, credential="license", status="revoked", number="0987654321")
    await site.does(CredentialChanged, credential="license", status="suspended", account_id=nurse.id)
    await site.does(CredentialChanged, credential="license", status="active", account_id=nurse.id, number="RN.987650")
    page = await site.browser(await site.person(ADMIN))

    await _open_task(page, second, "an administrator has revoked the same person’s other account")
    assert (await page.get_by_role("link", name="View the other account").get_attribute("href")).endswith(first.id)
    await page.get_by_role("link", name="suspend this account").click()
    await page.get_by_role("radio").first.check()
    await page.locator("textarea").fill("Revoked under another account.")
    await press(page, "Suspend")
    for person, reason in (
        (abbreviating, "the same digits as the revoked"),
        (nurse, "its other state license RN987650"),
    ):
        await _open_task(page, person, reason)
        await _mark_as_done(page, person)
    await page.goto(TASKS)
    for person in (second, abbreviating, nurse):
        assert await page.get_by_role("checkbox", name=person.name).count() == 0
