"""A name is read as it was meant in the encodings that we accept. In others, it gets a warning."""

import io

import pytest

from messages.asap.reader import FileReader
from messages.asap.stream import split_records
from messages.values.garbled_names import is_garbled
from tests.helpers.asap_files import check, fault_keys, file_of, record, rules

ORDINARY = [
    "García", "MUÑOZ", "MUñOZ", "Renée", "Zoë", "Šimek", "Weiß", "Nguyễn", "Jose\u0301", "李", "O’Neil", "De’andre",
    "Ka‘iulani", "Smith–Jones", "Robert “Bob”", "Cruz\xa0de\xa0la\xa0Peña", "Lebœuf", "McÉvoy", "SIMÕES", "Åsa",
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
