"""Somebody without pharmacy software enters, corrects and withdraws one fill."""

import re
from contextlib import contextmanager
from dataclasses import replace
from datetime import timedelta

import pytest

from frontends.portal.wording import format_date
from messages.account import AccountTermsPublished
from messages.dispensation import DispensationZeroReported
from messages.dispenser import DispenserRegistered
from store.dispensing import drugs
from tests.helpers.drug_table import put_drugs
from tests.portal.patients import BORN_ON, asking
from tests.portal.people import ADMIN, ADMINISTRATOR
from tests.portal.pharmacies import dogs_tramadol, pharmacy, reported

pytestmark = pytest.mark.long

ENTER, CORRECT, WITHDRAW = "Submit prescription", "Submit correction", "Void record"
STORED, CORRECTED, WITHDRAWN = "Prescription accepted", "Record corrected", "Record voided"


class Practice:
    """A veterinarian who dispenses, at her browser."""

    def __init__(self, portal, vet, browser):
        self.portal, self.vet, self.browser = portal, vet, browser
        self.answers = dogs_tramadol(vet, portal.today)

    async def register(self, name="Elm Animal Clinic", **numbers):
        await self.portal.does(
            DispenserRegistered, **numbers or {"dea": self.vet.form["dea_number"]}, name=name,
            dispenser_kind="veterinarian", contact_email=self.vet.email, submitters=["portal", "test"],
        )  # fmt: skip

    async def enter(self, changed=None):
        await self.browser.open("/reports/fill")
        return await self.browser.press(ENTER, self.answers | (changed or {}))

    async def correct(self, changed):
        await self.browser.open("/reports/fill?state=correct")
        return await self.browser.press(CORRECT, reported(self.answers) | changed)

    async def withdraw(self, changed=None):
        await self.browser.open("/reports/fill?state=withdraw")
        return await self.browser.press(WITHDRAW, reported(self.answers) | (changed or {}))

    def stored(self, columns="quantity, days_supply"):
        return [
            tuple(row)
            for row in self.portal.counted.rows(f"SELECT {columns} FROM dispensations WHERE state = 'active'")
        ]


async def unregistered(portal):
    vet = await portal.person("Veterinarian")
    return Practice(portal, vet, await portal.browser(vet))


@pytest.fixture
async def practice(portal):
    made = await unregistered(portal)
    await made.register()
    return made


async def history(portal, person, answers):
    await portal.catch_up()
    browser = await portal.browser(person)
    await browser.open("/search")
    return (await browser.press("Search", answers)).text


async def test_a_dogs_fill_is_in_its_history_and_not_in_the_owners(portal, practice):
    name = "Ré*x ~ \\^*^"
    assert (await practice.enter({"Animal's name": name, "Street address": "1 Elm^~ St~"})).title == STORED
    assert practice.stored("product_id, species") == [("00093005801", "02")]
    owner = asking("Jo", "Larch")
    of_dog = {f"Owner's {label.lower()}" if "current" not in label else label: text for label, text in owner.items()}
    dogs = await history(portal, practice.vet, of_dog)
    assert name.casefold() in dogs.casefold()
    assert "Elm Animal Clinic" in dogs
    assert "Elm Animal Clinic" not in await history(portal, await portal.person(), owner)


async def test_a_persons_name_arrives_whole_and_the_next_fill_keeps_only_the_prescriber(practice):
    person = {"Patient type": "Human", "Animal's name": ""}
    person |= {"Owner's first name": "Zoë^", "Owner's last name": "A*B~C\\D\nÑ"}  # Only a script changes the labels.
    page = await practice.enter(person)
    assert practice.stored("patient_first_name, patient_last_name, species") == [("Zoë^", "A*B~C\\D Ñ", "01")]
    await page.press("Enter another")
    assert page.value("DEA number") == practice.vet.form["dea_number"]
    assert (page.value("Owner's last name"), page.value("Prescription number"), page.errors) == ("", "", [])


