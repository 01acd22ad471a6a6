"""Two namesakes in one ZIP code each get their own records, in Chromium, with PostgreSQL, real SMTP and MFA."""

import pytest
from playwright.async_api import expect

from messages.history import HistoryRequested
from messages.review import ReviewCaseOpened
from notifier.smtp import SmtpSettings, SmtpTransport
from tests.helpers.authenticator import generate_code
from tests.helpers.console import browser, check_scripts
from tests.helpers.mail_sink import MailSink
from tests.portal.chromium import check, fill, press
from tests.portal.patients import BORN_ON, fills
from tests.portal.people import ADMIN, OFFICER
from tests.portal.served import served_site

pytestmark = [pytest.mark.tool, pytest.mark.concurrent]

DORA = {"First name": "Dora", "Last name": "Quillfeather", "Date of birth": BORN_ON}
HOMES = {"12 ELM ST": "860-555-0142", "30 PINE RD": "860-555-0177"}


class Mailbox(MailSink):
    """Keeps each email where ``People`` looks for it."""

    def keep(self, envelope):
        super().keep(envelope)
        (self.folder / f"{len(self.mails)}.eml").write_bytes(self.mails[-1].content)


@pytest.fixture
async def site(tmp_path, fresh_postgres_url):
    options = {"store_url": fresh_postgres_url, "programme": {"second_factor_required": True}}
    async with (
        Mailbox() as mailbox,
        SmtpTransport(SmtpSettings(mailbox.host, mailbox.port)) as smtp,
        browser() as chromium,
        served_site(tmp_path, chromium, is_in_process=True, **options) as site,
    ):
        site.mail_folder.mkdir(exist_ok=True)
        mailbox.folder, site.mail_sender.transport = site.mail_folder, smtp
        yield site
    check_scripts()


async def sign_in(site, person):
    page = await site.browser()
    await page.goto("/sign-in")
    await fill(page, {"Email address": person.email, "Password": person.password})
    await press(page, "Sign in")
    seed = (await page.inner_text("#key")).replace(" ", "")
    await fill(page, {"Verification code": generate_code(seed, site.site.clock())})
    await press(page, "Verify and finish")
    await press(page, "I have saved my codes")
    return page


async def request_copy(admin):
    await admin.goto("/admin/copy")
    await fill(admin, DORA | {"Type of ID verified": "Passport", "Scan or photo": ("id.png", b"a picture")})
    await press(admin, "Create report")


async def test_two_namesakes_in_one_zip_code_each_get_their_own_records(site):
    doctor, officer = await site.person(), await site.person(OFFICER)
    numbers = {}
    for street, phone in HOMES.items():
        home = {"address": street, "zip": "06103", "phone": phone.replace("-", "")}
        (record,) = await fills(site, doctor, "Dora", "Quillfeather", patient=home)
        numbers[street] = record["prescription_number"]
    await site.catch_up()
    admin = await sign_in(site, await site.person(ADMIN))
    main = admin.locator("main")

    await request_copy(admin)
    await expect(main).to_contain_text("may be two people's")
    await expect(main.get_by_role("listitem")).to_have_count(2)
    await check(admin)
    await press(admin, "Compare the records")
    await expect(main).not_to_contain_text("Close as corrected")
    await admin.get_by_text("These records belong to different patients").click()
    await fill(admin, {"Reason for your decision": "The pharmacies were called."})
    await press(admin, "Separate records")

    for street, other_street in zip(HOMES, reversed(HOMES), strict=True):
        await request_copy(admin)
        await main.locator(".option", has_text=street).get_by_role("checkbox").check()
        await press(admin, "View report")
        home = main.get_by_text(f"{street} 06103, {HOMES[street]}")
        await expect(home).to_be_visible()
        await expect(main).to_contain_text(numbers[street])
        await expect(main).not_to_contain_text(numbers[other_street])
        await check(admin)
        await admin.emulate_media(media="print")
        await expect(home).to_be_hidden()
        await admin.emulate_media(media="screen")

    await admin.goto("/admin/searches/patient")
    await fill(admin, DORA | {"Reason for audit": "The patient asked."})
    await press(admin, "Run audit")
    for street in HOMES:
        await expect(main.get_by_role("row").filter(has_text=street)).to_have_count(1)

    await site.does(ReviewCaseOpened, account_id=officer.id, case_number="26-1")
    patient = {"first_name": "Dora", "last_name": "Quillfeather", "date_of_birth": BORN_ON}
    await site.does(HistoryRequested, request_id="R-1", requester=officer.id, case_number="26-1", patient=patient)
    await admin.goto("/admin/requests/R-1")
    await expect(main.get_by_role("link", name="Report a patient mix-up")).to_be_visible()
    await main.locator(".option", has_text=HOMES["30 PINE RD"]).get_by_role("radio").check()
    await fill(admin, {"Your decision": "Approve"})
    await press(admin, "Save decision")
    page = await sign_in(site, officer)
    await page.goto(await site.link(officer.email, "history.decided"))
    await press(page, "Retrieve report")
    await expect(page.locator("main")).to_contain_text(numbers["30 PINE RD"])
    for hidden in (numbers["12 ELM ST"], "Addresses and phone numbers"):
        await expect(page.locator("main")).not_to_contain_text(hidden)
