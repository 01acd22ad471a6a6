"""A name is read as it was meant in the encodings that we accept. In others, it gets a warning."""

import io
import random

import pytest

from messages.asap.reader import FileReader
from messages.asap.stream import split_records
from messages.errors import Malformed
from messages.files.text import decode_file
from messages.values.garbled_names import is_garbled
from tests.helpers.asap_files import check, fault_keys, file_of, record, rules

ORDINARY = [
    "García", "MUÑOZ", "MUñOZ", "Renée", "Zoë", "Šimek", "Weiß", "Nguyễn", "Jose\u0301", "李", "O’Neil", "De’andre",
    "Ka‘iulani", "Smith–Jones", "Robert “Bob”", "Cruz\xa0de\xa0la\xa0Peña", "Lebœuf", "McÉvoy", "SIMÕES", "Åsa",
    "Corner Drug®", "Larch™ Pharmacy • Main Street", "Иванов", "Məmmədov",
]  # fmt: skip


@pytest.mark.parametrize("name", ORDINARY)
def test_an_ordinary_name_is_not_garbled(name):
    assert not is_garbled(name)


@pytest.mark.parametrize("encoding", ["mac_roman", "cp850"])
@pytest.mark.parametrize("name", ["Muñoz", "MUÑOZ", "José", "García", "Díaz", "Jesús", "López", "Álvarez", "Zoë"])
def test_a_name_from_another_code_page_is_garbled(name, encoding):
    assert is_garbled(name.encode(encoding).decode("cp1252"))


@pytest.mark.parametrize("field", ["PAT07", "PAT08", "PAT09", "PRE05", "PRE06"])
def test_a_garbled_name_is_accepted_with_a_warning(field):
    text = file_of(record({field: "MUÑOZ"})).decode()
    assert check(text.encode("cp1252")).faults == ()
    faults = check(text.encode("mac_roman")).faults
    assert fault_keys(faults) == {("R27", "warning", field)}
    assert "encoding" in faults[0].message


@pytest.mark.parametrize("field", ["PAT07", "PAT08", "PAT09", "PRE05", "PRE06"])
@pytest.mark.parametrize("name", ["Tr?n", "??c", "JOS?"])
def test_a_question_mark_for_a_letter_gets_the_warning(field, name):
    assert fault_keys(check(file_of(record({field: name}))).faults) == {("R27", "warning", field)}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16", "cp1252"])
@pytest.mark.parametrize(("separator", "terminator"), ["*~", "*§", "\x1d\x1c"])
def test_an_accent_does_not_combine_with_the_terminator_after_it(separator, terminator, encoding):
    text = file_of(record({"PRE06": "JOSÉ"})).decode()
    text = text[: text.index("JOSÉ") + 4] + text[text.index("~", text.index("JOSÉ")) :]
    body = text.replace("*", separator).replace("~", terminator).encode(encoding)
    ((submitted,),) = FileReader(body, rules()).chunks()
    (imported,) = split_records(io.BytesIO(body))
    assert submitted.is_valid
    assert f"{separator}JOSÉ" in submitted.text
    assert f"{separator}JOSÉ" in imported.text


def read_both_ways(body):
    """Return the text of each record, which must be the same in a submission and in an import."""
    submitted = [record.text for chunk in FileReader(body, rules()).chunks() for record in chunk]
    assert submitted == [record.text.partition("~")[2] for record in split_records(io.BytesIO(body))]  # without PHA
    return submitted


@pytest.mark.parametrize("street", [b"12 Calle San Mart\xc3", b"1 O\x92Neil Road", b"\x81\x8d \xff\xfe\xa0"])
@pytest.mark.parametrize("name", ["Trần", "Nguyễn", "GARCÍA", "Álvarez", "Łukasz", "Kovačić", "Šimek", "Иванов", "李"])
def test_a_bad_byte_in_a_street_garbles_no_name(name, street):
    body = file_of(record({"PAT07": name, "PAT12": "STREET"})).replace(b"STREET", street)
    assert check(body).faults == ()
    assert f"*{name}*" in read_both_ways(body)[0]