async def test_a_fill_that_could_not_be_sent_comes_back_with_its_answers(portal, practice):
    browser = await practice.browser.open("/reports/fill")
    await portal.does(
        AccountTermsPublished, version="2", effective_on=portal.today, administrator=ADMINISTRATOR, text="New."
    )
    assert "not submitted" in (await browser.press(ENTER, practice.answers)).text
    await browser.press("Accept", {"I have read": True})
    assert (browser.value("Owner's last name"), practice.stored()) == ("Larch", [])
    assert (await browser.press(ENTER)).title == STORED


async def test_each_form_of_an_ndc_is_read_and_none_is_guessed(practice):
    forms = ("0093-0058-01", "00093-058-01", "00093-0058-1", "00093005801", "NDC 0093\u20130058 01")
    for number, ndc in enumerate(forms):
        page = await practice.enter({"NDC": ndc, "Prescription number": str(number)})
        assert (page.title, "Warnings" in page.text) == (STORED, False)
    assert "including hyphens" in (await practice.enter({"NDC": "0093005801"})).error_at("NDC")
    assert practice.stored("product_id") == [("00093005801",)] * len(forms)


async def test_each_fault_is_at_its_field_and_leaves_nothing_behind(portal, practice):
    wrong = {
        "Owner's date of birth": portal.today + timedelta(days=1),
        "Quantity": "thirty",
        "Days' supply": "0",
        "Refills authorized": "x",
        "DEA number": "AB1234567",
    }
    page = await practice.enter(wrong)
    assert all(page.error_at(label) for label in wrong)
    assert len(page.errors) == len(wrong)
    assert not any(word in error for error in page.errors for word in ("software", "file"))
    assert page.value("Quantity") == "thirty"
    assert "animal's name" in (await practice.enter({"Patient type": "Human"})).error_at("Patient type")
    assert (await practice.enter({"Animal's name": ""})).error_at("Animal's name")
    assert (await practice.enter({"Owner's first name": "Zero", "Owner's last name": "Report"})).errors
    for table in ("dispensations", "open_errors", "submissions"):
        assert portal.counted.number(f"SELECT count(*) FROM {table}") == 0
    assert not [mail for mail in await portal.mails(practice.vet.email) if mail.notice.startswith("submission")]


async def test_changes_take_effect_in_the_order_of_sending_whenever_their_forms_were_opened(portal, practice):
    await practice.browser.open("/reports/fill?state=withdraw")
    withdrawal = practice.browser.filled(WITHDRAW, reported(practice.answers | {"Quantity": "20"}))
    portal.clock.later(minutes=3)
    page = await practice.enter()
    await page.press("Correct this record")
    assert (await page.press(CORRECT, {"Days' supply": "5", "Quantity": "30.0"})).title == CORRECTED
    assert practice.stored("quantity, days_supply, revision") == [("30", 5, 2)]
    assert (await practice.correct({"Quantity": "20"})).title == CORRECTED
    assert practice.stored() == [("20", 5)]
    assert (await page.send(withdrawal)).title == WITHDRAWN
    assert practice.stored() == []
    assert (await practice.enter({"Quantity": "20"})).title == STORED
    assert practice.stored() == [("20", 10)]


async def test_a_correction_starts_empty_and_needs_a_change(practice):
    page = await practice.enter({"Refills authorized": "2"})
    await page.press("Correct this record")
    labels = ("Last name", "Refills authorized", "Quantity", "DEA number", "Reported quantity")
    assert [page.value(label) for label in labels] == ["", "", "", "", "30"]
    assert (await page.press(CORRECT)).errors == ["Enter the information that you want to correct."]


async def test_a_correction_asks_before_it_moves_a_fill_to_another_patient(portal, practice):
    await practice.enter()
    page = await practice.correct({"Last name": "Birch"})
    assert ("does not match" in page.error_at("Reason for the change"), "Larch" in page.response.text) == (True, False)
    assert portal.counted.number("SELECT count(*) FROM audit WHERE outcome = 'refused other_patient'") == 1
    assert not [mail for mail in await portal.mails(practice.vet.email) if "was rejected" in mail.text]
    await page.press(CORRECT, {"Reason for the change": "Different patient"})
    assert (bool(page.error_at("Street address")), practice.stored("patient_last_name")) == (True, [("Larch",)])
    assert (await page.press(CORRECT, {"Reason for the change": "Same patient"})).title == CORRECTED
    assert practice.stored("patient_first_name, patient_last_name, species") == [("Jo", "Birch", "02")]


