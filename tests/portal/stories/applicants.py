"""A dentist registers, sends her documents, and is approved."""

import re
from datetime import date

from playwright.async_api import expect

from messages.approval import ApprovalSupervisorDecided
from tests.portal.chromium import check, fill, press
from tests.portal.people import ADMIN, DELEGATE, PASSWORD, made_up

FORM, PHOTO = ("form.pdf", b"%PDF-1.7 a signed form"), ("id.png", b"\x89PNG\r\n\x1a\n a photo")


async def sign_in(page, person):
    await fill(page, {"Email address": person.email, "Password": person.password})
    await press(page, "Sign in")


async def test_a_dentist_registers_with_a_wrong_dea_number(site):
    dana, page = made_up("Dentist"), await site.browser()
    await page.goto("/register")
    await check(page)
    await fill(page, {"Your role": "Dentist"})
    await press(page, "Continue")
    await fill(page, {
        "Email address": dana.email, "First name": "Dana", "Last name": dana.form["last_name"],
        "Date of birth": date(1980, 1, 31), "Phone number": "860-555-0100", "License number": "DEN.4711",
        "DEA number": "AB1234564", "NPI": dana.form["npi"], "State controlled": dana.form["csp_number"],
        "Employer name": "Elm Dental", "Employer address": "1 Elm Street, Hartford",
    })  # fmt: skip
    await press(page, "Continue")
    await expect(page.get_by_label("DEA number", exact=True)).to_have_accessible_description(
        re.compile("Enter a valid DEA")
    )
    await expect(page.get_by_label("Employer name")).to_have_value("Elm Dental")
    await check(page)
    await fill(page, {"DEA number": dana.form["dea_number"]})
    await press(page, "Continue")
    await check(page)
    await fill(page, {"Password": PASSWORD, "Confirm password": PASSWORD})
    await page.get_by_role("checkbox").check()
    await page.get_by_role("button", name="Submit registration").dblclick()
    await expect(page.get_by_role("heading", name="Check your email")).to_be_visible()
    await page.goto(await site.link(dana.email, "Confirm your email address"))
    await check(page)
    await press(page, "Confirm email address")
    await sign_in(page, dana)
    await expect(page.get_by_role("link", name="Upload your photo ID")).to_be_visible()
    await check(page)
    assert [mail.notice for mail in await site.mails(dana.email)].count("registration.received") == 1


async def test_an_applicant_resets_her_password_and_uploads_the_form(site):
    dana, page = await site.applicant("Dentist"), await site.browser()
    await page.goto("/forgot-password")
    await fill(page, {"Email address": dana.email})
    await page.get_by_role("main").get_by_role("button").click()
    await page.goto(await site.link(dana.email, "password_reset"))
    dana.password = "Another-Summer-7!"
    for box in await page.get_by_label(re.compile("password", re.IGNORECASE)).all():
        await box.fill(dana.password)
    await press(page, "Set password")
    await page.goto(await site.link(dana.email, "Submit your registration documents"))
    await sign_in(page, dana)
    await press(page, "Print the identity form")
    await expect(page.get_by_text("Sample.")).to_be_visible()
    await check(page)
    await page.go_back()
    await fill(page, {"File": FORM})
    await press(page, "Upload")
    await check(page)
    file = await page.get_by_role("link", name="Notarized identity form").get_attribute("href")
    assert await (await page.request.get(file)).body() == FORM[1]
    other = await site.browser(await site.applicant())
    for address in page.url, file:
        assert (await other.goto(address)).status == 403


async def test_an_administrator_asks_for_corrections_and_approves(site):
    dana = await site.applicant("Dentist")
    own, page = await site.browser(dana), await site.browser(await site.person(ADMIN))
    await own.goto(await site.link(dana.email, "Submit your registration documents"))
    await fill(own, {"File": FORM})
    await press(own, "Upload")

    await page.goto("/admin/registrations")
    await page.get_by_label("Name, email address or ID number").fill(dana.form["last_name"])
    await press(page, "Search")
    await check(page)
    await press(page, dana.name)
    await page.get_by_text("Add a document received by fax").click()
    await fill(page, {"Document type": "Photo ID", "File": PHOTO})
    await press(page, "Add document")
    await press(page, "Accept Photo ID")
    await expect(page.get_by_role("region", name="Photo ID").get_by_text("Accepted", exact=True)).to_be_in_viewport()
    card = page.get_by_role("region", name="Notarized identity form")
    await card.get_by_text("Request a replacement").click()
    await card.get_by_label("A signature or the notary’s seal is missing").check()
    await check(page)
    await press(page, "Request replacement")
    await page.get_by_text("Ask the applicant a question").click()
    await fill(page, {"Your question": "Is your employer Elm Dental?"})
    await press(page, "Send question")

    await own.goto(await site.link(dana.email, "Submit your registration documents"))
    await expect(own.get_by_text("seal is missing")).to_be_visible()
    await fill(own, {"File": ("signed.pdf", FORM[1] + b" with a seal")})
    await press(own, "Upload")
    await own.goto(await site.link(dana.email, "information_wanted"))
    await check(own)
    await fill(own, {"Your response": "Yes, since May."})
    await press(own, "Submit response")
    await press(own, "Edit your information")
    await fill(own, {"Employer name": "Elm Dental"})
    await press(own, "Save changes")

    await page.reload()
    await press(page, "Accept Notarized identity form")
    await expect(page.get_by_text("Yes, since May.")).to_be_visible()
    await page.get_by_label("I have verified").check()
    await press(page, "Approve")
    assert "Elm Dental" in (await site.mail(dana.email, "registration.approved")).text


async def test_an_assistant_names_a_supervisor_corrects_the_form_and_withdraws(site):
    doctor = await site.person()
    assistant = await site.applicant(DELEGATE, supervisor=doctor)
    await site.does(ApprovalSupervisorDecided, registration_id=assistant.id, supervisor=doctor.email, decision="refuse")
    page = await site.browser(assistant)
    await page.goto(f"/registrations/{assistant.id}")
    await check(page)
    await press(page, "Add a supervisor")
    await fill(page, {"Supervisor’s email address": (await site.person()).email})
    await press(page, "Request approval")
    await expect(page.get_by_text("Pending", exact=True)).to_be_visible()
    for step in ("supervisors", "details", "withdraw"):
        await page.goto(f"/registrations/{assistant.id}/{step}")
        assert page.url.endswith(step)
        await check(page)
    await press(page, "Withdraw my registration")
    await expect(page.get_by_text("has been withdrawn").first).to_be_visible()


async def test_a_rejected_applicant_learns_why_she_cannot_sign_in_and_registers_again(site):
    dana, admin = await site.applicant("Dentist"), await site.browser(await site.person(ADMIN))
    await admin.goto(f"/admin/registrations/{dana.id}")
    await admin.locator("summary", has_text="Reject").click()
    await fill(admin, {"Reason": "The license number is not yours."})
    await press(admin, "Reject registration")
    assert "The license number is not yours." in (await site.mail(dana.email, "registration.rejected")).text

    page = await site.browser()
    await page.goto("/sign-in")
    for _ in range(5):
        await sign_in(page, dana)
        await expect(page.get_by_role("alert")).to_contain_text(re.compile("registration is closed.*see the email"))
    await check(page)
    await fill(page, {"Password": "Not-her-password-1"})
    await press(page, "Sign in")
    await expect(page.get_by_role("alert")).to_contain_text("The email address or password is incorrect.")

    await sign_in(page, await site.applicant("Dentist", email=dana.email))
    await expect(page.get_by_role("heading", name="My registration")).to_be_visible()
