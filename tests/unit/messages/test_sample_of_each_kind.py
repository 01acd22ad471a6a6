"""Read the sample of each kind, also with missing, repeated, unknown and wrong fields."""

import json
import re
from itertools import product
from pathlib import Path

import pytest

from messages.codec import Limits, decode, encode
from messages.encoding import build_message
from messages.envelope import JSON, Envelope
from messages.errors import Invalid
from messages.message import kinds

SAMPLES = Path(__file__).parents[3] / "messages" / "samples"
JSON_KINDS = [kind for kind, model in kinds().items() if model.content_type == JSON]
RECORD_KIND = "dispensation.record_submitted"
STRICT_KINDS = [kind for kind in JSON_KINDS if kind != RECORD_KIND]
"""A record's mistakes are left to the checks of a file."""
each_wrong_value = pytest.mark.parametrize("wrong", [{"no": "such"}, [[1]], "\u202e<script>SECRET-VALUE\0"])


def envelope(kind: str, body: bytes) -> Envelope:
    """Return an envelope with this body."""
    return Envelope("m1", kind, "portal", body)


@pytest.mark.parametrize("kind", JSON_KINDS)
def test_a_sample_is_written_and_read_back_equal(kind: str) -> None:
    message = decode(envelope(kind, (SAMPLES / f"{kind}.json").read_bytes()), Limits())
    body, content_type = encode(message)
    assert content_type == JSON
    assert decode(envelope(kind, body), Limits()) == message


@pytest.mark.parametrize("kind", JSON_KINDS)
def test_a_sample_that_a_web_framework_has_parsed_is_the_same_message(kind: str) -> None:
    body = (SAMPLES / f"{kind}.json").read_bytes()
    message = decode(envelope(kind, body), Limits())
    assert kinds()[kind].model_validate(json.loads(body)) == message
    assert build_message(kind, message.model_dump(exclude_unset=True)) == message


@pytest.mark.parametrize("kind", STRICT_KINDS)
def test_an_unknown_field_is_refused(kind: str) -> None:
    """The error contains its name, but not its value, which may be patient data."""
    sample = json.loads((SAMPLES / f"{kind}.json").read_text())
    with pytest.raises(Invalid) as refused:
        decode(envelope(kind, json.dumps(sample | {"surprise": "SECRET-VALUE"}).encode()), Limits())
    assert [fault.field for fault in refused.value.faults] == ["surprise"]
    error_text = repr(refused.value) + repr(refused.value.faults)
    assert "SECRET-VALUE" not in error_text


@pytest.mark.parametrize("kind", STRICT_KINDS)
def test_an_error_names_each_missing_field(kind: str) -> None:
    sample = json.loads((SAMPLES / f"{kind}.json").read_text())
    required = [name for name, field in kinds()[kind].model_fields.items() if field.is_required()]
    assert bool(required) == (kind != "import.licenses_finished")  # That message only marks the end of a list.
    for name in required:
        less = {key: value for key, value in sample.items() if key != name}
        with pytest.raises(Invalid) as refused:
            decode(envelope(kind, json.dumps(less).encode()), Limits())
        assert [(fault.field, fault.code) for fault in refused.value.faults] == [(name, "missing")]


@pytest.mark.parametrize("kind", JSON_KINDS)
def test_a_repeated_field_is_refused(kind: str) -> None:
    text = (SAMPLES / f"{kind}.json").read_text()
    first = next(iter(json.loads(text)))
    twice = text.replace("{", f'{{"{first}": {json.dumps(json.loads(text)[first])},', 1)
    with pytest.raises(Invalid) as refused:
        decode(envelope(kind, twice.encode()), Limits())
    assert [fault.code for fault in refused.value.faults] == ["field_twice"]


def test_each_sample_has_a_kind() -> None:
    assert {path.stem for path in SAMPLES.glob("*.json")} == set(JSON_KINDS)


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "field"), [(kind, name) for kind in STRICT_KINDS for name in kinds()[kind].model_fields]
)
@each_wrong_value
def test_an_error_names_the_field_without_its_value(kind: str, field: str, wrong: object) -> None:
    sample = json.loads((SAMPLES / f"{kind}.json").read_text())
    with pytest.raises(Invalid) as refused:
        decode(envelope(kind, json.dumps(sample | {field: wrong}).encode()), Limits())
    assert refused.value.faults[0].field.split(".")[0] == field
    assert "SECRET-VALUE" not in repr(refused.value) + repr(refused.value.faults)


@pytest.mark.parametrize("field", kinds()[RECORD_KIND].model_fields)
@each_wrong_value
def test_a_records_flaw_names_the_field_without_its_value(field: str, wrong: object) -> None:
    sample = json.loads((SAMPLES / f"{RECORD_KIND}.json").read_text())
    flaws = decode(envelope(RECORD_KIND, json.dumps(sample | {field: wrong}).encode()), Limits()).as_sent.flaws
    assert flaws[0].field.split(".")[0] == field
    assert "SECRET-VALUE" not in repr([(flaw.field, flaw.reason) for flaw in flaws])


WRONG: tuple[object, ...] = (
    None,
    1,
    1.5,
    -1,
    10**12,
    True,
    "",
    "x",
    "x" * 5000,
    "2026-13-01",
    "2026-01-01T00:00:00",
    [],
    {},
    [1] * 200,
    "1e400",
)
CODES = {
    "missing", "unknown_field", "not_sealed", "not_allowed", "wrong_type", "wrong_format", "too_short", "too_long",
    "too_small", "too_large", "not_valid",
}  # fmt: skip


@pytest.mark.parametrize("kind", JSON_KINDS)
def test_each_fault_has_our_own_code_and_text(kind: str) -> None:
    sample = json.loads((SAMPLES / f"{kind}.json").read_text())
    for name, wrong in product(sample, WRONG):
        try:
            decode(envelope(kind, json.dumps(sample | {name: wrong}).encode()), Limits())
        except Invalid as refused:
            for fault in refused.faults:
                assert fault.code in CODES
                assert fault.text != "is not valid", (fault.field, wrong)
                assert not re.search(r"Input|String|valid (string|integer)|\{", fault.text.partition(" pattern ")[0])


@pytest.mark.parametrize(
    ("kind", "changes", "text"),
    [
        ("ticket.opened", {"category": "urgent"}, "category: must be one of: critical, high, medium, low."),
        ("account.password_set", {"password": "Open-Horse-7"}, "password: seal the password (see `pmp keys public`)."),
    ],
)
def test_the_text_for_one_fault_names_the_field(kind: str, changes: dict[str, str], text: str) -> None:
    sample = json.loads((SAMPLES / f"{kind}.json").read_text())
    with pytest.raises(Invalid) as refused:
        decode(envelope(kind, json.dumps(sample | changes).encode()), Limits())
    assert refused.value.text == text
