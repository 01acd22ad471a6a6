"""The same table gives the same cells, however it was saved. What cannot be read is refused with its cause."""

import gzip
import io

import pytest

from messages.errors import Invalid, Malformed
from messages.files.archives import ArchiveLimits, open_members
from messages.files.tables import LINE_CHARS_MAX, Layout, Table, read_lines
from tests.helpers.archives import zipped

PEOPLE = Layout("a list of people", ("name", "zip_code"), ("town",))
RAW = Layout("a raw list", ("name", "zip_code"), ("town",), is_row_a_line=True)
CLEAN = "name,zip_code,town\nŠimek,06103,Hartford\nPeña,06901,\n"
CELLS = [["Šimek", "06103", "Hartford"], ["Peña", "06901", ""]]
LIMITS = ArchiveLimits(bytes_max=2 * LINE_CHARS_MAX, members_max=2)


def rows_of(content, layout=PEOPLE):
    with open_members(io.BytesIO(content), LIMITS) as members:
        return [row for member in members for row in Table(read_lines(member.stream), [layout])]


FORMS = {
    **{name: CLEAN.encode(name) for name in ("utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "cp1252")},
    **{repr(mark): CLEAN.replace(",", mark).encode() for mark in (";", "\t", "|", " , ")},
    **{repr(end): CLEAN.replace("\n", end).encode() for end in ("\r\n", "\r", "\n\n", "\n,,\n")},
    "two marks": f"\ufeff{CLEAN}".encode("utf-8-sig"),
    "mixed": CLEAN.encode().replace("Š".encode(), b"\x8a"),
    "mixed with a mark": CLEAN.encode("utf-8-sig").replace("Š".encode(), b"\x8a"),
    "zero bytes for empty texts": CLEAN.replace(",\n", ",\0\n").encode("cp1252"),
    "joined": b"name,zip_code,town\n\x8aimek,06103,Hartford\n"
    + "name,zip_code,town\nPeña,06901,\n".encode("utf-8-sig"),
    "title": f"People, by name\n\n{CLEAN}".encode(),
    "footer without a line break": f"{CLEAN}(2 rows)".encode(),
    "header twice": f"{CLEAN}name,zip_code,town\n".encode(),
    "other columns": '"Town","Note","ZIP Code","NAME"\nHartford,"a, b",06103,Šimek\n,,"06901",Peña\n'.encode(),
    "zip": zipped({"a/people.csv": CLEAN, "__MACOSX/a/._people.csv": "\0"}),
    "gzip": gzip.compress(CLEAN.encode(), mtime=0),
}


@pytest.mark.parametrize("layout", [PEOPLE, RAW], ids=["quoted", "raw"])
@pytest.mark.parametrize("form", FORMS)
def test_every_usual_form_gives_the_same_cells(form, layout):
    assert [(row.cells, row.is_whole) for row in rows_of(FORMS[form], layout)] == [(cells, True) for cells in CELLS]


@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("encoding", ["utf-8", "cp1252", "utf-16"])
def test_a_block_may_end_anywhere(encoding, line_end, monkeypatch):
    lines = [f"{word},1{line_end}" for word in ("JOSÉ’S", "Šimek", "O’Neil", "")] * 5
    for block_bytes in range(10, 40):
        monkeypatch.setattr("messages.files.text._BLOCK_BYTES", block_bytes)
        assert list(read_lines(io.BytesIO("".join(lines).encode(encoding)))) == lines


@pytest.mark.parametrize("encoding", ["utf-8", "cp1252", "utf-16-le"])
@pytest.mark.parametrize("accented_lines", [1, 200_000])
def test_accents_are_read_however_late_and_many_they_are(encoding, accented_lines):
    text = "Smith\n" * 200_000 + "Peña é\n" * accented_lines
    assert set(read_lines(io.BytesIO(text.encode(encoding)))) == {"Smith\n", "Peña é\n"}


def test_rows_have_their_line_and_tell_if_cells_are_shifted():
    found = rows_of(b'Title\nname,zip_code\n"two\nlines",1\nDoe, Jo,2\nalone\n')
    assert [(row.line, row.is_whole) for row in found] == [(3, True), (5, False), (6, False)]


def test_a_lone_quotation_mark_in_a_raw_table_is_text():
    found = rows_of(b'name\tzip_code\n"Al\t1\nBo"\t2\n', RAW)
    assert [row.cells[0] for row in found] == ['"Al', 'Bo"']


@pytest.mark.parametrize(
    ("content", "layout", "cause"),
    [
        (b"title\nname;town\n", PEOPLE, "line 2, header: is missing zip_code"),
        (b"name,zip_code,Name\n", PEOPLE, "name twice"),
        (b'name,zip_code\nAl,"1\nBo,2\n', PEOPLE, "line 2, columns: .* quotation mark"),
        (b"name,zip_code,town\nAl,1,x\nBo,2", RAW, "line 3, columns: the file ends"),
    ],
)
def test_a_wrong_table_is_refused_with_its_line(content, layout, cause):
    with pytest.raises(Invalid, match=cause):
        rows_of(content, layout)


REFUSED = {
    r"\.xlsx.*CSV": zipped({"xl/workbook.xml": "", "b": "", "c": ""}),
    r"\.xls\)": b"\xd0\xcf\x11\xe0....",
    "incomplete": zipped({"a": CLEAN})[:-30],
    "corrupted": gzip.compress(CLEAN.encode())[:-9],
    "contains 3 files": zipped(dict.fromkeys("abc", CLEAN)),
    "larger than 2,097,152": zipped({"a": b" " * (LIMITS.bytes_max + 1)}),
    "or uncompressed": gzip.compress(b" " * (LIMITS.bytes_max + 1)),
    "Line 1 has more": b"x" * (LINE_CHARS_MAX + 1),
    "Line 3 ends in the middle of a character": CLEAN.encode("utf-16")[:-1],
    "Line 2 ends in the middle of a character": "name,zip_code,town\nAl,06103,San José".encode()[:-1],
    "Line 4 contains a null byte": CLEAN.encode() + b"\0\0",
    "name of a file in the archive": zipped({"Peña.csv": CLEAN}).replace("Peña".encode(), b"Pe\xf1as"),
}


@pytest.mark.parametrize("cause", REFUSED)
def test_what_is_no_readable_text_is_refused_with_its_cause(cause):
    with pytest.raises(Malformed, match=cause):
        rows_of(REFUSED[cause])