async def test_a_change_that_cannot_be_made_whole_changes_nothing(practice):
    await practice.enter()
    await practice.enter({"Prescription number": "other"})
    for changed, label in (
        ({"Quantity": "20", "Days' supply": "0"}, "Days' supply"),
        ({"Quantity": "20", "Reported quantity": "many"}, "Reported quantity"),
        ({"Prescription number": "other"}, "Prescription number"),
    ):
        page = await practice.correct(changed)
        assert (len(page.errors), bool(page.error_at(label))) == (1, True), changed
        assert practice.stored() == [("30", 10)] * 2
    for change, quantity in ((practice.correct, "31"), (practice.correct, "20"), (practice.withdraw, "31")):
        page = await change(
            {"Reported quantity": quantity} | ({"Quantity": "20"} if change == practice.correct else {})
        )
        assert [error[:19] for error in page.errors] == ["No record was found"]
        assert (page.error_at("Reported prescription number"), "Use this entry" in page.text) == ("", False)
        assert (await page.follow("your previous submissions")).path == "/reports"
    assert practice.stored() == [("30", 10)] * 2
    assert practice.portal.counted.number("SELECT count(*) FROM submissions") == 2


async def test_a_double_click_stores_one_fill_and_a_second_entry_is_offered_as_a_correction(portal, practice):
    page = await practice.browser.open("/reports/fill")
    click = page.filled(ENTER, practice.answers)
    for _ in range(2):
        assert (await page.send(click)).title == STORED
        portal.clock.later(minutes=2)
    assert portal.counted.number("SELECT count(*) FROM submissions") == 1
    assert "already on file" in (await practice.enter({"Days' supply": "5"})).error_at("Prescription number")
    assert practice.stored() == [("30", 10)]
    await page.press("Use this entry as a correction")
    assert (await page.press(CORRECT)).title == CORRECTED
    assert practice.stored() == [("30", 5)]


async def test_a_veterinarian_finds_the_form_and_reports_for_each_of_her_practices(portal):
    practice = await unregistered(portal)
    await practice.browser.open("/")
    assert "Register to report" in (await practice.browser.follow("Report a dispensation")).text
    numbers = {"npi": "1234567893", "ncpdp": "1234563", "dea": practice.vet.form["dea_number"]}
    for kind, number in numbers.items():
        await practice.register(f"Clinic {kind}", **{kind: number})
    portal.clock.later(days=9)
    practice = Practice(portal, practice.vet, await portal.browser(practice.vet))
    assert (await practice.enter()).error_at("Pharmacy or practice")
    for kind in numbers:
        assert f"Clinic {kind} is missing data starting" in (await practice.browser.open("/reports")).text
        assert (await practice.enter({"Pharmacy or practice": f"Clinic {kind}"})).title == STORED
    assert "is missing data starting" not in (await practice.browser.open("/reports")).text
    assert sorted(practice.stored("dispenser")) == sorted((number,) for number in numbers.values())


async def test_an_open_error_fills_in_the_form_that_ends_it(portal):
    practice = await unregistered(portal)
    own, page = await pharmacy(portal, email=practice.vet.email), practice.browser
    await page.open("/reports/new")
    file = own.file("1", own.record("7001", DSP10="0"), own.record("7002", DSP10="0"))
    await page.press("Upload file", {"ASAP file": file})
    await page.open("/reports")
    await page.press("Re-enter this prescription for prescription 7001")
    assert (page.value("Prescription number"), page.value("Owner's last name")) == ("7001", "")
    assert not re.search(r"\b7001\b", str(page.response.url))  # A random ID may contain these digits.
    rest = {
        label: text for label, text in practice.answers.items() if label not in ("Prescription number", "Date filled")
    }
    await page.press(ENTER, rest)  # The rejected record names a person, and these answers an animal.
    assert page.error_at("Reason for the change").startswith("The patient that you entered does not match")
    assert (await page.press(ENTER, {"Reason for the change": "Different patient"})).title == STORED
    await page.open("/reports")
    await page.press("Mark as not dispensed for prescription 7002")
    await page.press("Dismiss error")
    assert ("There are no records to correct" in page.text, page.errors) == (True, [])


