"""The default limits on bytes leave room for as many items as a list may have."""

import gzip
import json
from pathlib import Path

import pytest

from messages.codec import Limits, decode
from messages.envelope import Envelope
from messages.errors import Malformed

SAMPLES = Path(__file__).parents[3] / "messages" / "samples"
RECORDS = "dispensation.records_submitted"


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "field"),
    [(RECORDS, "records"), ("card.roster_received", "cards"), ("credential.roster_received", "holders")],
)
def test_5000_of_the_largest_sample_item_fit(kind, field):
    sample = json.loads((SAMPLES / f"{kind}.json").read_text())
    largest = max(sample[field], key=lambda one: len(json.dumps(one)))
    body = json.dumps(sample | {field: [largest] * 5000}).encode()
    assert len(getattr(decode(Envelope("m1", kind, "portal", body), Limits()), field)) == 5000


@pytest.mark.parametrize(
    ("body", "code"),
    [
        (lambda: b" " * (6 * 2**20 + 1), "body_too_large"),
        (lambda: b'{"records":[' + b"1," * 3_000_000 + b"1]}", "too_many_parts"),
        (lambda: b'{"records":[' + b"[[[[]]]]," * 200_000 + b"1]}", "too_many_parts"),
    ],
)
def test_a_list_of_records_has_limits_after_unpacking(body, code):
    with pytest.raises(Malformed) as refused:
        decode(Envelope("m1", RECORDS, "portal", gzip.compress(body(), 1), content_encoding="gzip"), Limits())
    assert refused.value.code == code


def test_json_never_unpacks_to_the_size_of_a_file():
    envelope = Envelope("m1", RECORDS, "portal", gzip.compress(b" " * 3001), content_encoding="gzip")
    with pytest.raises(Malformed, match="larger than 3000 bytes"):
        decode(envelope, Limits(json_bytes_max=2000, file_bytes_max=3000))
