"""Every way to leave a form. Its text stays until it succeeds, and no longer."""

import pytest
from playwright.async_api import expect

from messages.ticket import TicketClosed, TicketOpened, TicketResolved
from tests.portal.chromium import check, draft, fill, press, take_step
from tests.portal.people import ADMIN, ADMINISTRATOR

TEXTS = {"Your response": "Which printer?", "Resolution": "A new driver."}
COMPLAINT = {"What happened?": "He read my quillfeather file.", "Your name": "Dora Quillfeather"}
_READ_PAGE = """() => [
    document.body.innerHTML, ...[...document.querySelectorAll("input, textarea")].map(field => field.value),
    JSON.stringify([sessionStorage, localStorage, history.state]),
].join()"""


async def write_on_ticket(site):
    """Return an administrator, and her page with text in two forms of a new ticket."""
    admin = await site.person(ADMIN)
    opened = await site.does(
        TicketOpened, ticket_id=admin.id, requester_name="Bo", requester_email="bo@example.org", category="medium",
        subject="Printing", description="It does not print.",
    )  # fmt: skip
    page = await site.browser(admin)
    await page.goto(f"/admin/tickets/{opened.result['number']}")
    await page.locator("summary", has_text="Resolve").press("Enter")
    await draft(page, TEXTS)
    return admin, page


async def expect_texts(page, texts):
    await page.wait_for_load_state("networkidle")  # An empty field must stay so after the script has run.
    for label, text in texts.items():
        await expect(page.get_by_label(label)).to_have_value(text)
    await expect(page.get_by_label("Your entry")).to_have_count(0)


async def expect_history_without(page, word):
    """Go back to the tab's first page."""
    while page.url != "about:blank":
        await page.wait_for_load_state("networkidle")
        assert word not in (await page.evaluate(_READ_PAGE)).lower(), page.url
        await page.go_back()


async def sign_in(page, person):
    await fill(page, {"Email address": person.email, "Password": person.password})
    await press(page, "Sign in")


async def time_out(site, page, minutes=16):
    await page.clock.install()
    await page.reload()
    site.clock.later(minutes=minutes)
    async with page.expect_navigation():
        await page.clock.fast_forward(minutes * 60_000)


async def test_text_outlasts_other_forms_back_forward_a_reload_a_link_and_a_second_tab(own_site):
    _, page = await write_on_ticket(own_site)
    address = page.url
    await take_step(page, "Assign", {"Assignee": "nobody"}, "Assign ticket")
    await expect_texts(page, TEXTS | {"Assignee": "nobody"})
    await fill(page, {"Assignee": ADMINISTRATOR})
    await press(page, "Assign ticket")
    tab = await page.context.new_page()
    await tab.goto(address)
    await draft(tab, {"Your response": "Another thought."})
    for leave in (page.reload, page.go_back, page.go_forward, tab.reload):
        await leave()
        await expect_texts(page, TEXTS | {"Assignee": ""})
    await expect_texts(tab, {"Your response": "Another thought."})
    await press(page, "Help desk")
    await page.goto(address)
    await expect_texts(page, TEXTS)
    await check(page)
    await press(page, "Discard")
    await expect_texts(page, dict.fromkeys(TEXTS, ""))


async def test_a_refused_response_outlasts_the_reopening_of_its_ticket(own_site):
    admin, page = await write_on_ticket(own_site)
    await own_site.does(TicketResolved, ticket_id=admin.id, actor=ADMINISTRATOR, resolution="Fixed.")
    await own_site.does(TicketClosed, ticket_id=admin.id, actor=ADMINISTRATOR)
    await press(page, "Send response")
    await expect(page.get_by_role("alert")).to_contain_text("not submitted")
    await fill(page, {"Reason for reopening": "Closed too early."})
    await press(page, "Reopen ticket")
    await expect_texts(page, TEXTS)
    await press(page, "Send response")
    await expect(page.get_by_role("status")).to_contain_text("Your response has been saved.")


async def test_back_shows_nothing_of_two_saved_forms(own_site):
    _, page = await write_on_ticket(own_site)
    await press(page, "Send response")
    await expect_texts(page, TEXTS | {"Your response": ""})
    await press(page, "Resolve ticket")
    for _ in range(2):
        await page.go_back()
        await expect_texts(page, {"Your response": ""})


async def test_a_complaint_that_was_refused_and_then_saved_leaves_no_text(own_site):
    page = await own_site.browser()
    await page.goto("/misuse")
    await draft(page, COMPLAINT)
    await press(page, "Submit complaint")
    for leave in (page.go_back, page.go_forward, page.reload):
        await leave()
        await expect_texts(page, COMPLAINT)
    await fill(page, {"What do you want to report?": "Suspected"})
    await press(page, "Submit complaint")
    await expect(page.get_by_role("heading", level=1)).to_have_text("Complaint received")
    await expect_history_without(page, "quillfeather")


async def test_a_form_without_a_subject_starts_empty_at_a_new_visit(own_site):
    page = await own_site.browser()
    await page.goto("/misuse")
    await draft(page, COMPLAINT)
    await press(page, "Privacy")
    await press(page, "File a complaint")
    await expect_texts(page, dict.fromkeys(COMPLAINT, ""))
    await draft(page, {"Your name": "Lee"})
    await press(page, "File a complaint")  # A link to the same address replaces the history's entry.
    await expect_texts(page, {"Your name": ""})
    await page.go_back()
    await page.go_back()
    await expect_texts(page, COMPLAINT)


async def test_after_a_timeout_both_forms_wait_for_their_author_alone(own_site):
    admin, page = await write_on_ticket(own_site)
    address = page.url
    await time_out(own_site, page)
    await sign_in(page, await own_site.person(ADMIN))
    await expect_texts(page, dict.fromkeys(TEXTS, ""))
    await press(page, "Sign out")
    await page.goto(address)
    await sign_in(page, admin)
    await expect_texts(page, TEXTS)


@pytest.mark.parametrize(("minutes", "text"), [(16, "Quillfeather"), (61, "")])
@pytest.mark.parametrize(("path", "label"), [("/search", "Last name"), ("/help", "Subject")])
async def test_a_form_without_a_subject_outlasts_a_timeout_for_an_hour(own_site, path, label, minutes, text):
    doctor = await own_site.person()
    page = await own_site.browser(doctor)
    await page.goto(path)
    await draft(page, {label: "Quillfeather"})
    await time_out(own_site, page, minutes)
    assert "Quillfeather" not in await page.evaluate(_READ_PAGE)
    await page.goto(f"/sign-in?next={path}")
    await sign_in(page, doctor)
    await expect_texts(page, {label: text})


async def test_signing_out_ends_the_text_of_every_tab(own_site):
    admin, page = await write_on_ticket(own_site)
    tab = await page.context.new_page()
    await tab.goto("/help")
    await draft(tab, {"Subject": "Another printer"})
    await press(tab, "Sign out")
    await expect(page.get_by_role("heading", level=1)).to_have_text("Sign in")
    await expect_history_without(tab, "printer")
    await sign_in(page, admin)
    await expect_texts(page, dict.fromkeys(TEXTS, ""))
