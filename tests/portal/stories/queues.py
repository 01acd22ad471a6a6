"""A practice clears its due reviews, and checks tomorrow's schedule. Both stories use only the keyboard, on a phone."""

from datetime import date, timedelta

from playwright.async_api import expect

from tests.helpers.records import OPIOID, know_drugs
from tests.portal.chromium import NARROW, check, fill, open_from_menu, press, show_as
from tests.portal.patients import fills
from tests.portal.people import DELEGATE


def _made_up_patients(count):
    """Return the first name, last name and birth date of people who do not resemble each other."""
    firsts, lasts = "Ana Boris Chen Dora Emil Faye Gus Hana".split(), "Rivera Tanner Vogel Whitlock Yates".split()
    return [(firsts[n % 8], lasts[n // 8], date(1950, 1, 1) + timedelta(days=400 * n)) for n in range(count)]


async def _next_patient(page, left):
    async with page.expect_navigation():
        await page.locator("button", has_text=f"Next patient ({left} left)").press("Enter")


async def _check_and_return_to_phone(page):
    await check(page)
    await show_as(page, NARROW, "dark")


async def test_mondays_email_leads_through_forty_due_reviews_with_one_step_each(own_site):
    site = own_site
    site.clock.later(days=7 - site.today.weekday())
    await know_drugs(site.store)
    doctor = await site.person()
    for first_name, last_name, born_on in _made_up_patients(40):
        born = {"date_of_birth": born_on.isoformat()}
        await fills(site, doctor, first_name, last_name, (95,), patient=born, days_supply=120, product_id=OPIOID)
    await site.catch_up()
    page = await site.browser(doctor, viewport=NARROW)
    await page.goto(await site.link(doctor.email, "PMP review"))
    await expect(page.get_by_text("40 patients to review")).to_be_visible()
    await press(page, "View report")
    await expect(page.get_by_text("PMP review complete")).to_be_visible()
    await _check_and_return_to_phone(page)
    for left in range(39, 0, -1):
        await _next_patient(page, left)
    await expect(page.get_by_text("No patients are left")).to_be_visible()
    assert site.counted.rows("SELECT count(*), count(DISTINCT patient_key) FROM reviews") == [(40, 40)]
    assert site.counted.number("SELECT count(*) FROM refused_queries") == 0


async def test_a_delegate_pastes_thirty_patients_and_steps_through_them(own_site):
    site = own_site
    await know_drugs(site.store)
    doctor, patients = await site.person(), _made_up_patients(30)
    for first_name, last_name, born_on in patients[:3]:
        await fills(site, doctor, first_name, last_name, patient={"date_of_birth": born_on.isoformat()})
    rows = [f"9:00 AM\t{last}, {first}\t{born_on:%m/%d/%Y}\tFollow-up" for first, last, born_on in patients]
    page = await site.browser(await site.person(DELEGATE, supervisor=doctor), viewport=NARROW)
    await page.goto("/")
    await open_from_menu(page, "Schedule")
    await fill(page, {"Patients": "\n".join(["Time\tPatient\tDOB\tVisit", *rows, "12:00 PM\tLunch"])})
    await press(page, "Read list")
    await expect(page.get_by_text("1 row will not be searched")).to_be_visible()
    await _check_and_return_to_phone(page)
    await page.get_by_label("Each of these people is a current patient").press("Space")
    await press(page, "Search for the first patient")
    await expect(page.get_by_role("heading", level=1)).to_contain_text("Ana Rivera")
    for left in range(29, 0, -1):
        await _next_patient(page, left)
    await expect(page.get_by_text("No patients are left")).to_be_visible()
    await _check_and_return_to_phone(page)
    await press(page, "Schedule")
    await expect(page.get_by_text("Report generated")).to_have_count(3)
    await expect(page.get_by_text("No matching patient")).to_have_count(27)
    assert site.counted.number("SELECT count(*) FROM refused_queries") == 0
