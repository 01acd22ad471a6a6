"""A sender who guesses a field's name is told the right ones."""

import json
import re

import pytest

from messages.codec import Limits, decode
from messages.envelope import Envelope
from messages.errors import Invalid
from messages.message import kinds
from messages.samples import load_sample


def read_hints(kind, **changes):
    body = json.loads(load_sample(kinds()[kind])) | changes
    with pytest.raises(Invalid) as raised:
        decode(Envelope("m", kind, "portal", json.dumps(body).encode()), Limits())
    assert "Juniper" not in raised.value.text
    return re.findall(r"The fields of (.+?) are: (.+?)\.", raised.value.text)


@pytest.mark.parametrize(
    ("kind", "changes", "place", "field"),
    [
        ("ticket.opened", {"priority": "high", "Juniper": 1}, "the body", "category"),
        ("registration.submitted", {"applicant": {"dea": "AB1234563"}}, "applicant", "dea_number"),
        ("registration.submitted", {"consent": True}, "consent", "terms_version"),
        ("import.licenses", {"rows": [{"Juniper": 1}] * 3}, "rows", "csp_number"),
    ],
)
def test_the_fields_of_a_wrong_object_are_listed_once(kind, changes, place, field):
    ((hinted_place, fields),) = read_hints(kind, **changes)
    assert (hinted_place, field in fields.split(", ")) == (place, True)


def test_a_wrong_value_gets_no_list():
    assert read_hints("ticket.opened", category="Juniper") == []
