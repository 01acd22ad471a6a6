"""A pharmacy sees its skipped days and failed files, and an administrator resolves them."""

import re
from calendar import THURSDAY
from datetime import timedelta

import pytest

from handlers.secrets.held_messages import HeldMessages
from messages.dispensation import DispensationFileSubmitted
from tests.helpers.databases import change, rows
from tests.portal.pharmacies import pharmacy

pytestmark = pytest.mark.long


async def submit(portal, body):
    await portal.site.publisher.ask(DispensationFileSubmitted(body=body))


async def test_an_administrator_ends_the_reminders_and_later_records_that_nothing_was_dispensed(portal):
    own = await pharmacy(portal, submitters=("test",))
    await change(portal.store, f"UPDATE dispensers SET covered_to = '{own.now.date() - timedelta(days=12)}'")
    await submit(portal, own.file("T1", own.record("7"))[1])
    browser = await portal.browser(await portal.person("Admin"))
    home = f"/admin/pharmacies/{own.dea}"

    await browser.open(f"{home}/errors")
    assert f"Missing days for {own.name}" in browser.text
    await browser.press("Dismiss errors", {"Reason": "The vendor is working on it."})
    assert "did not report for" in (await browser.open(home)).text
    assert "Open errors" not in browser.text

    await browser.open(f"{home}/nothing-dispensed")
    await browser.press(
        "Submit zero report", {"Who confirmed that nothing was dispensed?": "The owner. It was closed."}
    )
    assert "did not report for" not in browser.text
    assert "Nothing was dispensed" in browser.text


async def test_many_gaps_share_one_warning_that_folds_the_earlier_ones(portal):
    """The pharmacy has two submitters, which must not repeat its periods."""
    contact = await portal.person("Pharmacist")
    own = await pharmacy(portal, submitters=("test", "portal"), email=contact.email)
    await change(portal.store, f"UPDATE dispensers SET covered_to = '{own.now.date() - timedelta(weeks=6)}'")
    days = [f"{own.now - timedelta(weeks=weeks):%Y%m%d}" for weeks in range(6)]
    await submit(portal, own.file("T1", *(own.record(day, DSP03=day, DSP05=day) for day in days))[1])
    browser = await portal.browser(contact)
    for path in "/reports", "/reports/zero":
        await browser.open(path)
        assert browser.text.count("is missing data") == browser.text.count("Earlier periods (3)") == 1
    office = await portal.browser(await portal.person("Admin"))
    assert "Earlier periods (3)" in (await office.open(f"/admin/pharmacies/{own.dea}")).text


async def test_a_failed_file_is_listed_for_its_pharmacy_until_an_administrator_closes_it(portal):
    contact = await portal.person("Pharmacist")
    own = await pharmacy(portal, submitters=("test",), email=contact.email)
    await submit(portal, own.file("T1", own.record("7"))[1][:-40])
    page = await (await portal.browser(contact)).open("/reports")
    assert "The entire file T1 was rejected" in page.text
    assert "This file is incomplete" in page.text
    browser = await portal.browser(await portal.person("Admin"))
    assert "Entire file rejected" in (await browser.open(f"/admin/pharmacies/{own.dea}")).text
    await browser.open(f"/admin/pharmacies/{own.dea}/errors")
    await browser.press("Dismiss errors", {"Reason": "It was a copy of an accepted file."})
    assert "Up to date" in (await browser.open(f"/admin/pharmacies/{own.dea}")).text


async def test_an_administrator_records_and_removes_closed_weekdays(portal):
    own = await pharmacy(portal, submitters=("test",))
    browser = await portal.browser(await portal.person("Admin"))
    form = f"/admin/pharmacies/{own.dea}/change"
    weekdays = ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday"]
    await (await browser.open(form)).press("Save changes", {"Days closed every week": weekdays})
    assert "Leave at least one day from Monday to Friday unselected." in browser.text
    await (await browser.open(form)).press("Save changes", {"Days closed every week": ["Sunday", "Monday"]})
    await (await browser.open(form)).press("Save changes", {"Phone number": "860-555-0199"})
    assert "Closed every week Monday, Sunday" in browser.text
    await (await browser.open(form)).press("Save changes", {"Days closed every week": []})
    assert "Closed every week" not in browser.text


async def test_a_contact_confirms_a_resubmitted_file_and_dismisses_its_reversed_fill(portal):
    contact = await portal.person("Pharmacist")
    own = await pharmacy(portal, submitters=("test", "portal"), email=contact.email)
    await submit(portal, own.file("T1", own.record("7"))[1][:-40])
    browser = await portal.browser(contact)
    await (await browser.open("/reports")).press("Confirm that it was resubmitted for file T1")
    await browser.press("Confirm")
    assert "Prescription 7, filled" in browser.text
    assert "could not read" not in browser.text
    await browser.press("Mark as not dispensed for prescription 7")
    await browser.press("Dismiss error")
    assert "There are no records to correct." in browser.text


async def make_gaps(portal, **registration):
    """Return a pharmacy that had a fill one, two, three and four weeks ago, and has reported nothing else for five weeks."""
    own = await pharmacy(portal, submitters=("test", "portal"), **registration)
    await change(portal.store, f"UPDATE dispensers SET covered_to = '{own.now.date() - timedelta(weeks=5)}'")
    days = [f"{own.now - timedelta(weeks=weeks):%Y%m%d}" for weeks in range(1, 5)]
    await submit(portal, own.file("T1", *(own.record(day, DSP03=day, DSP05=day) for day in days))[1])
    return own


