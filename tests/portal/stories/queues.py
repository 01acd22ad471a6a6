"""A practice clears its due reviews, and checks tomorrow's schedule. Clicks are counted, and the keyboard works too."""

from datetime import date, timedelta

from playwright.async_api import expect

from messages.delegate import DelegateLinked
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


async def _count_clicks(page):
    clicks = []
    await page.expose_function("countClick", lambda: clicks.append(page.url))
    await page.add_init_script("addEventListener('pointerdown', () => countClick(), true)")
    return clicks


async def _click(page, name):
    async with page.expect_navigation():
        await page.locator("main button", has_text=name).first.click()


async def _doctor_with_due_reviews(site, count):
    await know_drugs(site.store)
    doctor = await site.person()
    for first_name, last_name, born_on in _made_up_patients(count):
        born = {"date_of_birth": born_on.isoformat()}
        await fills(site, doctor, first_name, last_name, (95,), patient=born, days_supply=100, product_id=OPIOID)
    await site.catch_up()
    return doctor


async def test_mondays_email_leads_through_forty_due_reviews_with_one_step_each(own_site):
    site = own_site
    site.clock.later(days=7 - site.today.weekday())
    doctor = await _doctor_with_due_reviews(site, 40)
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


async def test_twenty_due_reviews_take_twenty_clicks_and_a_double_click_completes_one(own_site):
    site = own_site
    page = await site.browser(await _doctor_with_due_reviews(site, 20))
    clicks = await _count_clicks(page)
    await page.goto("/reviews")
    await _click(page, "View report")
    await _click(page, "Next patient (19 left)")
    # A quick server has sent the next report before the second click of a double click.
    await page.evaluate("addEventListener('submit', () => (window.isSubmitted = true)); window.isSubmitted = false")
    await page.locator("button", has_text="Next patient (18 left)").hover()
    await page.mouse.down(click_count=2)
    await page.mouse.up(click_count=2)
    assert await page.evaluate("window.isSubmitted") is False
    assert site.counted.number("SELECT count(*) FROM reviews") == 2
    await page.emulate_media(media="print")
    await expect(page.get_by_text("you confirm that")).to_be_hidden()
    await page.emulate_media(media="screen")
    for left in range(18, 0, -1):
        await _click(page, f"Next patient ({left} left)")
    await expect(page.get_by_text("No patients are left")).to_be_visible()
    assert site.counted.rows("SELECT count(*), count(DISTINCT patient_key) FROM reviews") == [(20, 20)]
    assert len(clicks) == 20 + 1  # One is the second half of the double click.


async def test_a_delegate_checks_thirty_patients_of_three_supervisors_after_one_paste(own_site):
    site = own_site
    await know_drugs(site.store)
    doctors, patients = [await site.person() for _ in range(3)], _made_up_patients(30)
    delegate = await site.person(DELEGATE, supervisor=doctors[0])
    for doctor in doctors[1:]:
        await site.does(DelegateLinked, delegate=delegate.email, supervisor=doctor.email, by="supervisor")
    for first_name, last_name, born_on in patients[:3]:
        await fills(site, doctors[0], first_name, last_name, patient={"date_of_birth": born_on.isoformat()})
    rows = [
        f"9:00 AM\t{last}, {first}\t{born_on:%m/%d/%Y}\tDr. {'ABC'[number % 3]}"
        for number, (first, last, born_on) in enumerate(patients)
    ]
    page = await site.browser(delegate)
    clicks = await _count_clicks(page)
    await page.goto("/schedule")
    await fill(page, {"Patients": "\n".join(["Time\tPatient\tDOB\tProvider", *rows])})
    await _click(page, "Read list")
    choices = {f"Supervisor for the patients of “Dr. {key}": one.name for key, one in zip("ABC", doctors, strict=True)}
    await fill(page, choices | {"Each of these people is a current patient": True})
    await _click(page, "Search for the first patient")
    await expect(page.get_by_role("heading", level=1)).to_contain_text("Ana Rivera")
    for left in range(29, 0, -1):
        await _click(page, f"Next patient ({left} left)")
    await expect(page.get_by_text("No patients are left")).to_be_visible()
    assert len(clicks) == 35
    searched_for = site.counted.rows("SELECT on_behalf_of FROM history_requests ORDER BY no")
    assert searched_for == [(doctor.id,) for doctor in doctors] * 10
    await press(page, "Schedule")
    await expect(page.get_by_text("Report has a caution")).to_have_count(3)  # This site does not know their drug.
    await expect(page.get_by_text("No matching patient")).to_have_count(27)
    assert site.counted.number("SELECT count(*) FROM refused_queries") == 0


async def test_a_front_desk_answers_a_question_corrects_a_row_skips_one_and_is_timed_out(own_site):
    site = own_site
    cedar, spruce = await _doctor_with_due_reviews(site, 1), await site.person()
    delegate = await site.person(DELEGATE, supervisor=spruce)
    await site.does(DelegateLinked, delegate=delegate.email, supervisor=cedar.email, by="supervisor")
    rows = ["Rivera, Ana Lucia\t1/1/1950", "Vogel, Kim\t2/30/1950", "Tanner, Lou\t5/6/1960", "Wu, Al\t1/2/1951"]
    page = await site.browser(delegate, viewport=NARROW)
    await page.goto("/")
    await open_from_menu(page, "Schedule")
    await fill(page, {"Patients": "\n".join(["Resource\tPat Nm\tPat DOB", *(f"Spruce\t{row}" for row in rows)])})
    await press(page, "Read list")
    await _check_and_return_to_phone(page)
    await fill(page, {"Which column has the patient's name": "Pat Nm", "Which name": "The last name"})
    await fill(page, {"Which column has the patient's date": "Pat DOB"})
    await press(page, "Continue")
    await _check_and_return_to_phone(page)
    await fill(page, {"Supervisor for": spruce.name})
    await page.get_by_label("Each of these people is a current patient").press("Space")
    await press(page, "Search for the first patient")
    await expect(page.get_by_role("heading", level=1)).to_be_in_viewport()
    await _check_and_return_to_phone(page)
    await press(page, f"Complete the review for {cedar.name}")
    await press(page, "Skip Lou Tanner")
    await press(page, "Correct line 3")
    await fill(page, {"First name": "Kim", "Last name": "Vogel", "Date of birth": date(1950, 2, 3)})
    await press(page, "Save")
    await _check_and_return_to_phone(page)
    await _next_patient(page, 2)
    site.clock.later(minutes=40)
    await _next_patient(page, 1)
    await fill(page, {"Email address": delegate.email, "Password": delegate.password})
    await press(page, "Sign in")
    await _next_patient(page, 1)
    await expect(page.get_by_text("No patients are left")).to_be_visible()
    searches = site.counted.rows("SELECT criteria ->> 'last_name', on_behalf_of FROM history_requests ORDER BY no")
    assert [(name.title(), supervisor) for name, supervisor in searches] == [
        ("Rivera", spruce.id), ("Rivera", cedar.id), ("Vogel", spruce.id), ("Wu", spruce.id),
    ]  # fmt: skip
