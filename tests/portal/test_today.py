"""Every task on the page Today can be ended in the browser."""

import re
from datetime import date, timedelta

import pytest

from frontends.portal.routing import all_pages
from frontends.portal.sending import Refused
from handlers.digest import sections
from handlers.sweeps import sweeps
from messages.approval import ApprovalFollowedUp
from messages.conduct import ConductOutcomeRecorded, ConductReported
from messages.credential import CredentialChanged
from messages.history import HistoryRequested
from messages.list import ListRequested
from messages.mail import MailBounced
from messages.values.date_display import format_date
from notifier.pages import PAGES
from store.operations import failures
from store.reviews import reviews
from tests.portal.patients import BORN_ON
from tests.portal.people import ADMIN, ADMINISTRATOR
from workers.scheduler.scheduler import Scheduler

pytestmark = pytest.mark.long


@pytest.mark.parametrize("section", [one for one in sections() if one.needs_you], ids=lambda one: one.title)
def test_a_section_that_needs_you_has_a_page_for_administrators(section):
    def shape(path):
        return re.sub(r"\{[\w:]+\}", "{}", path.partition("?")[0])

    path = "/admin/today/{section}" if section.follow_up else PAGES.get(section.page)
    assert path, "give it a page that can end its rows, or make it a follow_up_section"
    assert shape(path) in {shape(page.path) for page in all_pages() if {"administer", "support"} & set(page.audience)}


async def refuse(portal, person):
    await portal.store.write(
        lambda tx: reviews.log_refusal(
            tx, requester_id=person.id, on_behalf_of=None, code="no_active_case", now=portal.clock(), seq=1
        )
    )


async def needs_you(browser):
    return (await browser.open("/admin/today")).text.partition("Tasks")[2].partition("Email notifications")[0]


async def test_a_task_that_is_done_stays_away_until_something_new_happens(portal):
    doctor, admin = await portal.person(), await portal.browser(await portal.person(ADMIN))
    await refuse(portal, doctor)
    assert f"{doctor.name}: searched without an open case (1 attempt)" in await needs_you(admin)
    assert f"/admin/searches/by/{doctor.id}" in admin.response.text
    await admin.follow("Mark as done")
    assert (await admin.press("Mark as done")).error_at("Select the items you have followed up on")
    await admin.press("Mark as done", {"Select the items you have followed up on": doctor.name})
    assert "You have no tasks" in await needs_you(admin)

    portal.clock.later(minutes=1)
    await refuse(portal, doctor)
    assert "searched without an open case (2 attempts)" in await needs_you(admin)


async def test_unusual_use_is_said_in_plain_words(portal):
    doctor, admin = await portal.person(), await portal.browser(await portal.person(ADMIN))
    patient = {"first_name": "Kim", "last_name": doctor.form["last_name"], "date_of_birth": BORN_ON}
    await portal.does(HistoryRequested, request_id="R-1", requester=doctor.id, is_current_patient=True, patient=patient)
    assert f"{doctor.name}: searched for someone who shares their last name (1 search)" in await needs_you(admin)


async def test_what_happens_while_the_page_is_open_is_not_marked(portal):
    doctor, admin = await portal.person(), await portal.browser(await portal.person(ADMIN))
    await refuse(portal, doctor)
    await admin.open("/admin/today/queries-refused")
    portal.clock.later(minutes=1)
    await refuse(portal, doctor)
    await admin.press("Mark as done", {"Select the items you have followed up on": doctor.name})
    assert "the list has changed" in admin.error_at("Select the items you have followed up on")


@pytest.mark.core
async def test_nobody_ends_a_task_about_themselves(portal):
    person = await portal.person(ADMIN)
    await refuse(portal, person)
    admin = await (await portal.browser(person)).open("/admin/today/queries-refused")
    await admin.press("Mark as done", {"Select the items you have followed up on": person.name})
    assert "Another administrator" in admin.errors[0]
    assert person.name in await needs_you(admin)


async def test_an_accused_administrator_sees_no_row_of_their_case(portal):
    person = await portal.person(ADMIN)
    accused, colleague = await portal.browser(person), await portal.browser(await portal.person(ADMIN))
    for case_id, about in (("1", {"account_id": person.id}), ("2", {"account_email": person.email}), ("3", {})):
        await portal.does(ConductReported, case_id=case_id, what="suspected_misuse", text="Snoops.", **about)
    assert "Open complaints (1)" in await needs_you(accused)
    assert "Open complaints (3)" in await needs_you(colleague)
    await portal.does(ConductOutcomeRecorded, case_id="1", actor=ADMINISTRATOR, outcome="unfounded")
    assert ["Closed complaints" in await needs_you(browser) for browser in (accused, colleague)] == [False, True]


