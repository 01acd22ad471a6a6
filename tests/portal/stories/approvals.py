"""An administrator works through the queue of registrations."""

from playwright.async_api import expect

from tests.portal.chromium import check
from tests.portal.people import ADMIN
from tests.portal.registrations import complete_applicant, png, upload

APPROVE = "Accept documents and approve"


async def test_forty_complete_registrations_take_one_click_each(own_site):
    site = own_site
    applicants = [await complete_applicant(site) for _ in range(40)]
    page = await site.browser(await site.person(ADMIN))
    clicks = []
    await page.expose_function("countClick", lambda: clicks.append(page.url))
    await page.add_init_script("addEventListener('pointerdown', () => countClick(), true)")
    await page.goto("/admin/today")
    await page.get_by_role("link", name=applicants[0].name).click()
    for applicant in applicants:
        await expect(page.get_by_role("heading", level=1)).to_have_text(f"Registration for {applicant.name}")
        await page.get_by_role("button", name=APPROVE).click()
    await expect(page.get_by_text("No other registrations are ready for review")).to_be_visible()
    assert len(clicks) == 41
    assert site.counted.number("SELECT count(*) FROM registrations WHERE decided_at IS NULL") == 0
    assert site.counted.number("SELECT count(*) FROM registration_documents WHERE state = 'accepted'") == 80


async def test_a_document_that_the_browser_cannot_display_must_be_downloaded_before_the_approval(own_site):
    site = own_site
    applicant = await site.applicant()
    await upload(site, applicant, "identity_form", b"%PDF-1.7 a signed form")
    await upload(site, applicant, "photo_id", png("damaged")[:20])
    page = await site.browser(await site.person(ADMIN))
    await page.add_init_script("Object.defineProperty(navigator, 'pdfViewerEnabled', {value: false})")  # As on a phone.
    await page.goto(f"/admin/registrations/{applicant.id}")
    approve = page.get_by_role("button", name=APPROVE)
    for name in ("Notarized identity form", "Photo ID"):
        await page.reload()
        await expect(approve).to_be_hidden()
        async with page.expect_download():
            await page.get_by_role("link", name=f"Download {name}").click()
    await expect(approve).to_be_visible()
    await check(page)
    await approve.click()
    await site.mail(applicant.email, "registration.approved")
