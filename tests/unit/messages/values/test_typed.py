"""Values as people write them."""

import json
from datetime import date

import pytest

from messages.codec import Limits, decode
from messages.envelope import Envelope
from messages.errors import Invalid
from messages.message import kinds
from messages.samples import load_sample
from messages.values import typed


@pytest.mark.parametrize(
    ("read", "clean", "forms"),
    [
        (typed.read_dea, "AB1234563", ["ab1234563", " AB1234563\u00a0", "AB-1234563", "AB 123 4563"]),
        (typed.read_prescriber_dea, "AS1234563", ["as1234563 ", "AS1234563-"]),
        (typed.read_prescriber_dea, "AS1234563-A12", ["as1234563-a12", "AS1234563 - A12", "AS1234563 A12"]),
        (typed.read_npi, "1234567893", ["1234567893 ", "123-456-7893"]),
        (typed.read_ncpdp, "1234563", ["12-34563"]),
        (typed.read_phone_with_remark, "860-555-0123", [" 860\u2013555\u20130123", "860/555-0123"]),
        (
            typed.read_phone_with_remark,
            "860-555-0123 ext. 12",
            ["860-555-0123 Ext. 12", "860-555-0123, X12", "860-555-0123 #12"],
        ),
        (typed.normalize_zip, "061031234", ["06103-1234", "06103 1234 "]),
        (typed.read_date, date(1980, 1, 31), ["1980-01-31", "1/31/1980", "01-31-1980", " 19800131", "1980/1/31"]),
    ],
)
def test_ordinary_forms_give_the_clean_value(read, clean, forms):
    assert {read(form) for form in (*forms, str(clean))} == {clean}


@pytest.mark.parametrize(
    ("read", "example", "wrong"),
    [
        (typed.read_dea, "AB1234563", ["N/A", "AB1234564", "AB1234563-012", ""]),
        (typed.read_prescriber_dea, "AB1234563", ["AS1234564-012", "AS1234563012"]),
        (typed.read_npi, "1234567893", ["123456789", "1234567890", "1.23E+09"]),
        (typed.read_ncpdp, "1234563", ["1234564"]),
        (typed.read_phone_with_remark, "860-555-0123", ["call me", "12"]),
        (typed.read_date, "1/31/1980", ["1/31/80", "31/1/1980", "2/30/1980", "01311980", "1.2.1980", "1980-W05-4"]),
    ],
)
def test_a_wrong_or_ambiguous_value_gets_an_example(read, example, wrong):
    for text in wrong:
        with pytest.raises(ValueError, match=f"like .*{example}"):
            read(text)


def decoded(kind, path, value):
    """Return the sample of a kind with one value changed."""
    body = part = json.loads(load_sample(kinds()[kind]))
    *above, name = path.split(".")
    for step in above:
        part = part[int(step) if step.isdigit() else step]
    part[name] = value
    return decode(Envelope("m1", kind, "portal", json.dumps(body).encode()), Limits())


@pytest.mark.parametrize(
    ("kind", "path", "written", "clean"),
    [
        ("dispenser.registered", "dea", "ab1234563", "AB1234563"),
        ("dispenser.registered", "contact_phone", "", None),
        ("dispenser.closed", "dispenser", " ab1234563", "AB1234563"),
        ("dispenser.closed", "closed_on", "1/31/2026", "2026-01-31"),
        ("registration.submitted", "applicant.middle_name", "", None),
        ("registration.submitted", "applicant.last_name", "Example ", "Example"),
        ("registration.submitted", "applicant.date_of_birth", "1/31/1980", "1980-01-31"),
        ("registration.submitted", "email", "robin@example.org ", "robin@example.org"),
        ("ticket.opened", "requester_phone", "860-555-0123 Ext. 12", "860-555-0123 ext. 12"),
        ("history.requested", "patient.zip", "06103-1234", "061031234"),
        ("history.requested", "patient.middle_name", " ", None),
        ("history.activity_requested", "prescriber", "as1234563 012", "AS1234563-012"),
        ("card.roster_received", "cards.0.number", " MM-1", "MM-1"),
        ("approval.agency_list_received", "persons.0.name", "Jo\nExample", "Jo Example"),
    ],
)
def test_a_message_in_an_ordinary_form_equals_the_clean_one(kind, path, written, clean):
    assert decoded(kind, path, written) == decoded(kind, path, clean)


@pytest.mark.parametrize(
    ("kind", "path", "example"),
    [
        ("ticket.opened", "requester_phone", "860-555-0123"),
        ("dispenser.closed", "dispenser", "AB1234563"),
        ("dispenser.closed", "closed_on", "2026-01-31"),
        ("dispenser.registered", "npi", "1234567893"),
    ],
)
def test_a_refusal_shows_an_example(kind, path, example):
    with pytest.raises(Invalid, match=f"{path}: .* like {example}"):
        decoded(kind, path, "N/A")


def test_an_empty_text_never_stands_for_the_sender_acting_itself():
    with pytest.raises(Invalid, match="contact"):
        decoded("dispensation.zero_reported", "contact", "")