@contextmanager
def holding_files(portal, monkeypatch):
    """Keep uploaded files from the workers, and yield the list that collects them."""
    process, ask, queue = type(portal.processor).process, portal.broker.ask, []

    async def keep_files(processor, attempt):
        if portal.broker.kinds[-1] != "dispensation.file_uploaded":
            return await process(processor, attempt)
        return queue.append(attempt)

    def wait_for_no_file(message, **given):
        return ask(message, **given | ({"timeout_seconds": 0} if message.kind == "dispensation.file_uploaded" else {}))

    with monkeypatch.context() as slow:
        slow.setattr(type(portal.processor), "process", keep_files)
        slow.setattr(portal.broker, "ask", wait_for_no_file)
        yield queue


async def test_a_slow_workers_question_about_the_patient_comes_by_email(portal, practice, monkeypatch):
    await practice.enter()
    with holding_files(portal, monkeypatch) as queue:
        await practice.correct({"Last name": "Birch"})
    portal.clock.later(minutes=2)
    await portal.processor.process(*queue)
    text = (await portal.mail(practice.vet.email, "was rejected")).text
    assert [word for word in ("V-17", "does not match", "Birch", "Larch") if word in text] == ["V-17", "does not match"]


@pytest.mark.parametrize(("days", "words"), [("10", "The record for prescription V-17 was accepted"), ("0", "supply")])
async def test_a_slow_workers_result_comes_by_e_mail_and_on_request(portal, practice, monkeypatch, days, words):
    page = await practice.browser.open("/reports/fill")
    with holding_files(portal, monkeypatch) as queue:
        await page.press(ENTER, practice.answers | {"Days' supply": days})
    assert (page.title, practice.stored()) == ("Submission received, validation pending", [])
    portal.clock.later(minutes=2)
    await portal.processor.process(*queue)
    text = (await portal.mail(practice.vet.email, "submission.fill_report")).text
    assert [one for one in (words, "Larch", "file", "software") if one in text] == [words]
    assert ("/reports/fill" in text) == (days == "0")
    await page.press("Check status")
    assert (page.title == STORED, len(practice.stored()), len(page.errors)) == (
        (True, 1, 0) if days == "10" else (False, 0, 1)
    )


async def test_a_warning_about_a_fill_names_no_file_or_software(portal, practice):
    page = await (await practice.browser.open("/reports/fill")).press(ENTER, practice.answers | {"ZIP code": "123"})
    found = (await page.open("/reports")).text.partition("Errors and warnings")[2]
    for text in (
        found,
        " ".join((await portal.mail(practice.vet.email, "Your prescription record was accepted")).text.split()),
    ):
        assert [words for words in ("not valid for a US address", "file", "software") if words in text] == [
            "not valid for a US address"
        ]


async def know_tramadol(portal):
    tramadol = drugs.Drug("00093005801", "Tramadol", "IV", "opioid", "over_48_hours", for_animals=True)
    await portal.store.write(lambda tx: put_drugs(tx, [tramadol], now=portal.clock()))


async def zero_report(page, first, last):
    await page.open("/reports/zero")
    return await page.press("Submit zero report", {"Start date": first, "End date": last, "No reportable": True})


