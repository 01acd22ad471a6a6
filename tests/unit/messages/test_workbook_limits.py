"""A workbook is refused before its first row, with the true cause, and no rows are left out in silence."""

import bz2
import csv
import gzip
import io
import lzma
import tarfile
import zipfile
from importlib import resources

import pytest
from openpyxl.xml.constants import SHEET_MAIN_NS

from frontends.cli.program_staff.drug_loads import read_stream
from handlers.drugs.table import DrugFiles
from messages.errors import Malformed, Permanent
from messages.files import workbooks
from messages.files.archives import ArchiveLimits
from messages.files.table_files import open_table
from messages.files.tables import Layout
from tests.helpers.archives import zipped
from tests.unit.messages.workbooks import HEADER, PEOPLE, SHEET, rows_of, with_row, workbook

LIMITS = ArchiveLimits(2**30)
ROW = ["Secret", "06103", "1970-01-31", 30]


def parts_in(content):
    with zipfile.ZipFile(io.BytesIO(content)) as archive:
        return {name: archive.read(name) for name in archive.namelist()}


def left_out_of(content, layout=PEOPLE):
    with open_table(io.BytesIO(content), [layout], LIMITS) as found:
        return found.left_out


def with_shared_texts(texts, rows=""):
    parts = parts_in(with_row(rows))
    kind = "application/vnd.openxmlformats-officedocument.spreadsheetml.sharedStrings+xml"
    entry = f'<Override PartName="/xl/texts.xml" ContentType="{kind}"/>'
    parts["[Content_Types].xml"] = parts["[Content_Types].xml"].replace(b"<Override", f"{entry}<Override".encode(), 1)
    items = "".join(f"<si><t>{text}</t></si>" for text in texts)
    return zipped(parts | {"xl/texts.xml": f'<sst xmlns="{SHEET_MAIN_NS}">{items}</sst>'})


def with_part(name, old, new):
    parts = parts_in(workbook([HEADER]))
    assert old in parts[name]
    return zipped(parts | {name: parts[name].replace(old, new + old, 1)})


HELD = "2,000,000 bytes of texts and formats"
LONG, USE = "x" * 600_000, '<c t="s"><v>0</v></c>'
PAST_A_LIMIT = {
    "a wide row": (HELD, lambda: with_row(f"<row>{'<c/>' * 20_000}</row>")),
    "a long cell": (HELD, lambda: with_row(f'<row><c t="inlineStr"><is><t>{LONG * 4}</t></is></c></row>')),
    "many rows": (HELD, lambda: with_row('<row ht="9"/>' * 20_000)),
    "long shared texts": (HELD, lambda: with_shared_texts([LONG] * 4)),
    "many shared texts": (HELD, lambda: with_shared_texts(range(30_000))),
    "many styles": (HELD, lambda: with_part("xl/styles.xml", b"</cellXfs>", b"<xf/>" * 4000)),
    "two workbooks": (
        "1,000,000 bytes",
        lambda: zipped({f"{name}.xlsx": with_shared_texts([LONG] * 2) for name in "ab"}),
    ),
    "a text shared in a row": ("characters in a row", lambda: with_shared_texts([LONG], f"<row>{USE * 2}</row>")),
    "a text shared by rows": ("characters in a sheet", lambda: with_shared_texts([LONG], f"<row>{USE}</row>" * 1000)),
    "entities": ("corrupted", lambda: with_part(SHEET, b"<worksheet", b"<!DOCTYPE worksheet>")),
    "rows out of order": ("corrupted", lambda: with_row('<row r="3"/><row r="2"/>')),
    "gaps": ("100,000 cells in a sheet", lambda: with_row('<row><c r="XFD2"/></row>' * 7)),
    "a far row": ("1,048,576 rows", lambda: with_row('<row r="2000000000"/>')),
    "a missing sheet": (
        "corrupted",
        lambda: zipped({name: part for name, part in parts_in(workbook([ROW], [HEADER])).items() if name != SHEET}),
    ),
}


@pytest.mark.parametrize("case", PAST_A_LIMIT)
def test_a_workbook_is_refused_before_its_first_row(case, monkeypatch):
    monkeypatch.setattr(workbooks, "CELLS_MAX", 100_000)
    monkeypatch.setattr(workbooks, "HELD_BYTES_MAX", 2_000_000)
    cause, make = PAST_A_LIMIT[case]
    with pytest.raises(Malformed, match=cause):
        left_out_of(make())


def test_cells_that_were_read_and_files_that_are_never_read_need_no_memory(monkeypatch):
    monkeypatch.setattr(workbooks, "HELD_BYTES_MAX", 500_000)
    row = f'<row>{USE}<c t="inlineStr"><is><t>{"x" * 400}</t></is></c></row>'
    parts = parts_in(with_shared_texts(range(1000), row * 1000)) | {"xl/media/logo.png": bytes(400_000)}
    assert len(rows_of(zipped(parts))) == 1000


def test_a_text_is_its_runs_without_pronunciation_or_a_stale_value():
    text = "<r><t>De </t></r><r><t>Leon_x005F_x000D_</t></r><rPh sb='0' eb='1'><t>a</t></rPh>"
    (row,) = rows_of(with_row(f'<row><c t="inlineStr"><v>1</v><is>{text}</is></c></row>'))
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
    with resources.files("frontends").joinpath("cli", "example_drugs.csv").open() as file:
        drugs = list(csv.reader(file))
    content = workbook(drugs[:2], [drugs[0], *drugs[2:]], change=hiding("S2"))
    with pytest.raises(Permanent, match="hidden sheet S2: This sheet contains a table"):
        read_stream(io.BytesIO(content), "drugs.xlsx", DrugFiles(11), quiet=True)
