"""A message keeps its bytes when its sender is upgraded between two attempts."""

import json

import pytest

from messages.codec import encode
from messages.envelope import JSON
from messages.message import kinds
from messages.samples import load_sample

LATER_FIELDS = {
    "dispenser.changed": {"wrong_numbers": ["BQ0000036"]},
    "history.request_decided": {"takes_back": True, "decision": "deny"},
    "import.licenses": {"has_more": True},
}


def build_sample(kind, **changes):
    return kinds()[kind].model_validate_json(json.dumps(json.loads(load_sample(kinds()[kind])) | changes))


@pytest.mark.parametrize(("kind", "values"), LATER_FIELDS.items())
def test_a_later_field_is_sent_if_it_is_set(kind, values):
    assert json.loads(encode(build_sample(kind, **values))[0]).items() >= values.items()


def test_all_other_bodies_keep_their_defaults():
    for kind, model in kinds().items():
        if model.content_type == JSON and kind not in LATER_FIELDS:
            assert encode(build_sample(kind))[0] == build_sample(kind).model_dump_json(exclude_none=True).encode()
