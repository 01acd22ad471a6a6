"""Read and write messages. An error says what is wrong, and contains no values."""

import gzip
import hashlib
import json
import re
import tracemalloc
import zlib
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from messages.codec import Limits, decode, encode, unpacked_size
from messages.dispensation import DispensationFileSubmitted
from messages.envelope import ASAP, Envelope
from messages.errors import Invalid, Malformed, Permanent, UnknownKind
from messages.files.archives import ArchiveLimits, unpack_single_file
from messages.message import kinds
from messages.registration import RegistrationWithdrawn
from tests.helpers.memory import grows_at_most

BODY = b'{"registration_id":"REG-1"}'
WITHDRAWN = RegistrationWithdrawn(registration_id="REG-1")
LIMITS = Limits(json_bytes_max=2000, file_bytes_max=3000, file_unpacked_bytes_max=9000)
TICKET = json.loads((Path(__file__).parents[3] / "messages" / "samples" / "ticket.opened.json").read_text("utf-8"))


def _envelope(body: bytes = BODY, **properties: str) -> Envelope:
    return replace(Envelope("m1", "registration.withdrawn", "portal", body), **properties)  # type: ignore[arg-type]


def _file(body: bytes, **properties: str) -> Envelope:
    return _envelope(body, kind="dispensation.file_submitted", content_type=ASAP, **properties)


@pytest.mark.parametrize(
    "envelope",
    [
        _envelope(),
        _envelope(content_type="application/json; charset=utf-8"),
        _envelope(content_type="Application/JSON"),
        _envelope(content_encoding="utf-8"),
        _envelope(content_encoding="identity"),
        _envelope(gzip.compress(BODY), content_encoding="gzip"),
        _envelope(gzip.compress(BODY), content_encoding=" GZIP "),
        _envelope(b' \n{"registration_id" : "REG-1" , "reason": "applicant"}\n'),
        _envelope(b'{"registration_id":"REG\\u002d1"}'),
    ],
)
def test_equal_bodies_are_read_as_equal_messages(envelope: Envelope) -> None:
    """White space, escapes, gzip and the case of the content type make no difference."""
    assert decode(envelope, LIMITS) == WITHDRAWN


def _packed(text: bytes, *, cut: int = 0, more: bytes = b"") -> bytes:
    whole = gzip.compress(text) + more
    return whole[:-cut] if cut else whole


@pytest.mark.parametrize(
    ("envelope", "code", "field"),
    [
        (replace(_envelope(), has_own_id=False), "message_id_missing", "message_id"),
        (_envelope(kind="registration.unheard"), "unknown_kind", "type"),
        (_envelope(kind=""), "unknown_kind", "type"),
        (_envelope(content_type="text/plain"), "wrong_content_type", "content_type"),
        (_envelope(content_type=ASAP), "wrong_content_type", "content_type"),
        (_envelope(content_encoding="br"), "wrong_content_encoding", "content_encoding"),
        (_envelope(content_encoding="gzip"), "not_gzip", "body"),
        (_envelope(_packed(BODY, cut=3), content_encoding="gzip"), "not_gzip", "body"),
        (_envelope(_packed(BODY, more=b"more"), content_encoding="gzip"), "not_gzip", "body"),
        (_envelope(_packed(BODY, more=gzip.compress(b"{}")), content_encoding="gzip"), "not_json", "body"),
        (_envelope(zlib.compress(BODY), content_encoding="gzip"), "not_gzip", "body"),
        (_envelope(gzip.compress(b"x" * 2001), content_encoding="gzip"), "body_too_large", "body"),
        (_envelope(b"x" * 2001), "body_too_large", "body"),
        (_file(b"x" * 3001), "body_too_large", "body"),
        (_file(gzip.compress(b"x" * 9001), content_encoding="gzip"), "body_too_large", "body"),
        (_envelope(b""), "not_json", "body"),
        (_envelope(b"not json"), "not_json", "body"),
        (_envelope(BODY[:-1]), "not_json", "body"),
        (_envelope(BODY + BODY), "not_json", "body"),
        (_envelope(b'{"registration_id":' + b"[" * 900 + b"]" * 900 + b"}"), "not_json", "body"),
    ],
)
def test_an_unreadable_body_has_its_own_error_code(envelope: Envelope, code: str, field: str) -> None:
    with pytest.raises((Malformed, UnknownKind)) as caught:
        decode(envelope, LIMITS)
    assert (caught.value.code, caught.value.field) == (code, field)