async def test_the_form_stops_a_zero_report_for_a_day_with_a_fill_and_a_senders_is_accepted(portal, practice):
    first, filled, last = (portal.today - timedelta(days=days) for days in (6, 1, 0))
    practice.answers |= {"Date written": filled, "Date filled": filled}
    page = await practice.enter()
    assert f"You reported a prescription filled or sold on {format_date(filled)}" in (
        await zero_report(page, first, last)
    ).error_at("End date")
    assert (await zero_report(page, filled, filled)).error_at("Start date")
    assert portal.counted.number("SELECT count(*) FROM zero_reports") == 0
    assert f"Nothing dispensed on {format_date(last)}" in (await zero_report(page, last, last)).text
    dea = practice.vet.form["dea_number"]
    await portal.does(DispensationZeroReported, dispenser=dea, from_on=filled, to_on=last, contact=practice.vet.email)
    assert portal.counted.number("SELECT count(*) FROM zero_reports") == 2
    await practice.withdraw()
    assert (
        f"Nothing dispensed from {format_date(first)} to {format_date(last)}"
        in (await zero_report(page, first, last)).text
    )


async def test_her_reports_show_each_fills_key_and_fill_it_in_for_her_alone(portal, practice):
    await know_tramadol(portal)
    page = await practice.enter({"Fill number": "1", "Refills authorized": "2", "Partial fill number": "2"})
    assert "Patient Rex Drug Tramadol" in page.text
    await page.open("/reports")
    assert (
        f"Prescription V-17, filled {format_date(portal.today)}, fill number 1, partial fill 2, quantity 30."
        in page.text
    )
    assert [word for word in ("Rex", "Larch", "0093", "with a warning") if word in page.html_without_tokens] == []
    other = await unregistered(portal)
    await other.register("Oak Animal Clinic")
    assert "V-17" not in (await other.browser.open("/reports")).html_without_tokens

    await page.press("Correct prescription V-17")
    assert (await page.press(CORRECT, {"Quantity": "20"})).title == CORRECTED
    assert practice.stored("prescription_number, fill_number, partial_fill, quantity") == [("V-17", 1, 2, "20")]
    await page.press("Void this record")
    withdrawal = page.filled(WITHDRAW)
    assert "replaced by a later submission" in (await page.open("/reports")).text
    await page.press("Void prescription V-17")
    assert (await page.press(WITHDRAW)).title == WITHDRAWN
    assert "voided already" in (await page.send(withdrawal)).errors[0]
    await page.open("/reports")
    assert ("Voided: prescription V-17" in page.text, "Void prescription" in page.text) == (True, False)


async def test_a_fill_with_a_mistyped_ndc_asks_for_a_look_until_it_is_corrected(portal, practice):
    await know_tramadol(portal)
    page = await practice.enter({"NDC": "0093-9958-01"})
    assert "Accepted with a warning" in (await page.open("/reports")).text
    await practice.correct({"NDC": practice.answers["NDC"]})
    assert "with a warning" not in (await page.open("/reports")).text


async def test_the_pages_say_when_to_report_and_how_far_she_has(portal, practice):
    visitor = await (await portal.browser()).open("/reports/how")
    assert all(words in visitor.text for words in ("every 7 days", "next business day", "zero report"))
    assert "Elm Animal Clinic has not reported yet" in (await practice.browser.open("/reports")).text
    page = await practice.enter()
    for path in ("/reports", "/reports/zero"):
        text = (await page.open(path)).text
        assert ("every 7 days" in text, "business day" in text) == (True, False)
        assert (
            f"through {format_date(portal.today)}. The next submission is due by {format_date(portal.today + timedelta(days=7))}"
            in text
        )
    await pharmacy(portal, email=practice.vet.email)
    assert "next business day" in (await page.open("/reports")).text


async def test_a_practice_asks_to_be_registered_in_a_form_of_its_own(portal):
    page = await (await portal.browser()).open("/help")
    await page.follow("Register to report")
    answers = {
        "Pharmacy or practice name": "Elm Animal Clinic", "Dispenser type": "Veterinarian", "DEA number": "AB1234567",
        "Your name": "Ann Elm", "Phone number": "860 555 0100", "Email address": "ann@elm.example.org",
    }  # fmt: skip
    assert (await page.press("Submit request", answers)).error_at("DEA number")
    assert "Your ticket number is" in (await page.press("Submit request", {"DEA number": "ab 1234563"})).text
    ((subject, description),) = portal.counted.rows("SELECT subject, description FROM tickets")
    assert subject == "Register Elm Animal Clinic"
    assert description.endswith("Kind: Veterinarian\nDEA number: AB1234563")