async def test_a_section_is_read_alone(portal):
    await refuse(portal, await portal.person())
    await portal.does(ConductReported, case_id="1", what="suspected_misuse", text="Snoops.")
    found = await portal.does(ListRequested, list="today", only="queries-refused", administrator=ADMINISTRATOR)
    assert [section["follow_up"] for section in found.result["items"]] == ["queries-refused"]
    admin = await portal.browser(await portal.person(ADMIN))
    for name in ("failing", "unknown", "é" * 300):
        assert (await admin.open(f"/admin/today/{name}")).path == "/admin/today"


async def test_a_cause_that_lasts_is_back_after_30_days(portal):
    person = await portal.person(ADMIN)
    for days in (0, 29, 31):
        at = portal.clock() + timedelta(days=days)
        await portal.store.write(lambda tx, at=at: failures.record(tx, "sweep retention", "OSError", at))
    admin = await (await portal.browser(person)).open("/admin/today")
    assert "Some background processes are failing" in admin.text
    await (await admin.follow("Mark as done")).press(
        "Mark as done", {"Select the issues you have reported": "The scheduled job “retention”"}
    )
    portal.clock.later(days=29)
    assert "retention" not in await needs_you(await portal.browser(person))
    portal.clock.later(days=2)
    assert "retention" in await needs_you(await portal.browser(person))


async def test_a_stopped_address_leads_to_its_account(portal):
    doctor, admin = await portal.person(), await portal.browser(await portal.person(ADMIN))
    for address in (doctor.email, "pharmacy@example.org"):
        await portal.does(MailBounced, address=address, permanence="permanent", status="5.1.1")
    assert "1 address belonging to a pharmacy, applicant, or other contact" in await needs_you(admin)
    assert (await admin.follow(doctor.name)).path == f"/admin/accounts/{doctor.id}"


async def test_an_unknown_section_is_refused(portal):
    task = {"key": "x", "newest": ""}
    with pytest.raises(Refused, match="section_unknown"):
        await portal.does(ApprovalFollowedUp, section="none", tasks=[task], administrator=ADMINISTRATOR)


async def test_a_barred_pharmacist_leads_the_dashboard_and_her_page_says_why(portal):
    first = await portal.person("Pharmacist", license_number="PCT.0012345")
    same_name = {"last_name": first.form["last_name"], "phone": "203-555-0111"}
    second = await portal.person("Pharmacist", license_number="12345", date_of_birth=date(1980, 3, 1), **same_name)
    await refuse(portal, await portal.person())
    await portal.does(CredentialChanged, credential="license", status="revoked", account_id=first.id)
    admin = await (await portal.browser(await portal.person(ADMIN))).open("/admin/today")
    assert re.search(r"1 Urgent .* 0 Late .* 1 New .* 0 Other", admin.text)
    assert admin.main.all("section")[0].text == (
        f"Access to verify (1) {second.name}: Pharmacist account is still active, although the same person’s "
        "state license PCT0012345 was revoked Urgent Waiting: Today"
    )
    await admin.open(f"/admin/accounts/{second.id}")
    assert f"It has the same name and license number as the suspended account of {first.name}" in admin.text
    assert "Date of birth March 1, 1980" in admin.text
    assert "State license 12345 Revoked" in admin.text and "Unknown" not in admin.text


async def test_a_large_sites_dashboard_dates_its_check_for_bans_and_offers_another(portal, monkeypatch):
    first = await portal.person("Pharmacist", license_number="PCT.0012345")
    second = await portal.person("Pharmacist", license_number="12345", last_name=first.form["last_name"])
    scheduler = Scheduler(portal.store, portal.processor.programme, portal.clock, "test")
    await scheduler.run_sweep(sweeps()["administrators_digest"], portal.today)
    admin = await (await portal.browser(await portal.person(ADMIN))).open("/admin/today")
    assert "Nothing is urgent" in admin.text and "Check now" not in admin.text

    monkeypatch.setattr("handlers.lists.today._QUICK_ACCOUNTS_MAX", 0)
    await admin.open("/admin/today")
    assert "Nothing is urgent" not in admin.text and "Access to verify" not in admin.text
    assert f"after each new ban, most recently on {format_date(portal.today)}" in admin.text
    assert "All accounts were just checked" in (await admin.follow("Check now")).text
    await portal.does(CredentialChanged, credential="license", status="revoked", account_id=first.id)
    row = f"{second.name}: Pharmacist account is still active"
    assert row in (await admin.open("/admin/today")).text
    assert (
        "Urgent. This person appears to have another account" in (await admin.open(f"/admin/accounts/{first.id}")).text
    )
    assert "This person appears" not in (await admin.follow(f"{second.name} (Pharmacist)")).text

    monkeypatch.setattr("handlers.registration._access_checks._EXAMINED_BANS_MAX", 0)
    await admin.open("/admin/today")
    assert "urgent tasks may be missing" in admin.text and "You have no tasks" not in admin.text
    assert row in (await admin.follow("Check now")).text