@pytest.mark.parametrize("body", [b"[]", b"null", b"1", b'"REG-1"', b"true"])
def test_json_without_an_object_is_invalid(body: bytes) -> None:
    with pytest.raises(Invalid) as caught:
        decode(_envelope(body), LIMITS)
    assert [(fault.field, fault.code) for fault in caught.value.faults] == [("body", "wrong_type")]


def test_a_body_of_the_largest_size_is_read() -> None:
    body = BODY + b" " * (2000 - len(BODY))
    assert decode(_envelope(body), LIMITS) == WITHDRAWN
    assert decode(_envelope(gzip.compress(body), content_encoding="gzip"), LIMITS) == WITHDRAWN


def test_a_gzip_body_with_a_wrong_size_is_refused() -> None:
    """It is unpacked only up to the size that it names."""
    honest = gzip.compress(b" " * 1_000_000)
    liar = honest[:-4] + (5).to_bytes(4, "little")
    assert unpacked_size(honest, "GZIP ") == 1_000_000
    assert (unpacked_size(liar, "gzip"), unpacked_size(BODY, "utf-8")) == (len(liar), len(BODY))
    for archive in ((liar, ""), (b"PK\x03\x04", ""), (gzip.compress(b"PK\x03\x04"), "gzip")):
        assert unpacked_size(*archive) == Limits().file_unpacked_bytes_max
    with pytest.raises(Malformed) as caught:
        decode(_file(liar, content_encoding="gzip"), Limits())
    assert caught.value.code == "not_gzip"


@pytest.mark.parametrize("padding", [0, 1, 2, 3, 4, 70_000])
@pytest.mark.parametrize("last_member", [b"", gzip.compress(b""), gzip.compress(b"x")], ids=["none", "empty", "tiny"])
@pytest.mark.parametrize(
    "content",
    [b"", b"x", b" " * 200_000, b" " * 3_000_000, hashlib.shake_128().hexdigest(100_000).encode()],
    ids=["empty", "tiny", "dense", "dense and large", "random"],
)
def test_no_body_unpacks_to_more_than_its_size_says(content, last_member, padding):
    """Batches, threads and turns rely on that size."""
    body = gzip.compress(content) + last_member + bytes(padding)
    unpacked = decode(_file(body, content_encoding="gzip"), Limits()).body
    assert unpacked == gzip.decompress(body)
    assert len(unpacked) <= unpacked_size(body, "gzip")


@pytest.mark.parametrize("start", [0, 1, 3])
def test_an_archive_counts_as_large_wherever_the_first_member_ends(start):
    archive = b"PK\x03\x04"
    body = gzip.compress(archive[:start]) + gzip.compress(archive[start:])
    assert unpacked_size(body, "gzip") == Limits().file_unpacked_bytes_max


@pytest.mark.parametrize(
    "unpack",
    [
        lambda bomb: decode(_envelope(bomb, content_encoding="gzip"), replace(LIMITS, json_bytes_max=100_000)),
        lambda bomb: decode(_file(bomb, content_encoding="gzip"), Limits(file_unpacked_bytes_max=100_000)),
        lambda bomb: unpack_single_file(bomb, ArchiveLimits(100_000)),
    ],
    ids=["json", "encoded file", "gzip file"],
)
def test_unpacking_stops_at_the_limit(unpack):
    bomb = gzip.compress(b" " * 30_000_000)
    tracemalloc.start()
    try:
        with pytest.raises(Malformed, match=r"100,?000"):
            unpack(bomb)
        assert tracemalloc.get_traced_memory()[1] < 5_000_000
    finally:
        tracemalloc.stop()