async def test_each_way_in_leads_to_reporting_without_an_account(portal):
    page = await portal.browser()
    for path in ("/", "/register", "/register/form?role=Veterinarian"):
        assert (await (await page.open(path)).follow("report dispensations")).path == "/reports/how"
    await (await page.open("/forgot-password")).press("Send link", {"Email address": "ann@elm.example.org"})
    assert (await page.follow("Get a one-time link")).path == "/enter"


async def test_an_empty_form_asks_in_plain_words(practice):
    page = await (await practice.browser.open("/reports/fill")).press(ENTER, {"Patient type": []})
    assert page.error_at("Patient type") == "Select the patient type: human or animal."
    assert "If you cannot create an ASAP file, call" in page.text
    assert (
        (await practice.enter({"DEA number": ""}))
        .error_at("DEA number")
        .startswith("Enter the prescriber's DEA number.")
    )


def chosen_species(page):
    options = [field for field in page.main.all("input") if field.get("name") == "PAT20"]
    return [option.get("value") for option in options if "checked" in option.attributes]


async def test_a_veterinarians_form_starts_with_what_is_known(practice):
    page = await practice.browser.open("/reports/fill")
    assert chosen_species(page) == ["02"]
    assert page.value("State") == "CT"
    assert page.value("Prescriber's last name") == practice.vet.form["last_name"]
    assert page.value("DEA number") == practice.vet.form["dea_number"]
    known = ("Patient type", "Prescriber's first name", "Prescriber's last name", "DEA number")
    remaining = {label: answer for label, answer in practice.answers.items() if label not in known}
    assert (await page.press(ENTER, remaining)).title == STORED


@pytest.mark.parametrize(("role", "is_prescriber"), [("Pharmacist", False), ("Dentist", True)])
async def test_only_a_prescriber_is_filled_in_as_the_prescriber(portal, role, is_prescriber):
    user = await portal.person(role)
    await pharmacy(portal, email=user.email)
    page = await (await portal.browser(user)).open("/reports/fill")
    assert chosen_species(page) == []
    assert "Owner's last name" not in page.text
    assert page.value("Prescriber's last name") == (user.form["last_name"] if is_prescriber else "")
    assert page.value("DEA number") == (user.form["dea_number"] if is_prescriber else "")


@pytest.mark.parametrize(
    ("address", "printed"),
    [
        ({"ZIP code": "06103-1234"}, "Hartford, CT 06103-1234"),
        ({"State": "Rhode Island", "ZIP code": "029031234"}, "Hartford, RI 02903-1234"),
        ({"State": "Outside the US", "ZIP code": "", "Country": "Canada"}, "1 Elm Street, Hartford"),
    ],
)
async def test_the_state_comes_from_a_list_and_the_report_prints_the_address(portal, practice, address, printed):
    page = await practice.enter(address)
    assert page.title == STORED
    assert "Warnings" not in page.text
    search = {"Owner's first name": "Jo", "Owner's last name": "Larch", "Owner's date of birth": BORN_ON}
    search |= {label: answer for label, answer in asking("Jo", "Larch").items() if "current" in label}
    report = await history(portal, practice.vet, search)
    assert printed in report
    assert "abroad" not in report.casefold()


async def test_a_country_and_a_state_must_agree(practice):
    assert "Outside the US" in (await practice.enter({"Country": "Canada"})).error_at("Country")
    assert (await practice.enter({"State": "Outside the US"})).error_at("Country")
    assert practice.stored() == []


