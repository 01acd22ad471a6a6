"""A workbook is refused before its first row, with the true cause, and no rows are left out in silence."""

import bz2
import csv
import gzip
import io
import lzma
import tarfile
import tracemalloc
import zipfile
from importlib import resources

import pytest

from handlers.drugs.table import DrugFiles
from messages.errors import Malformed, Permanent
from messages.files import workbooks
from messages.files.archives import ArchiveLimits
from messages.files.table_files import open_table
from messages.files.tables import Layout
from tests.helpers.archives import zipped
from tests.unit.messages.workbooks import HEADER, PEOPLE, SHEET, rows_of, with_row, workbook
from workers.cli.program_staff.drug_loads import read_stream

LIMITS = ArchiveLimits(2**30)
ROW = ["Secret", "06103", "1970-01-31", 30]
MANY = 20_000_000


def parts_in(content):
    with zipfile.ZipFile(io.BytesIO(content)) as archive:
        return {name: archive.read(name) for name in archive.namelist()}


def with_shared(entries, row=""):
    """Return a workbook whose shared texts are not where Excel puts them."""
    parts = parts_in(with_row(row))
    link = '<Relationship Id="texts" Type="a/sharedStrings" Target="texts.xml"/></Relationships>'
    links = parts["xl/_rels/workbook.xml.rels"].replace(b"sharedStrings", b"unused")
    links = links.replace(b"</Relationships>", link.encode())
    return zipped(parts | {"xl/_rels/workbook.xml.rels": links, "xl/texts.xml": f"<sst>{entries}</sst>"})


def left_out_of(content, layout=PEOPLE):
    with open_table(io.BytesIO(content), [layout], LIMITS) as found:
        return found.left_out


def with_inline_header(content):
    header = "".join(f'<c t="inlineStr"><is><t>{name}</t></is></c>' for name in HEADER)
    parts = parts_in(content)
    rest = parts[SHEET].partition(b"</row>")[2]
    return zipped(parts | {SHEET: f"<worksheet><sheetData><row>{header}</row>".encode() + rest})


def inline(text):
    return f'<row><c t="inlineStr"><is>{text}</is></c></row>'


LONG, USE = f"<si><t>{'x' * 600_000}</t></si>", '<c t="s"><v>0</v></c>'
PAST_A_LIMIT = {
    "empty cells": ("16,384 cells in a row", lambda: with_row(f"<row>{'<c/>' * (MANY // 4)}</row>")),
    "one cell again and again": (
        "16,384 cells in a row",
        lambda: with_row("<row>" + '<c r="A2"/>' * 20_000 + "</row>"),
    ),
    "a far column": ("16,384 cells in a row", lambda: with_row('<row><c r="ZZZ2"/></row>')),
    "gaps": ("50,000,000 cells in a sheet", lambda: with_row('<row><c r="XFD2"/></row>' * 3100)),
    "a far row": ("1,048,576 rows", lambda: with_row('<row r="2000000000"/>')),
    "a long cell": ("characters in a cell", lambda: with_row(inline(f"<t>{'x' * MANY}</t>"))),
    "many runs": ("characters in a cell", lambda: with_row(inline(f"<r><t>{'x' * 50_000}</t></r>" * 400))),
    "a long shared text": ("characters in a cell", lambda: with_shared(f"<si><t>{'x' * MANY}</t></si>")),
    "many shared texts": ("bytes of unique text", lambda: with_shared(LONG * 112)),
    "a text shared in a row": ("characters in a row", lambda: with_shared(LONG, f"<row>{USE * 9000}</row>")),
    "a text shared by rows": ("characters in a sheet", lambda: with_shared(LONG, f"<row>{USE}</row>" * 1000)),
    "a long tag": ("corrupted", lambda: with_row(f'<row a="{"x" * MANY}"/>')),
    "deep": ("corrupted", lambda: with_row("<a>" * 500_000 + "</a>" * 500_000)),
    "many names": ("corrupted", lambda: with_row("".join(f"<a{number}/>" for number in range(200_000)))),
    "rows out of order": ("corrupted", lambda: with_row('<row r="3"/><row r="2"/>')),
    "a missing sheet": (
        "corrupted",
        lambda: zipped({name: part for name, part in parts_in(workbook([ROW], [HEADER])).items() if name != SHEET}),
    ),
}


@pytest.mark.long
@pytest.mark.parametrize("case", PAST_A_LIMIT)
def test_a_workbook_is_refused_before_its_first_row_and_in_little_memory(case):
    cause, make = PAST_A_LIMIT[case]
    content = with_inline_header(make()) if "shared" in case else make()
    left_out_of(workbook([HEADER]))  # the first workbook imports modules
    tracemalloc.start()
    try:
        with pytest.raises(Malformed, match=cause):
            left_out_of(content)
        assert tracemalloc.get_traced_memory()[1] < MANY / 2
    finally:
        tracemalloc.stop()


def test_too_many_cells_are_refused_without_parsing_them(monkeypatch):
    monkeypatch.setattr(workbooks, "CELLS_MAX", 1000)
    with pytest.raises(Malformed, match="1,000 cells in a sheet"):
        left_out_of(with_row("<row></broken>" + "<c/>" * 1001))