@pytest.mark.parametrize("name", [b"Nguy\xe1\xbb", b"Jos\xc3", b"GARC\x8dA", "Tomáš\xa0Jan".encode("cp1252")])
def test_a_name_with_a_bad_byte_gets_a_warning(name):
    body = file_of(record({"PAT07": "NAME"})).replace(b"*NAME*", b"*%s*" % name)
    assert fault_keys(check(body).faults) == {("R27", "warning", "PAT07")}


@pytest.mark.parametrize("encoding", ["utf-8", "cp1252", "utf-16"])
@pytest.mark.parametrize(
    "text", ["RENÉ’S", "JOSÉ\xa0LUIS", "ZOË’S", "“JOSÉ”", "MATÚŠ", "CAFÉ®", "Peña\r", "a ÿþ", "Éa Ë"]
)
def test_a_short_text_is_the_same_in_every_encoding(text, encoding):
    assert decode_file(text.encode(encoding)) == text


@pytest.mark.parametrize("name", ["KRÍŽ", "LÍŠKA", "RÚŽICKA", "Úštek", "Ó’Neill", "Ó\xa0Briain"])
def test_a_name_in_windows_1252_does_not_pass_for_utf8(name):
    assert f"*{name}*" in read_both_ways(file_of(record({"PAT07": name})).decode().encode("cp1252"))[0]


@pytest.mark.parametrize(
    "text", ["PeÃ±a", "JOSE\u0301", "KAʻIULANI", "MəMMəDOV", "Mawutɔ", "Kɔku", "TNFα", "Wang王", "김 😀", "Ӓлия ښ"]
)
def test_utf8_is_not_changed(text):
    assert decode_file(text.encode()) == text


def test_any_bytes_give_a_text_that_can_be_stored():
    chance = random.Random(0)
    for _ in range(3000):
        raw = bytes(chance.choices(b"\0AA\x80\x81\xa0\xb0\xc0\xc9\xd8\xed\xfe\xff", k=chance.randrange(12)))
        assert not any("\ud800" <= character <= "\udfff" for character in decode_file(raw))


@pytest.mark.parametrize("padding", [1, 23, 127, 2000])
def test_zero_bytes_after_a_file_are_padding(padding):
    body = file_of(record({"PAT07": "Peña"})).decode().encode("cp1252") + bytes(padding)
    assert "*Peña*" in read_both_ways(body)[0]


def test_a_zero_byte_inside_a_file_is_located():
    body = file_of(record()).replace(b"PAT*", b"PAT*\0")
    assert "Line 4 has a null byte at position 5" in check(body).faults[0].message
    with pytest.raises(Malformed, match="Line 4 has a null byte at position 5"):
        list(split_records(io.BytesIO(body)))


@pytest.mark.parametrize("field", ["PAT07", "PAT08", "PRE05", "PRE06"])
def test_a_placeholder_gets_a_warning_and_a_real_name_gets_none(field):
    for name in ("########", "#N/A", "?????", "Not Given", "xxxx", "Test", "unknown"):
        assert fault_keys(check(file_of(record({field: name}))).faults) == {("R27", "warning", field)}, name
    for name in ("Na", "NULL", "Blank", "O'Neil-Unk", "X"):
        assert check(file_of(record({field: name}))).faults == (), name


@pytest.mark.parametrize("names", [("NULL", "NULL"), ("NA", "NA"), ("NA", "???")])
def test_two_doubtful_names_are_placeholders(names):
    faults = check(file_of(record(dict(zip(("PAT07", "PAT08"), names, strict=True))))).faults
    assert fault_keys(faults) == {("R27", "warning", "PAT07"), ("R27", "warning", "PAT08")}


def test_a_file_may_begin_in_utf8_and_continue_in_windows_1252(monkeypatch):
    monkeypatch.setattr("messages.files.text._BLOCK_BYTES", 100)
    text = file_of(*[record({"PAT07": "Peña", "DSP02": f"RX{number}"}) for number in range(9)]).decode()
    assert read_both_ways(text[:900].encode() + text[900:].encode("cp1252")) == read_both_ways(text.encode())