async def test_each_entry_names_who_entered_it_to_every_contact(portal, practice):
    colleague = await portal.person("Pharmacist")
    await portal.does(
        DispenserRegistered,
        dea=practice.vet.form["dea_number"],
        name="Elm Animal Clinic",
        dispenser_kind="veterinarian",
        contact_email=practice.vet.email,
        further_contacts=[colleague.email],
        submitters=["portal"],
    )
    await practice.enter()
    await Practice(portal, practice.vet, await portal.browser(colleague)).withdraw()
    page = await practice.browser.open("/reports")
    assert page.text.index(f"entered by {colleague.email}") < page.text.index(f"entered by {practice.vet.email}")
    assert (
        f"by {practice.vet.email}" in (await portal.mail(colleague.email, "Your prescription record was accepted")).text
    )
    assert (
        f"by {colleague.email}" in (await portal.mail(practice.vet.email, "Your prescription record was voided")).text
    )


async def upload_records(page, own, transaction, *records):
    await page.open("/reports/new")
    await page.press("Upload file", {"ASAP file": own.file(transaction, *records)})
    await page.open("/reports")


@pytest.mark.parametrize("fault", [{"DSP09": "none"}, {"DSP05": "20269999"}])
async def test_an_error_of_a_fill_that_was_not_dispensed_closes_with_one_confirmation(portal, practice, fault):
    own = await pharmacy(portal, email=practice.vet.email)
    page = practice.browser
    await upload_records(page, own, "1", own.record("8006", **fault), own.record("8007", **fault))
    mail_count = len(await portal.mails(own.email))
    await page.press("Mark as not dispensed for prescription 8006")
    assert "accepted record" not in page.text
    click = page.filled("Dismiss error")
    for _ in range(2):
        assert "The error has been dismissed." in (await page.send(click)).text
    assert "for prescription 8006" not in page.text
    assert "for prescription 8007" in page.text
    assert len(await portal.mails(own.email)) == mail_count
    assert portal.counted.number("SELECT count(*) FROM submissions") == 1
    assert portal.counted.number("SELECT count(*) FROM dispensations") == 0
    office = await (await portal.browser(await portal.person(ADMIN))).open(f"/admin/pharmacies/{own.dea}")
    assert f"was not dispensed. {own.email}" in office.text


async def test_a_rejected_compound_asks_for_a_file_and_cannot_be_entered_without_ingredients(portal, practice):
    own = await pharmacy(portal, email=practice.vet.email)
    page, ingredient = practice.browser, {"CDI01": "1", "CDI02": "01", "CDI03": "00093005801", "CDI04": "3"}
    compound = replace(own.record("8006", DSP07="06", DSP08="99999000001", DSP10="0"), ingredients=[ingredient])
    await upload_records(page, own, "1", compound)
    assert ("upload a corrected ASAP file" in page.text, "Re-enter" in page.text) == (True, False)
    await practice.enter({"Pharmacy or practice": own.name, "Prescription number": "8006", "NDC": "99999-0000-01"})
    assert ("upload an ASAP file" in page.error_at("NDC"), practice.stored()) == (True, [])
    assert "Prescription 8006" in (await page.open("/reports")).text


async def test_a_rejected_void_offers_to_void_and_not_to_enter_the_fill_again(portal, practice):
    own = await pharmacy(portal, email=practice.vet.email)
    page = practice.browser
    await upload_records(page, own, "1", own.record("8006"))
    await upload_records(page, own, "2", own.record("8006", "02", DSP09="none"))
    assert "still appears in patient reports" in page.text
    assert "Re-enter" not in page.text
    await page.press("Void the accepted record")
    assert (await page.press(WITHDRAW)).title == WITHDRAWN
    assert practice.stored() == []
    assert "There are no records to correct" in (await page.open("/reports")).text


async def test_one_missing_record_of_a_failed_file_is_dismissed_alone(portal, practice):
    own = await pharmacy(portal, email=practice.vet.email)
    page = await practice.browser.open("/reports/new")
    name, body = own.file("1", own.record("7", DSP09="10", DSP13="01"), own.record("7", DSP09="20", DSP13="02"))
    await page.press("Upload file", {"ASAP file": (name, body.replace(b"TT*", b"XX*"))})
    await page.open("/reports")
    (label,) = re.findall(r"for prescription 7, filled [^<]*, quantity 10", page.response.text)
    await page.press(f"Mark as not dispensed {label}")
    await page.press("Dismiss error")
    assert ("quantity 10" in page.text, "quantity 20" in page.text) == (False, True)


