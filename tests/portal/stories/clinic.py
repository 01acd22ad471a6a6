"""Stories of a doctor and her delegate."""

from datetime import date, timedelta

from playwright.async_api import expect

from messages.list import ListRequested
from tests.portal.chromium import check, fill, press
from tests.portal.patients import asking, fills, new_last_name
from tests.portal.people import DELEGATE


async def signed_in_at(site, link, person):
    page = await site.browser()
    await page.goto(link)
    await fill(page, {"Email address": person.email, "Password": person.password})
    await press(page, "Sign in")
    return page


async def test_a_doctor_does_the_reviews_and_chooses_between_similar_patients(site):
    doctor, last_name = await site.person(), new_last_name()
    born_on = date(1958, 7, 21)  # no other story has it, so nobody else is similar
    born = {"date_of_birth": born_on.isoformat()}
    await fills(site, doctor, "Maria", last_name, (93, 63, 33, 3), patient=born)
    await fills(site, doctor, "Marie", last_name, patient=born, product_id="00228207810")
    await site.until_idle()
    assert (await site.does(ListRequested, list="reviews_due", reader=doctor.id)).result["items"]
    due_on = site.today - timedelta(days=3)  # today's sweep may have run before she had an account
    assert (await site.pmp("sweep", "review_due", "--on", due_on.isoformat()))[0] == 0
    page = await signed_in_at(site, await site.link(doctor.email, "PMP review"), doctor)
    await check(page)
    await press(page, "View report")
    await expect(page.get_by_role("heading", level=1)).to_contain_text(f"Maria {last_name}")
    await expect(page.get_by_text("May be the same patient: Marie")).to_be_visible()
    assert last_name not in page.url + await page.title() + str(await page.context.cookies())
    await check(page)
    await press(page, "Reviews due")
    await expect(page.get_by_text("No reviews are due")).to_be_visible()

    await press(page, "Patient search")
    await check(page)
    await fill(page, asking("Mari", last_name) | {"Date of birth": born_on})
    await press(page, "Search")
    await expect(page.get_by_role("checkbox")).to_have_count(2)
    await expect(page.locator("main")).not_to_contain_text("mg")
    await check(page)
    await fill(page, {"Patient": "Marie"})
    await press(page, "View report")
    await expect(page.get_by_role("heading", level=1)).to_contain_text(f"Marie {last_name}")
    await press(page, "Add fills for Maria")
    await expect(page.get_by_text("Opioid and benzodiazepine overlap").first).to_be_visible()


async def test_a_delegate_searches_until_his_supervisor_removes_him(site):
    doctor, last_name = await site.person(), new_last_name()
    await fills(site, doctor, "Theodora", last_name)
    delegate = await site.applicant(DELEGATE, supervisor=doctor)
    hers = await signed_in_at(site, await site.link(doctor.email, "supervisor_asked"), doctor)
    await check(hers)
    await fill(hers, {"Does this person work for you?": "Yes"})
    await press(hers, "Submit decision")
    await expect(hers.get_by_text("Pending program approval")).to_be_visible()
    await check(hers)
    await site.approve(delegate)

    his = await site.browser(delegate)
    await his.goto("/")
    await fill(his, asking("Theodora", last_name))
    await press(his, "Search")
    await expect(his.get_by_text(f"on behalf of {doctor.name}")).to_be_visible()
    await press(his, "New search")
    await fill(his, asking("Theodora", last_name))

    await press(hers, f"Remove {delegate.name}")
    await press(hers, "Remove delegate")
    await press(his, "Search")
    await expect(his.get_by_role("heading", level=1)).to_have_text("You need an active supervisor")
    await site.mail(delegate.email, "has ended")
