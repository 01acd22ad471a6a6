"""Write, edit and read small Excel workbooks."""

import io
import zipfile

import openpyxl

from messages.files.archives import ArchiveLimits
from messages.files.table_files import open_table
from messages.files.tables import Layout
from tests.helpers.archives import zipped

PEOPLE = Layout("a list of people", ("name", "zip_code"), ("born", "amount"))
HEADER = ["name", "zip_code", "born", "amount"]
LIMITS = ArchiveLimits(bytes_max=1_000_000)
SHEET = "xl/worksheets/sheet1.xml"


def rows_of(content):
    with open_table(io.BytesIO(content), [PEOPLE], LIMITS) as found:
        return list(found.table)


def workbook(*sheets, change=lambda book: None):
    book, file = openpyxl.Workbook(), io.BytesIO()
    for place, rows in enumerate(sheets):
        sheet = book.create_sheet(f"S{place + 1}", place)
        for row in rows:
            sheet.append(row)
    change(book)
    book.save(file)
    return file.getvalue()


def edited(content, old, new, part=SHEET):
    with zipfile.ZipFile(io.BytesIO(content)) as archive:
        parts = {name: archive.read(name) for name in archive.namelist()}
    xml = parts.get(part, b"")
    assert old in xml
    return zipped(parts | {part: xml.replace(old, new)})


def with_row(row):
    return edited(workbook([HEADER]), b"</sheetData>", row.encode() + b"</sheetData>")