async def test_a_pharmacy_confirms_five_missing_periods_in_one_zero_report(portal):
    contact = await portal.person("Pharmacist")
    await make_gaps(portal, email=contact.email)
    browser = await (await portal.browser(contact)).open("/reports")
    assert "but has skipped days after" in browser.text
    await browser.open("/reports/zero")
    period = {"Start date": portal.today - timedelta(weeks=6), "End date": portal.today}
    await browser.press("Submit zero report", period | {"No reportable prescriptions were dispensed": True})
    assert "Nothing has been submitted yet" in browser.text
    assert await rows(portal.store, "SELECT no FROM zero_reports") == []
    await browser.press("Submit zero report", {"No reportable prescriptions were dispensed": True})
    assert "Your zero report has been accepted" in browser.text
    assert "is missing data" not in browser.text
    assert browser.text.count("Nothing dispensed") == 5


async def test_a_zero_report_is_shown_again_if_its_days_change_before_it_is_confirmed(portal):
    contact = await portal.person("Pharmacist")
    own = await make_gaps(portal, email=contact.email)
    browser = await (await portal.browser(contact)).open("/reports")
    await browser.follow("Review these days for one zero report")
    days = [f"{own.now - timedelta(days=days):%Y%m%d}" for days in range(8, 14)]
    rejected = [own.record(day, DSP03=day, DSP05=day, DSP09="none") for day in days]
    await submit(portal, own.file("T2", *rejected)[1])
    await browser.press("Submit zero report", {"No reportable prescriptions were dispensed": True})
    assert "The missing days have changed" in browser.text
    assert "A zero report cannot cover" in browser.text
    assert await rows(portal.store, "SELECT no FROM zero_reports") == []


@pytest.mark.parametrize("has_reported", [True, False])
async def test_an_administrator_ends_a_whole_follow_up_with_one_zero_report(portal, has_reported):
    own = await (make_gaps(portal) if has_reported else pharmacy(portal))
    portal.clock.later(days=14)
    browser = await (await portal.browser(await portal.person("Admin"))).open("/admin/today")
    assert ("Overdue submissions from low-volume dispensers (1)" in browser.text) is has_reported
    await (await browser.follow(own.name)).follow("Enter a zero report for this pharmacy")
    await browser.press("Submit zero report", {"Who confirmed that nothing was dispensed?": "The owner."})
    assert "Up to date" in browser.text
    assert "Overdue submissions" not in (await browser.open("/admin/today")).text


async def test_an_administrator_records_that_a_pharmacy_has_nothing_to_report_until_its_next_fill(portal):
    own = await pharmacy(portal, submitters=("test",))
    await change(portal.store, f"UPDATE dispensers SET covered_to = '{own.now.date() - timedelta(weeks=3)}'")
    browser = await (await portal.browser(await portal.person("Admin"))).open(f"/admin/pharmacies/{own.dea}/exempt")
    await browser.press("Save exemption", {"Reason": "Has nothing to report in this state"})
    assert ("No end date" in browser.text, "is missing" in browser.text) == (True, False)
    await submit(portal, own.file("T1", own.record("7"))[1])
    await browser.open(f"/admin/pharmacies/{own.dea}")
    assert ("No end date" in browser.text, "Up to date" in browser.text) == (False, True)
    await browser.open(f"/admin/pharmacies/{own.dea}/exempt")
    await browser.press("Save exemption", {"Reason": "Has nothing to report in this state"})
    assert "has reported fills as late as" in browser.error_at("Start date")


async def test_undoing_a_closure_brings_back_the_days_that_it_excused(portal):
    own = await pharmacy(portal)
    await change(portal.store, f"UPDATE dispensers SET closed_on = '{own.now.date()}'")
    portal.clock.later(days=14)
    browser = await (await portal.browser(await portal.person("Admin"))).open(f"/admin/pharmacies/{own.dea}")
    assert "is missing" not in browser.text
    await (await browser.follow("Undo closure")).press("Save changes")
    assert "data is missing from" in browser.text


async def test_a_pharmacy_whose_days_are_postponed_is_not_shown_as_up_to_date(portal, monkeypatch):
    own = await pharmacy(portal)
    portal.clock.later(days=6)
    monkeypatch.setattr(HeldMessages, "of_dispenser", lambda *_: [portal.clock()])
    page = await (await portal.browser(await portal.person("Admin"))).open(f"/admin/pharmacies/{own.dea}")
    assert ("Waiting for processing" in page.text, "Up to date" in page.text) == (True, False)
    assert re.search(r"Data is missing for \w+ \d+, \d{4}.*, but it may be in a submission", page.text)


async def test_a_day_that_is_not_overdue_yet_is_offered_but_not_checked(portal):
    contact = await portal.person("Pharmacist")
    own = await pharmacy(portal, submitters=("test", "portal"), email=contact.email)
    portal.clock.later(days=14 + (THURSDAY - portal.today.weekday()) % 7)
    browser = await (await portal.browser(contact)).open(f"/reports/zero/{own.dea}")
    assert "Not overdue yet" in browser.text
    await browser.press("Submit zero report", {"No reportable prescriptions were dispensed": True})
    assert "is missing data" not in browser.text
    tuesday = portal.today - timedelta(days=2)
    assert await rows(portal.store, "SELECT max(period_to) FROM zero_reports") == [(str(tuesday),)]
