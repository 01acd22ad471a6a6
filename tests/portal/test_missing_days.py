"""A pharmacy sees its skipped days and failed files, and an administrator resolves them."""

from __future__ import annotations

from datetime import timedelta

from messages.dispensation import DispensationFileSubmitted
from tests.helpers.databases import change
from tests.portal.pharmacies import pharmacy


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
