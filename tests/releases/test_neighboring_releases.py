"""The client works with the workers of earlier releases, and the workers with a sender that is upgraded between two attempts."""

import json
from pathlib import Path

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


def list_unknown_fields(value, schema, schemas):
    """Return the fields of a JSON value that a released schema does not have."""
    schema = schema.get("anyOf", [schema])[0]
    schema = schemas[schema["$ref"].rpartition("/")[2]] if "$ref" in schema else schema
    if isinstance(value, list):
        return [name for item in value for name in list_unknown_fields(item, schema.get("items", {}), schemas)]
    if not isinstance(value, dict) or "properties" not in schema:
        return []
    known = schema["properties"]
    nested = [name for key in value.keys() & known for name in list_unknown_fields(value[key], known[key], schemas)]
    return [*(value.keys() - known), *nested]


@pytest.mark.parametrize("release", ["0.7.0", "0.8.0"])
def test_the_client_adds_no_field_that_a_release_would_reject(release):
    schemas = {}
    for folder in sorted(Path(__file__).parent.glob("0.?.0")):  # Each snapshot has only what changed.
        if folder.name <= release:
            schemas |= json.loads((folder / "schemas.json").read_text())
    released = {
        kind: model for kind, model in kinds().items() if model.content_type == JSON and model.__name__ in schemas
    }
    assert len(released) > 100
    for kind, model in released.items():
        schema = schemas[model.__name__]
        given = list_unknown_fields(json.loads(load_sample(model)), schema, schemas)
        sent = list_unknown_fields(json.loads(encode(build_sample(kind))[0]), schema, schemas)
        assert set(sent) <= set(given), kind


@pytest.mark.parametrize(("kind", "values"), LATER_FIELDS.items())
def test_a_later_field_is_sent_if_it_is_set(kind, values):
    assert json.loads(encode(build_sample(kind, **values))[0]).items() >= values.items()


def test_all_other_bodies_keep_their_defaults():
    for kind, model in kinds().items():
        if model.content_type == JSON and kind not in LATER_FIELDS:
            assert encode(build_sample(kind))[0] == build_sample(kind).model_dump_json(exclude_none=True).encode()