def test_the_workbooks_of_an_archive_share_the_memory_for_texts(monkeypatch):
    monkeypatch.setattr(workbooks, "HELD_BYTES_MAX", 1_000_000)
    content = with_inline_header(with_shared(LONG))
    assert left_out_of(zipped({"a.xlsx": content})) == ()
    with pytest.raises(Malformed, match="500,000 bytes of unique text"):
        left_out_of(zipped({"a.xlsx": content, "b.xlsx": content}))


@pytest.mark.parametrize(
    "rename", [lambda name: name.replace("/", "\\"), lambda name: name.replace("xl/", ""), str.upper, "/{}".format]
)
def test_parts_are_found_under_the_names_that_other_programs_give_them(rename):
    parts = parts_in(workbook([HEADER, ROW]))
    if rename("xl/a") == "a":
        parts = {name: part.replace(b"xl/", b"") for name, part in parts.items()}
    (row,) = rows_of(zipped({rename(name): part for name, part in parts.items()}))
    assert row.cells == [*map(str, ROW)]


def test_a_text_is_its_runs_without_pronunciation_or_a_stale_value():
    text = "<r><t>De </t></r><r><t>Leon_x005F_x000D_</t></r><rPh><t>a</t></rPh><rPh><r><t>b</t></r></rPh>"
    (row,) = rows_of(with_row(f'<row><c t="inlineStr" s=""><v>1</v><is>{text}</is></c></row>'))
    assert row.cells[0] == "De Leon_x000D_"


def hiding(title, state="hidden"):
    return lambda book: setattr(book[title], "sheet_state", state)


WOULD_LOSE_ROWS = {
    "sheet S2 has rows, but does not have the header of sheet S1": lambda: workbook([HEADER, ROW], [ROW]),
    "sheet S1 has rows": lambda: workbook([["Page 2"], ROW, ROW], [HEADER, ROW]),
    "sheet S3 has rows": lambda: workbook([HEADER], [["Notes"]], [["name", "zip", "born", "amount"], ROW]),
    "hidden sheet S2 has rows": lambda: workbook([HEADER, ROW], [ROW], change=hiding("S2")),
    "hidden sheet S2: This sheet contains a table": lambda: workbook([HEADER, ROW], [HEADER, ROW], change=hiding("S2")),
    "hidden sheet S3: This sheet contains": lambda: workbook(
        [["Notes"]], [], [HEADER, ROW], change=hiding("S3", "veryHidden")
    ),
    "b.csv has rows": lambda: zipped({"a.csv": "name,zip_code\n", "b.csv": "Secret,06103,1970-01-31\n"}),
}


@pytest.mark.parametrize("cause", WOULD_LOSE_ROWS)
def test_rows_are_never_left_out(cause):
    with pytest.raises(Malformed, match=cause) as refused:
        left_out_of(WOULD_LOSE_ROWS[cause]())
    assert "Secret" not in refused.value.text


@pytest.mark.parametrize(
    "other",
    [
        [["Extracted on", "2026-01-31"], ["Rows", 1200]],
        [["Column", "Type", "Length"], ["born", "date", 10]],
        [["Total", "=SUM(S1!D:D)"]],
    ],
)
def test_notes_and_other_tables_are_only_named(other):
    layout = Layout("people", tuple(HEADER))
    assert left_out_of(workbook([HEADER, ROW], other, change=hiding("S2")), layout) == ("hidden sheet S2",)


def tarred():
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        archive.addfile(tarfile.TarInfo("a.csv"))
    return packed.getvalue()


FORMS = {
    "7-Zip": b"7z\xbc\xaf\x27\x1c\0\4",
    "RAR": b"Rar!\x1a\x07\x01\0",
    "xz": lzma.compress(b"name", preset=0),
    "bzip2": bz2.compress(b"name"),
    "Zstandard": b"\x28\xb5\x2f\xfd\0",
    "tar archive": tarred(),
    r"\.tar": gzip.compress(tarred()),
    r"\.xls\)": gzip.compress(b"\xd0\xcf\x11\xe0\0"),
    r"\.xlsb": zipped({"xl/workbook.bin": ""}),
    r"\.ods": zipped({"mimetype": "", "content.xml": ""}),
    "PDF": b"%PDF-1.7\n",
}


@pytest.mark.parametrize("form", FORMS)
def test_a_form_that_is_not_read_is_named(form):
    with pytest.raises(Malformed, match=f"^This is .*{form}"):
        rows_of(FORMS[form])


def test_a_hidden_sheet_of_drugs_is_neither_loaded_nor_left_out():
    with resources.files("workers").joinpath("cli", "example_drugs.csv").open() as file:
        drugs = list(csv.reader(file))
    content = workbook(drugs[:2], [drugs[0], *drugs[2:]], change=hiding("S2"))
    with pytest.raises(Permanent, match="hidden sheet S2: This sheet contains a table"):
        read_stream(io.BytesIO(content), "drugs.xlsx", DrugFiles(11), quiet=True)
