"""Fields take what people type and paste, or say what to do."""

from datetime import date

import pytest
from pydantic import TypeAdapter, ValidationError
from starlette.datastructures import ImmutableMultiDict

from frontends.portal import wording
from frontends.portal.fields import Choice, Date, Mistake, Password, Text
from frontends.portal.form_data import FormData
from frontends.portal.text_input import parse_addresses
from messages.codec import fault_of
from messages.message import Dea, Email, Ncpdp, Npi, PersonName, Phone, ShortLine
from messages.review import ReviewCaseOpened
from tests.portal.patients import asking
from tests.portal.people import ADMIN, OFFICER


def read_date(month, day="", year=""):
    return Date("born").read(FormData(ImmutableMultiDict({"born-month": month, "born-day": day, "born-year": year})))


@pytest.mark.parametrize("boxes", [
    ("4", "28", "1986"), ("April", "28th", "1986"), ("apr.", "28", "1986"), ("28", "Apr", "1986"), ("４", "２８", "１９８６"),
    ("04/28/1986",), ("4-28-1986",), ("4.28.1986",), ("4 28 1986",), ("1986-04-28",), ("04281986",), ("19860428",),
    ("April 28, 1986",), ("28-APR-1986",), ("28Apr1986",), ("", "", "4/28/1986"), ("4/28", "", "1986"),
    ("04/28/1986", "12", "2026"),
])  # fmt: skip
def test_a_date_is_read_in_its_usual_forms(boxes):
    assert read_date(*boxes) == date(1986, 4, 28)


@pytest.mark.parametrize(("boxes", "advice"), [
    (("4/28/86",), "four-digit year"), (("4", "", "1986"), "a day"), (("Avril", "28", "1986"), "a month"),
    (("9" * 5000,), "a month"), (("28/4/1986",), "month before the day"), (("2", "30", "1986"), "valid date"),
    (("4", "28", "0986"), "Check the year"),
])  # fmt: skip
def test_no_date_is_guessed(boxes, advice):
    with pytest.raises(Mistake, match=advice):
        read_date(*boxes)


@pytest.mark.parametrize(("text", "addresses"), [
    ("Dana St.Clair <d@x.org>", ["d@x.org"]),
    ('"Maple, Dana" <d@x.org>; Lee (l@x.org), o\'neil@x.org.', ["d@x.org", "l@x.org", "o'neil@x.org"]),
    ("d@x.org<mailto:d@x.org>", ["d@x.org"]),
    ("d@x.org lee.x.org", ["d@x.org", "lee.x.org"]),
    ("lee.x.org; Dana <d@x.org>", ["lee.x.org", "d@x.org"]),
    ("lee.x.org\r\nMaple, Dana <d@x.org>", ["lee.x.org", "d@x.org"]),
    ('"Maple; Dana" <d@x.org>', ["d@x.org"]),
    ("dana maple@x.org", ["dana", "maple@x.org"]),
])  # fmt: skip
def test_names_are_dropped_from_addresses_but_typing_errors_are_not(text, addresses):
    assert parse_addresses(text) == addresses


def test_every_field_for_an_address_takes_a_name_with_it():
    assert Text("to", type="email").read(FormData(ImmutableMultiDict(to="Dana Maple <d@x.org>"))) == "d@x.org"


@pytest.mark.parametrize(("field", "error"), [
    (Text("a", "DEA number"), "Enter the DEA number."), (Text("a", "Email address"), "Enter the email address."),
    (Text("a", "What happened?"), "Answer the question “What happened?”"),
    (Choice("a", "Your decision", options={}), "Select your decision."),
    (Password("a", "Confirm new password"), "Confirm the new password."),
])  # fmt: skip
def test_an_empty_field_gets_an_instruction(field, error):
    assert field.if_missing == error


@pytest.mark.parametrize(("kind", "text", "beginning"), [
    (Email, "dana", "Enter a valid email address, such as"), (Dea, "AB1", "Enter a valid DEA number, such as"),
    (Npi, "1", "Enter a valid 10-digit NPI, such as"),
    (Ncpdp, "1", "Enter a valid 7-digit NCPDP number, such as"), (Phone, "call", "Enter a valid phone number, such as"),
    (PersonName, "d@x.org", "Enter the name without"), (ShortLine, "a\u202eb", "The pasted text contains hidden characters"),
    (ShortLine, "a" * 61, "The job title must have no more than 60 characters."),
])  # fmt: skip
def test_the_fault_of_a_value_becomes_advice(kind, text, beginning):
    with pytest.raises(ValidationError) as raised:
        TypeAdapter(kind).validate_python(text)
    fault = fault_of(raised.value.errors()[0], None)
    assert wording.describe_field_error("Job title", fault.code, fault.text).startswith(beginning)


@pytest.mark.long
async def test_a_typing_error_in_a_search_is_no_task_and_opens_no_case(portal):
    doctor, officer, chief = await portal.person(), await portal.person(OFFICER), await portal.person(ADMIN)
    await portal.does(ReviewCaseOpened, account_id=officer.id, case_number="26 0042/A")
    treating, investigating = [await (await portal.browser(user)).open("/search") for user in (doctor, officer)]
    patient = {"First name": "Alex", "Last name": "Example", "Date of birth": date(1975, 4, 28)}
    for _ in range(3):
        await treating.press("Search", asking("Alex", "Example") | {"Date of birth": date(2975, 4, 28)})
        assert "Check the year" in treating.error_at("Date of birth")
        await investigating.press("Submit request", patient | {"Case number": "26 0024/A"})
        assert "do not have an open case" in investigating.error_at("Case number")
    assert "Denied patient searches" not in (await (await portal.browser(chief)).open("/admin/today")).text
    assert portal.counted.number("SELECT count(*) FROM conduct_cases") == 0
    assert (
        "Your request has been submitted"
        in (await investigating.press("Submit request", {"Case number": "26 0042/A"})).text
    )
