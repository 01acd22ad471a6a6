"""A pharmacy's contact sends reports, and is told in plain words what to correct."""

from datetime import timedelta

import pytest

from tests.portal.in_process import portal_in
from tests.portal.pharmacies import pharmacy, upload

CONFIRMED = {"No reportable prescriptions": True}


async def contact(portal, **given):
    """Return a pharmacy and the browser of its contact, who has an account."""
    person = await portal.person("Pharmacist")
    return await pharmacy(portal, email=person.email, **given), await portal.browser(person)


@pytest.mark.long
async def test_each_faulty_record_says_what_to_correct(portal):
    own, browser = await contact(portal)
    file = own.file("1", own.record("<b>7</b>", DSP09="none"), own.record("8", DSP05="soon"), own.record("9"))
    await upload(browser, file)
    assert browser.title == "Some records need to be corrected"
    for page in (browser.text, (await browser.open("/reports")).text):
        assert "Prescription <b>7</b>, filled" in page
        assert "quantity must be a number greater than zero" in page.lower()
        assert "Prescription 8 " in page
        assert "Prescription 9" not in page
        assert "ROBIN" not in page
    assert "2 of 3 records had errors. Records still to be corrected: 2." in browser.text
    assert "smaller file" not in browser.text


@pytest.mark.parametrize("status", ["00", "01"], ids=["new record", "revision"])
async def test_the_card_of_a_rejected_record_mentions_its_void(portal, status):
    own, browser = await contact(portal)
    if status == "01":
        await upload(browser, own.file("0", own.record("7")))
    await upload(browser, own.file("1", own.record("7", status, DSP16=""), own.record("7", "02")))
    assert "Warnings to review" not in browser.text
    assert "1 of 2 records was rejected, and a void follows it. Do not resubmit it unless" in browser.text
    for page in (browser.text, (await browser.open("/reports")).text):
        assert "If the fill was not dispensed, do not resubmit that record." in page
    await upload(browser, own.file("2", own.record("7", "02")))
    assert "Mark as not dispensed" not in (await browser.open("/reports")).text


@pytest.mark.parametrize(("voided", "advice"), [("7", "those that you have not voided."), ("9", "them.")])
async def test_the_summary_does_not_ask_for_a_rejected_record_that_was_voided(portal, voided, advice):
    own, browser = await contact(portal)
    await upload(browser, own.file("1", own.record("7", DSP16=""), own.record("8", DSP16=""), own.record(voided, "02")))
    assert f"2 of 3 records were rejected. Please correct and resubmit {advice}" in browser.text


async def test_errors_beyond_the_reports_limit_are_explained_in_general(tmp_path):
    async with portal_in(tmp_path, programme={"faults_listed_max": 1}) as portal:
        own, browser = await contact(portal)
        await upload(browser, own.file("1", own.record("7", DSP09="none"), own.record("8", DSP09="none")))
        assert "first 1 of 2 errors and warnings" in browser.text
        await browser.open("/reports")
        assert "Prescription 8" in browser.text
        assert (
            "must be a number greater than zero, such as 30 or 2.5. To see which field caused the error" in browser.text
        )


async def test_a_file_that_is_no_report_is_explained_and_stays_in_the_list(portal):
    _, browser = await contact(portal)
    await upload(browser, ("scan.pdf", b"%PDF-1.7 \xff\x00"))
    assert (browser.title, browser.errors) == ("File rejected", [])
    assert "not an ASAP file" in browser.text
    assert "scan.pdf Rejected" in (await browser.open("/reports")).text


async def test_a_report_that_waits_for_its_turn_is_called_received(portal, monkeypatch):
    own, browser = await contact(portal)
    await browser.open("/reports/new")
    publish, ask = portal.broker.publish_body, portal.broker.ask

    async def keep_files(kind, body, **properties):
        if kind != "dispensation.file_uploaded":
            await publish(kind, body, **properties)

    def wait_for_no_file(message, **given):
        return ask(message, **given | ({"timeout_seconds": 0} if message.kind == "dispensation.file_uploaded" else {}))

    monkeypatch.setattr(portal.broker, "publish_body", keep_files)
    monkeypatch.setattr(portal.broker, "ask", wait_for_no_file)
    await browser.press("Upload file", {"ASAP file": own.file("1", own.record("7"))})
    assert (browser.title, browser.errors) == ("Submission received, validation pending", [])


async def test_a_file_past_the_limit_is_not_sent(tmp_path):
    async with portal_in(tmp_path, file_bytes_max=3072) as portal:
        _, browser = await contact(portal)
        await upload(browser, ("large.dat", b"x" * 2049))
        assert "maximum size is 2 KB" in browser.error_at("ASAP file")
        assert "dispensation.file_uploaded" not in portal.broker.kinds


async def test_a_double_click_stores_one_report(portal):
    own, browser = await contact(portal)
    await browser.open("/reports/new")
    click = browser.filled("Upload file", {"ASAP file": own.file("1", own.record("7", DSP09="none"))})
    for _ in range(2):
        assert (await browser.send(click)).title == "Submission rejected"
    assert portal.counted.number("SELECT count(*) FROM submissions") == 1


@pytest.mark.long
@pytest.mark.parametrize(("last", "error"), [(1, "today or earlier"), (-3, "before the start date")])
async def test_a_wrong_last_day_is_an_error_at_its_field(portal, last, error):
    _, browser = await contact(portal)
    await browser.open("/reports/zero")
    days = {"Start date": portal.today - timedelta(days=2), "End date": portal.today + timedelta(days=last)}
    await browser.press("Submit zero report", days | CONFIRMED)
    assert error in browser.error_at("End date")
    assert browser.value("Day") == str(days["Start date"].day)


@pytest.mark.long
async def test_missing_days_are_shown_until_a_zero_report_covers_them(portal):
    person, first = await portal.person("Pharmacist"), portal.today
    own = await pharmacy(portal, email=person.email)
    portal.clock.later(days=7)
    browser = await portal.browser(person)
    assert f"{own.name} is missing data starting" in (await browser.open("/reports")).text
    await browser.follow("Submit a zero report")
    await browser.press("Submit zero report", {"Start date": first, "End date": portal.today} | CONFIRMED)
    assert "has been accepted" in browser.text
    assert "is missing data starting" not in browser.text


async def test_a_pharmacy_that_reports_through_another_sender_gets_no_form(portal):
    own, browser = await contact(portal, submitters=("switch",))
    for path in ("/reports/new", "/reports/zero"):
        assert f"{own.name} is not set up to report through this website" in (await browser.open(path)).text
        assert browser.main.all("button") == []
