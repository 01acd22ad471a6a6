"""The same data gives the same values in every form in which it can be saved: as text, as a workbook, in an archive."""

import csv
import gzip
import io
import json
import random
import zipfile
from datetime import date, datetime
from pathlib import Path

import pytest
from openpyxl.utils.datetime import CALENDAR_MAC_1904

from messages import codec
from messages.envelope import JSON, Envelope
from messages.errors import Malformed
from messages.files import workbooks
from messages.files.archives import unpack_single_file
from messages.files.documents import parse_toml
from messages.files.table_files import open_table
from messages.message import kinds
from messages.samples import load_sample
from tests.helpers.archives import zipped
from tests.unit.messages.workbooks import HEADER, LIMITS, PEOPLE, edited, rows_of, with_row, workbook

ENCODINGS = ("utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "cp1252")
NAMES = ("Šimek", "Peña", "O’Neil", "Roe, Jr.", 'Al "Red" Lee', "a;b|c", "two\nlines", "N/A", "Lœb")


def untidy(people, chance):
    order = chance.sample(range(5), 5)
    spell = chance.choice([str, str.upper, lambda name: f" {name.replace('_', ' ').title()} "])
    rows = [[[*row, "note"][place] for place in order] for row in ([*map(spell, HEADER)], *people)]
    for _ in range(chance.randrange(3)):
        rows.insert(chance.randrange(len(rows) + 1), chance.choice([[], [""] * 5]))
    return [["People, by name"]] * chance.randrange(3) + rows


def as_text(rows, chance):
    text, separator = io.StringIO(newline=""), chance.choice(",;\t|")
    end, quoting = chance.choice(["\n", "\r\n"]), chance.choice([csv.QUOTE_MINIMAL, csv.QUOTE_ALL])
    text.write(chance.choice(["", f"sep={separator}{end}"]))
    csv.writer(text, delimiter=separator, lineterminator=end, quoting=quoting).writerows(rows)
    return text.getvalue().encode(chance.choice(ENCODINGS))


def as_workbook(rows, chance):
    def as_excel_stores_it(book):
        if chance.random() < 0.5:
            book.epoch = CALENDAR_MAC_1904
        for cell in (cell for row in book["S2"] for cell in row):
            if isinstance(cell.value, str) and cell.value.isdigit():
                cell.value, cell.number_format = int(cell.value), "00000"

    return workbook([["Notes"]], rows, change=as_excel_stores_it)


def in_any_archive(content, name, chance):
    of_macos = {f"out/{name}": content, "out/": b"", f"__MACOSX/out/._{name}": b"\0", "out/Thumbs.db": b"\0"}
    return chance.choice([content, gzip.compress(content), zipped({name: content}), zipped(of_macos)])


@pytest.mark.long
@pytest.mark.parametrize(("save", "name", "seeds"), [(as_text, "a.CSV", 300), (as_workbook, "a.xlsx", 20)])
def test_a_table_is_the_same_in_every_form(save, name, seeds):
    for seed in range(seeds):
        chance = random.Random(seed)
        people = [
            [
                chance.choice(NAMES),
                f"{chance.randrange(20_000):05}",
                date.fromordinal(chance.randrange(700_000, 740_000)),
                chance.choice([30, 0.5, 7.25, 1200]),
            ]
            for _ in range(chance.randrange(1, 6))
        ]
        rows = rows_of(in_any_archive(save(untidy(people, chance), chance), name, chance))
        assert [(row.cells, row.is_whole) for row in rows] == [([*map(str, one)], True) for one in people], seed


def test_a_workbook_that_libreoffice_saved():
    """The second ZIP code has no format, so its zero is lost. The first amount is the formula 0.1+0.2."""
    file = Path(__file__).parents[2] / "samples" / "tables" / "saved-by-libreoffice.xlsx"
    with file.open("rb") as opened, open_table(opened, [PEOPLE], LIMITS) as found:
        assert (found.name, found.left_out) == ("sheet People", ("sheet Notes",))
        assert [(row.line, row.cells) for row in found.table] == [
            (4, ["Šimek", "06103", "1928-01-31", "0.3"]),
            (5, ["Peña", "6901", "2020-02-29", "99901000101"]),
        ]


@pytest.mark.parametrize(
    ("value", "number_format", "text"),
    [
        (61031234, r"00000\-0000", "06103-1234"),
        (6103, r"[<=99999]00000;00000\-0000", "06103"),
        (1200, "#,##0.00", "1200"),
        (0.00001, "General", "0.00001"),
        (1234567890123456789, "0", "1.23456789012346E+18"),
        (datetime.fromisoformat("2026-01-31T10:30"), "m/d/yy h:mm", "2026-01-31T10:30:00"),
        (True, "General", "true"),
        ("a_x000D_\nb", "General", "a\r\nb"),
    ],
)
def test_a_cell_is_read_as_it_is_meant(value, number_format, text):
    def formatted(book):
        book["S1"]["B2"].number_format = number_format

    assert rows_of(workbook([HEADER, ["Al", value]], change=formatted))[0].cells[1] == text


def test_rows_beyond_the_size_that_a_sheet_states_are_read():
    assert len(rows_of(edited(workbook([HEADER, ["Al", 1], ["Bo", 2]]), b'ref="A1:D3"', b'ref="A1:A1"'))) == 2


def test_marks_that_exports_add_are_no_data():
    content = 'sep=:\nname:zip_code\nAl:="06103"\n\ufeffname:zip_code\nBo:06901\n\x1a'.encode()
    assert [(row.line, row.cells[1]) for row in rows_of(content)] == [(3, "06103"), (5, "06901")]


def test_a_no_break_space_is_a_blank():
    assert rows_of(b"name,zip_code\nDe\xa0Leon,06103\xa0\n")[0].cells[:2] == ["De Leon", "06103"]


def test_other_files_of_an_archive_are_named():
    with open_table(io.BytesIO(zipped({"a.csv": "name,zip_code", "b.zip": "PK"})), [PEOPLE], LIMITS) as found:
        assert found.left_out == ("b.zip",)


TABLE = [HEADER, ["Secret", 1]]
REFUSED = {
    r"2 tables \(sheet S1; sheet S2\)": lambda: workbook(TABLE, TABLE),
    "sheet S2: line 1, header: is missing zip_code": lambda: workbook([["Notes"]], [["name"]]),
    "no visible sheet": lambda: workbook([]),
    "Line 2, column B has a formula": lambda: workbook([HEADER, ["Secret", "=1+1"]]),
    "workbook is corrupted": lambda: edited(workbook(TABLE), b"<v>1</v>", b"<v>Secret</v>"),
    "corrupted or incomplete. Open": lambda: edited(
        workbook(TABLE), b"<worksheet", b'<!DOCTYPE a [<!ENTITY b "Secret">]><worksheet'
    ),
    "1,000,000 bytes when uncompressed": lambda: edited(workbook(TABLE), b"<row", b" " * 600_000 + b"<row"),
    "more than 1,000 rows": lambda: edited(workbook(TABLE), b'<row r="2"', b'<row r="2000000000"'),
}


@pytest.mark.parametrize("cause", REFUSED)
def test_a_workbook_is_refused_with_its_cause_and_without_a_value(cause, monkeypatch):
    monkeypatch.setattr(workbooks, "ROWS_MAX", 1000)
    with pytest.raises(Malformed, match=cause) as refused:
        rows_of(REFUSED[cause]())
    assert "Secret" not in refused.value.text


@pytest.mark.parametrize(
    "cell",
    [
        '<x:c r="B2" xmlns:x="http://schemas.openxmlformats.org/spreadsheetml/2006/main"><x:f>1+1</x:f></x:c>',
        '<c t="n" r="B2"><f>1+1</f><v/></c>',
        "<c><f>1+1</f></c>",
        "<c r='B2'>\n <f>1+1</f>\n <v></v>\n</c>",
        '<c r="B2"><f t="shared" si="0"/></c>',
        '<c r="B2" t="str"><f>TEXT(A2,"0")</f></c>',
    ],
)
def test_a_formula_without_a_result_is_found_however_it_is_written(cell):
    with pytest.raises(Malformed, match="Line 2, column B has a formula"):
        rows_of(with_row(f"<row><c><v>1</v></c>{cell}</row>"))


def test_the_result_of_a_formula_may_be_zero_or_an_empty_text():
    (row,) = rows_of(with_row('<row><c><f>1-1</f><v>0</v></c><c t="str"><f>""</f><v/></c></row>'))
    assert row.cells[:2] == ["0", ""]


@pytest.mark.parametrize("order", ["DAB", "ADB", "BAD"])
def test_the_cells_of_a_row_may_be_stored_in_any_order(order):
    cells = "".join(f'<c r="{column}2"><v>{ord(column)}</v></c>' for column in order)
    (row,) = rows_of(with_row(f'<row r="2">{cells}</row>'))
    assert (row.cells, row.is_whole) == (["65", "66", "", "68"], True)


PRINT_TITLES = (
    b'<definedNames><definedName name="_xlnm.Print_Titles" localSheetId="0">#N/A</definedName></definedNames>'
)


@pytest.mark.parametrize(
    ("part", "old", "new"),
    [
        ("xl/styles.xml", b"</fills>", b"<fill/></fills>"),
        ("xl/styles.xml", b'<color theme="1"', b'<color rgb="#FFCC00"'),
        ("xl/styles.xml", b'<family val="2"', b'<family val="34"'),
        ("xl/styles.xml", b"</cellXfs>", b'<xf><alignment vertical="middle"/></xf></cellXfs>'),
        ("xl/workbook.xml", b"<definedNames />", PRINT_TITLES),
        ("docProps/core.xml", b"</dcterms:created>", b"?</dcterms:created>"),
        ("docProps/custom.xml", b"", b"<Properties><property/></Properties>"),
    ],
)
def test_the_decoration_of_a_workbook_does_not_matter(part, old, new):
    def format_zip_code(book):
        book["S1"]["B2"].number_format = "00000"

    content = workbook([HEADER, ["Al", 6103, date(1970, 1, 31)]], change=format_zip_code)
    assert rows_of(edited(content, old, new, part))[0].cells == ["Al", "06103", "1970-01-31", ""]


def test_a_chart_sheet_is_skipped():
    assert len(rows_of(workbook(TABLE, change=lambda book: book.create_chartsheet()))) == 1


def test_strict_open_xml_is_named():
    usual, strict = b"schemas.openxmlformats.org/officeDocument/2006", b"purl.oclc.org/ooxml/officeDocument"
    with zipfile.ZipFile(io.BytesIO(workbook(TABLE))) as archive:
        parts = {name: archive.read(name).replace(usual, strict) for name in archive.namelist()}
    with pytest.raises(Malformed, match=r"Strict Open XML.*save it as"):
        rows_of(zipped(parts))


def test_an_archive_stands_for_its_only_file():
    assert unpack_single_file(zipped({"a/b.json": "{}", "__MACOSX/a/._b.json": "\0"}), LIMITS) == b"{}"
    with pytest.raises(Malformed, match="contains 2 files"):
        unpack_single_file(zipped({"a": "", "b": ""}), LIMITS)


def decoded(kind, body):
    envelope = Envelope(message_id="m1", kind=kind, sender="portal", body=body, content_type=JSON)
    return codec.decode(envelope, codec.Limits())


@pytest.mark.parametrize("encoding", ENCODINGS[1:])
def test_json_and_toml_are_the_same_in_every_encoding(encoding):
    ticket = json.loads(load_sample(kinds()["ticket.opened"])) | {"subject": "Šimek’s “fill”"}
    text = json.dumps(ticket, ensure_ascii=False, indent=2).replace("\n", "\r\n")
    assert decoded("ticket.opened", text.encode(encoding)) == decoded("ticket.opened", text.encode())
    assert parse_toml('name = "Šimek’s"\r\n'.encode(encoding)) == {"name": "Šimek’s"}


@pytest.mark.parametrize(
    ("body", "cause"),
    [
        ('{\n "a": "Secret",\n}', "trailing comma at line 3 column 1"),
        ('{"a": "Peña" "b": "Secret"}', "expected `,` or `}` at line 1 column 15"),
        ('{"a": “Secret”}', "expected value at line 1 column 7"),
        ('{"a": "C:\\Secret"}', "invalid escape at line 1"),
        ('{"a": "Secret"', "EOF while parsing an object"),
        (" ", "EOF while parsing a value"),
    ],
)
@pytest.mark.parametrize("padding", [0, 70_000])
def test_wrong_json_gets_its_cause_and_place(body, cause, padding):
    with pytest.raises(Malformed, match=cause) as refused:
        decoded("ticket.opened", (body + " " * padding).encode("utf-16"))
    assert (refused.value.code, "Secret" in refused.value.text) == ("not_json", False)


def test_wrong_toml_gets_its_place_only():
    with pytest.raises(Malformed, match=r"^The file is not valid TOML: at line 2, column 8\.$"):
        parse_toml(b"[Secret]\n[Secret]\n")
