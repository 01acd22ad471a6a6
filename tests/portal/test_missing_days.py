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