async def test_no_form_is_offered_for_a_pharmacy_that_reports_in_another_way(portal, practice):
    other = await pharmacy(portal, email=practice.vet.email)
    page = practice.browser
    await upload_records(page, other, "1", other.record("8006", DSP10="0"))
    click = page.filled("Re-enter this prescription")
    await portal.does(
        DispenserRegistered, dea=other.dea, name=other.name, dispenser_kind="pharmacy", contact_email=other.email,
        submitters=("vendor",),
    )  # fmt: skip
    assert (await page.send(click)).title == "Submissions"
    assert ("Prescription 8006" in page.text, "Re-enter" in page.text) == (True, False)


async def test_the_instructions_name_the_reportable_drugs(portal):
    practice = await unregistered(portal)
    texts = [(await (await portal.browser()).open("/reports/how")).text]
    await portal.does(
        DispenserRegistered, dea=practice.vet.form["dea_number"], name="Elm Clinic", dispenser_kind="veterinarian",
        contact_email=practice.vet.email, further_contacts=(), submitters=("portal",),
    )  # fmt: skip
    texts += [(await practice.browser.open(path)).text for path in ("/reports", "/reports/zero")]
    texts += [(await portal.mail(practice.vet.email, "new_contact")).text]
    assert ["gabapentin" in text and "no controlled" not in text.lower() for text in texts] == [True] * 4


async def test_a_rejected_revision_that_was_not_dispensed_offers_to_void_the_stored_fill(portal, practice):
    own = await pharmacy(portal, email=practice.vet.email)
    page = practice.browser
    await upload_records(page, own, "1", own.record("8006"))
    await upload_records(page, own, "2", own.record("8006", "01", DSP09="none"))
    await page.press("Mark as not dispensed")
    await page.press("Void the accepted record")
    assert (await page.press(WITHDRAW)).title == WITHDRAWN
    assert practice.stored() == []
    assert "There are no records to correct" in (await page.open("/reports")).text


@pytest.mark.parametrize(("kind", "dea"), [("Veterinarian", "AB1234563"), ("Other prescriber", "")])
async def test_a_request_to_be_registered_fills_in_the_administrators_form(portal, kind, dea):
    requester = await (await portal.browser()).open("/reports/register")
    answers = {
        "Pharmacy or practice name": "Elm & Oak Clinic",
        "Dispenser type": kind,
        "DEA number": dea,
        "Your name": "Ann Elm",
        "Phone number": "860-555-0100",
        "Email address": "ann@elm.example.org",
    }
    await requester.press("Submit request", answers)
    office = await (await portal.browser(await portal.person(ADMIN))).open("/admin/tickets")
    ticket_link = next(link for link in office.main.all("a") if link.get("href").startswith("/admin/tickets/"))
    await office.open(ticket_link.get("href"))
    await office.follow("Add a pharmacy or practice")
    assert office.value("DEA number") == dea
    await office.press("Add pharmacy", {"NPI": "1234567893"})
    assert office.title == "Elm & Oak Clinic"
    for answer in ("Veterinarian" if dea else "Dispensing practitioner", "ann@elm.example.org", "860-555-0100"):
        assert answer in office.text


async def test_a_correction_names_the_record_to_void_if_two_quantities_are_active(portal, practice):
    await practice.enter()
    await practice.enter({"Quantity": "20"})
    portal.clock.later(minutes=3)
    page = await practice.correct({"Days' supply": "5"})
    assert "Void the record with quantity 20. Keep the new record with quantity 30." in page.text


async def test_a_quantity_is_corrected_back_to_its_first_value_without_a_warning(practice):
    first = practice.answers["Quantity"]
    await practice.enter()
    await practice.correct({"Quantity": "77"})
    practice.answers["Quantity"] = "77"
    browser = await practice.correct({"Quantity": first})
    assert browser.title == CORRECTED and "had voided" not in browser.text
    assert practice.stored("quantity") == [(first,)]
