"""Decoding keeps each letter whole, and refuses only what no system would write as text."""

import io
import random

import pytest

from messages.codec import Limits, decode
from messages.envelope import JSON, Envelope
from messages.errors import Malformed
from messages.files.tables import read_lines
from messages.files.text import decode_file
from messages.redaction import describe_redacted_body
from tests.helpers.asap_files import check, file_of, record


@pytest.fixture
def low_limit(monkeypatch):
    """Leave only the allowance for each block, so that a small file shows what a file of any size would get."""
    monkeypatch.setattr("messages.files.text._RUNS_MAX", 0)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_any_number_of_byte_order_marks_is_left_out(encoding):
    text = file_of(record()).decode()
    body = f"\ufeff\ufeff{text}".encode(encoding)
    assert (decode_file(body), check(body).faults) == (text, ())


@pytest.mark.parametrize("encoding", ["utf-8", "cp1252"])
@pytest.mark.parametrize("spaces", [1, 2, 3])
@pytest.mark.parametrize("name", ["Côté", "CÔTÉ", "Colà", "Bardají", "Miró"])
def test_no_break_spaces_do_not_combine_with_an_accent(name, spaces, encoding):
    text = name + "\xa0" * spaces + "*"
    assert decode_file(text.encode(encoding)) == text


@pytest.mark.parametrize("text", ["젠", "박젠", "Jen 젠", "頠"])
def test_a_letter_with_the_bytes_of_two_such_spaces_is_kept(text):
    assert decode_file(text.encode()) == text


@pytest.mark.parametrize("text", ["李小龍" * 30, "😀é" * 30, "Иванов " * 30])
def test_a_block_never_ends_inside_a_letter(text, monkeypatch):
    for block_bytes in range(8, 20):
        monkeypatch.setattr("messages.files.text._BLOCK_BYTES", block_bytes)
        assert decode_file(text.encode()) == text


@pytest.mark.parametrize(("text", "lost_bytes"), [("José", 1), ("JOSÉ", 1), ("Nguyễ", 1), ("Trần,Nguyễ", 2), ("李", 1)])
def test_a_table_that_ends_inside_a_letter_is_truncated(text, lost_bytes):
    with pytest.raises(Malformed, match="truncated"):
        list(read_lines(io.BytesIO(text.encode()[:-lost_bytes])))


@pytest.mark.parametrize("encoding", ["utf-8", "cp1252"])
@pytest.mark.parametrize("text", ["José", "JOSÉ", "MÄKELÄ", "Peña,IRMÃ", "Tomá"])
def test_a_table_may_end_with_an_accent(text, encoding):
    assert list(read_lines(io.BytesIO(text.encode(encoding)))) == [text]


@pytest.mark.usefixtures("low_limit")
@pytest.mark.parametrize("encoding", ["utf-8", "cp1252"])
def test_a_file_of_any_size_may_have_accents_everywhere_and_in_its_delimiters(encoding):
    records = [record({"PAT07": "MUÑOZ PEÑA", "PAT08": "JOSÉ ÁNGEL"})] * 600
    text = file_of(*records).decode().replace("*", "¦").replace("~", "§")
    assert decode_file(text.encode(encoding)) == text


@pytest.mark.usefixtures("low_limit")
@pytest.mark.parametrize(
    "junk",
    [b"\xe9 " * 20_000, b"\xc0\x80" * 20_000, b"\xff" * 20_000, random.Random(0).randbytes(20_000)],
    ids=["single letters", "Java's null", "erased flash", "random"],
)
def test_corrupted_data_is_refused_by_every_reader(junk):
    body = b'{"subject": "%s"}' % junk
    envelope = Envelope(sender="portal", message_id="1", kind="ticket.opened", content_type=JSON, body=body)
    with pytest.raises(Malformed, match="corrupted"):
        decode(envelope, Limits())
    assert describe_redacted_body(body) == [("body", f"{len(body)} bytes, not JSON")]
    (fault,) = check(file_of(record()) + junk).faults
    assert "corrupted" in fault.message


def test_a_damaged_sector_does_not_fail_the_whole_text():
    assert decode_file(b"Damaged: " + random.Random(0).randbytes(4096) + " Peña".encode()).endswith(" Peña")