def test_the_limit_counts_all_members_together():
    with pytest.raises(Malformed) as caught:
        decode(_file(gzip.compress(b"x" * 3001) * 3, content_encoding="gzip"), LIMITS)
    assert caught.value.code == "body_too_large"


@pytest.mark.parametrize(
    ("body", "field"),
    [
        (b'{"registration_id":"REG-1","registration_id":"REG-2"}', "registration_id"),
        (b'{"registration_id":"REG-1","reason":"other","reason":"other"}', "reason"),
        (b'{"registration_id" : "REG:1", "reason" : "one: two", "reason" : "other"}', "reason"),
        (b'{"registration_id":"REG-1","registration\\u005fid":"REG-2"}', "registration_id"),
    ],
)
def test_a_repeated_field_is_refused(body: bytes, field: str) -> None:
    with pytest.raises(Invalid) as caught:
        decode(_envelope(body), LIMITS)
    assert [(fault.field, fault.code) for fault in caught.value.faults] == [(field, "field_twice")]


def test_an_error_names_all_wrong_fields() -> None:
    body = TICKET | {"category": "urgent", "requester_email": "nobody", "subject": ""}
    with pytest.raises(Invalid) as caught:
        decode(_envelope(json.dumps(body).encode(), kind="ticket.opened"), LIMITS)
    assert {fault.field for fault in caught.value.faults} == {"category", "requester_email", "subject"}


@pytest.mark.parametrize(
    ("kind", "key", "meant"),
    [
        ("ticket.opened", "priority", "category"),
        ("ticket.opened", "requestor_name", "requester_name"),
        ("ticket.opened", "requesterName", "requester_name"),
        ("ticket.assigned", "staff", "actor"),
        ("account.login_attempted", "email", "address"),
        ("ticket.opened", "color", None),
    ],
)
def test_an_error_names_an_unknown_field_and_the_one_that_was_meant(kind, key, meant):
    with pytest.raises(Invalid) as caught:
        decode(_envelope(json.dumps({key: 1}).encode(), kind=kind), LIMITS)
    assert [fault.field for fault in caught.value.faults if fault.code == "unknown_field"] == [key]
    assert re.findall(r"Did you mean (\w+)", caught.value.text) == ([meant] if meant else [])


def test_a_text_may_have_the_line_breaks_of_a_browser():
    text = "\n".join(["x"] * 2000)
    body = TICKET | {"description": text.replace("\n", "\r\n")}
    assert decode(_envelope(json.dumps(body).encode(), kind="ticket.opened"), Limits()).description == text


@pytest.mark.parametrize("change", [{"description": "one\rtwo"}, {"subject": "one\r\ntwo"}])
def test_a_lone_carriage_return_and_a_break_in_a_line_are_refused(change):
    with pytest.raises(Invalid, match="control characters"):
        decode(_envelope(json.dumps(TICKET | change).encode(), kind="ticket.opened"), LIMITS)


def test_an_error_gives_the_position_of_an_unknown_field() -> None:
    """Its name is not repeated, because it may be a person's name."""
    body = {"applicant": {"SMITH": 1}, "registration_id": "REG-1", "Robin Example, 1980": 1, "ROBIN": 1}
    with pytest.raises(Invalid) as caught:
        decode(_envelope(json.dumps(body).encode(), kind="registration.submitted"), LIMITS)
    faults = [fault for fault in caught.value.faults if fault.code == "unknown_field"]
    assert [(fault.field, fault.text.partition("; ")[2]) for fault in faults] == [
        ("applicant.(unknown field)", "it is at position 1 in its object"),
        ("(unknown field)", "it is at position 3 in its object"),
        ("(unknown field)", "it is at position 4 in its object"),
    ]
    assert not re.search("robin|smith", repr((caught.value, caught.value.faults)), re.IGNORECASE)


