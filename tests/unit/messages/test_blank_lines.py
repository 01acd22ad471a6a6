"""A line of only spaces counts as an empty one."""

import json

import pytest
from pydantic import ValidationError

from messages.history import Criteria
from messages.review import ReviewCaseOpened
from messages.samples import load_sample
from messages.ticket import TicketOpened


@pytest.mark.parametrize(
    ("model", "field"), [(TicketOpened, "subject"), (TicketOpened, "requester_name"), (ReviewCaseOpened, "case_number")]
)
def test_a_required_line_of_spaces_is_refused(model, field):
    with pytest.raises(ValidationError) as error:
        model.model_validate_json(json.dumps(json.loads(load_sample(model)) | {field: "   "}))
    assert [(fault["loc"], fault["type"]) for fault in error.value.errors()] == [((field,), "string_too_short")]


def test_a_stored_search_with_a_blank_name_can_be_read():
    stored = '{"last_name": "Maple", "first_name": " ", "middle_name": " ", "date_of_birth": "1986-04-28"}'
    assert Criteria.model_validate_json(stored).middle_name is None
