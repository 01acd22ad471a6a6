"""A twin, a similar person or a namesake never takes the place of the person whom a user means."""

from playwright.async_api import expect

from messages.history import HistoryRequested
from messages.review import ReviewCaseOpened
from tests.portal.chromium import check, fill, press
from tests.portal.patients import BORN_ON, fills, new_last_name
from tests.portal.people import ADMIN, OFFICER


async def test_a_pasted_schedule_asks_before_it_opens_a_twin(site):
    doctor, last_name = await site.person(), new_last_name()
    await fills(site, doctor, "Anne", last_name)
    page = await site.browser(doctor)
    await page.goto("/schedule")
    await fill(page, {"Patients": f"Patient\tDOB\tSex\nMary Anne {last_name}\t{BORN_ON}\tF"})
    await press(page, "Read list")
    await expect(page.locator("main")).to_contain_text("Middle name: Anne")
    await check(page)
    await fill(page, {"Each of these people is a current patient": True})
    await press(page, "Search for the first patient")
    await expect(page.get_by_role("heading", level=1)).to_have_text("Select the patient")


async def test_an_officer_gets_no_similar_person_and_the_approver_learns_why(site):
    officer, last_name = await site.person(OFFICER), new_last_name()
    await fills(site, await site.person(), "Mario", last_name)
    await site.does(ReviewCaseOpened, account_id=officer.id, case_number=last_name)
    patient = {"first_name": "Maria", "last_name": last_name, "date_of_birth": BORN_ON}
    await site.does(
        HistoryRequested, request_id=last_name, requester=officer.id, case_number=last_name, patient=patient
    )
    admin = await site.browser(await site.person(ADMIN))
    await admin.goto(f"/admin/requests/{last_name}")
    await expect(admin.locator("main")).to_contain_text("Similar records exist")
    await check(admin)
    await fill(admin, {"Your decision": "Approve"})
    await press(admin, "Save decision")
    await admin.goto(f"/admin/requests/{last_name}")
    await expect(admin.locator("main")).to_contain_text(f"Maria {last_name}")

    page = await site.browser(officer)
    await page.goto(await site.link(officer.email, "history.decided"))
    await press(page, "Retrieve report")
    await expect(page.locator("main")).to_contain_text("No matching patient")
    await expect(page.locator("main")).to_contain_text("match your request exactly")
    await expect(page.locator("main")).not_to_contain_text("Mario")


async def test_an_administrator_separates_a_namesake_before_giving_a_copy(site):
    doctor, last_name = await site.person(), new_last_name()
    await fills(site, doctor, "Maria", last_name, patient={"zip": "06106", "address": "1 Elm St"})
    await fills(site, doctor, "Maria", last_name, patient={"zip": "06902", "address": "9 Shore Rd"})
    await fills(site, doctor, "Maria", last_name, (9,), patient={"zip": "06902", "address": "40 Hill Ave"})
    admin = await site.browser(await site.person(ADMIN))

    async def make_copy():
        await admin.goto("/admin/copy")
        await admin.get_by_text("Additional search options").click()
        patient = {"First name": "Maria", "Last name": last_name, "Date of birth": BORN_ON, "ZIP code": "06106"}
        await fill(admin, patient | {"Type of ID verified": "Passport"})
        scan = {"name": "id.png", "mimeType": "image/png", "buffer": b"a picture"}
        await admin.get_by_label("Scan or photo").set_input_files(scan)
        await press(admin, "Create report")

    await make_copy()
    await expect(admin.locator("main")).to_contain_text("may be two people's")
    await expect(admin.get_by_role("button", name="Print")).to_have_count(0)
    await check(admin)
    await press(admin, "Compare the records")
    for address in ("9 Shore Rd", "40 Hill Ave 06902"):
        await expect(admin.locator("main")).to_contain_text(address, ignore_case=True)
    await admin.get_by_text("These records belong to different patients").click()
    await fill(admin, {"Reason for your decision": "The pharmacies were called."})
    await press(admin, "Separate records")
    await make_copy()
    await expect(admin.locator("main")).to_contain_text("patient's copy")
    await expect(admin.locator("main")).not_to_contain_text("06902")


async def test_an_administrator_approves_one_of_two_namesakes(site):
    doctor, officer, last_name = await site.person(), await site.person(OFFICER), new_last_name()
    for middle_name, zip_code, street in (("Ann", "06106", "1 Elm St"), ("Beth", "06902", "9 Shore Rd")):
        await fills(
            site, doctor, "Maria", last_name, patient={"middle_name": middle_name, "zip": zip_code, "address": street}
        )
    await site.does(ReviewCaseOpened, account_id=officer.id, case_number=last_name)
    patient = {"first_name": "Maria", "last_name": last_name, "date_of_birth": BORN_ON, "gender": "F"}
    await site.does(
        HistoryRequested, request_id=last_name, requester=officer.id, case_number=last_name, patient=patient
    )
    approver = await site.person(ADMIN)
    admin = await site.browser(approver)
    await admin.goto(f"/admin/requests/{last_name}")
    await fill(admin, {"Your decision": "Approve"})
    await press(admin, "Save decision")
    await expect(admin.get_by_role("alert")).to_contain_text("Select the patient whom you approve")
    await expect(admin.locator("main")).to_contain_text("9 SHORE RD 06902")
    await check(admin)
    await admin.get_by_label("Maria Beth").check()
    await press(admin, "Save decision")
    await admin.goto(f"/admin/requests/{last_name}")
    await expect(admin.locator("main")).to_contain_text(approver.email)

    page = await site.browser(officer)
    await page.goto(await site.link(officer.email, "history.decided"))
    await press(page, "Retrieve report")
    await expect(page.locator("main")).to_contain_text("06902")
    await expect(page.locator("main")).not_to_contain_text("06106")