@pytest.mark.parametrize(
    ("change", "sentence"),
    [
        ({"requester_email": "SECRET"}, "is not an email address"),
        ({"subject": "SE\nCRET"}, "contains control characters"),
        (
            {"extra": "SECRET"},
            f"is not a field of this message type; it is at position {len(TICKET) + 1} in its object",
        ),
        (
            {"ticket_id": "SE CRET"},
            "must contain no more than 64 letters, digits, periods, hyphens, colons or underscores, like REG-2026-1",
        ),
        ({"requester_name": 17}, "must be a string"),
    ],
)
def test_a_text_names_the_field_and_contains_no_value(change: dict[str, object], sentence: str) -> None:
    with pytest.raises(Invalid) as caught:
        decode(_envelope(json.dumps(TICKET | change).encode(), kind="ticket.opened"), LIMITS)
    assert [fault.text for fault in caught.value.faults] == [sentence]
    assert caught.value.__cause__ is None
    assert caught.value.__suppress_context__


def test_a_file_is_not_changed() -> None:
    body = b"TH*4.2B*\xff\x00\r\n~"
    message = decode(_file(gzip.compress(body), content_encoding="gzip", file_name="a.dat"), LIMITS)
    assert message == DispensationFileSubmitted(body=body, file_name="a.dat")
    assert encode(message) == (body, ASAP)


@pytest.mark.long
@given(
    kind=st.sampled_from([*kinds(), "no.such"]),
    body=st.binary(max_size=60) | st.recursive(
        st.none() | st.booleans() | st.floats() | st.text(), lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner)
    ).map(lambda value: json.dumps(value).encode()),
    encoding=st.sampled_from(["", "gzip", "x"]),
    content_type=st.sampled_from(["application/json", ASAP, ""]),
)  # fmt: skip
def test_any_other_bytes_cause_our_own_error(kind: str, body: bytes, encoding: str, content_type: str) -> None:
    envelope = Envelope("m1", kind, "portal", body, content_type=content_type, content_encoding=encoding)
    try:
        message = decode(envelope, LIMITS)
    except Permanent as error:
        assert error.code
        assert error.text
    else:
        assert message.kind == kind


def _records(items: bytes) -> bytes:
    return b'{"records":[' + items + b"]}"


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "body"),
    [
        ("dispensation.records_submitted", _records(b",".join([b"{}"] * 300_000))),
        ("dispensation.records_submitted", _records(b",".join([b"1"] * 500_000))),
        ("credential.roster_received", b'{"holders":[' + b",".join([b"{}"] * 40_000) + b"]}"),
        ("ticket.opened", b'{"subject":[' + b",".join([b"{}"] * 300_000) + b"]}"),
        ("ticket.opened", b"{" + b",".join(b'"%x":1' % number for number in range(100_000)) + b"}"),
        ("ticket.opened", b'{"a":' * 200_000),
        ("ticket.opened", b"9" * 1_000_000),
    ],
    ids=["empty records", "numbers for records", "empty holders", "list for text", "unknown fields", "deep", "digits"],
)
def test_a_body_needs_little_memory(kind: str, body: bytes) -> None:
    """Once, a body of 1 MB needed 4 GB, because pydantic collected 300,000 errors."""
    kinds()
    with grows_at_most(50 * 1024 * 1024), pytest.raises(Permanent):
        decode(Envelope("m1", kind, "portal", body), Limits())


@pytest.mark.parametrize(
    ("kind", "field", "value"),
    [
        ("dispensation.zero_reported", "from_on", "0001-01-01"),
        ("credential.changed", "as_of", "0001-01-01T00:00:00Z"),
        ("mail.bounced", "bounced_at", "9999-12-31T23:59:59-14:00"),
    ],
)
def test_impossible_dates_are_refused(kind: str, field: str, value: str) -> None:
    """Some programs write the year 1 where they have no date."""
    sample = json.loads((Path(__file__).parents[3] / "messages" / "samples" / f"{kind}.json").read_text("utf-8"))
    with pytest.raises(Invalid) as caught:
        decode(Envelope("m1", kind, "portal", json.dumps(sample | {field: value}).encode()), Limits())
    assert [fault.field for fault in caught.value.faults] == [field]
