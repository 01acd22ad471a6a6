"""Read each sheet of an Excel workbook (.xlsx) as tab-separated lines. A line's number equals its row's number."""

import warnings
import zipfile
from collections.abc import Generator, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from typing import IO, Any, Final, NamedTuple

from messages.errors import Malformed
from messages.files.archives import ArchiveLimits
from messages.files.tables import LINE_CHARS_MAX
from messages.files.workbook_archive import WorkbookArchive, XmlScan, build_size_error
from messages.files.workbook_cells import format_cell

UNPACKED_BYTES_MAX: Final = 512 * 1024 * 1024
"""About 400,000 rows of 30 columns, which take minutes to read. CSV is many times faster."""
HELD_BYTES_MAX: Final = 192 * 1024 * 1024
"""The estimated memory for reading it once. This is enough for 500,000 rows that each have a text of their own."""
ROWS_MAX: Final = 1_048_576
"""Excel's own limit. A row states its number, so a tiny file could claim billions."""
CELLS_MAX: Final = 50_000_000
"""Gaps count, too: one cell in Excel's last column makes a row of 16,384."""
_STYLES: Final = "xl/styles.xml"
_STRICT: Final = b"http://purl.oclc.org/ooxml/"
"""Begins the types of relationships in Strict Open XML, in which openpyxl finds no sheets."""


class Worksheet(NamedTuple):
    """A sheet that has any text."""

    title: str
    lines: Iterator[str]
    is_hidden: bool


@contextmanager
def open_worksheets(
    file: IO[bytes], limits: ArchiveLimits, *, workbook_count: int = 1
) -> Iterator[Sequence[Worksheet]]:
    """Provide every sheet that has any text, even if hidden. ``workbook_count`` workbooks share the limits.

    Raises:
        Malformed: the workbook exceeds a limit or is damaged. This can also be raised while reading.
    """
    with ExitStack() as stack:
        with _translate_errors():
            archive = stack.enter_context(WorkbookArchive(file, HELD_BYTES_MAX // workbook_count))
            _check_archive(archive, min(limits.bytes_max // workbook_count, UNPACKED_BYTES_MAX))
            sheets = []
            for sheet, scan in _load_sheets(archive):
                is_hidden = sheet.sheet_state != "visible"
                if scan.uncalculated and not is_hidden:
                    raise Malformed(
                        f"sheet {sheet.title}: {scan.uncalculated} has a formula without a result. "
                        "Open the workbook in Excel and save it again."
                    )
                # openpyxl ends a row at the cell that is stored last, unless it is given a width.
                width = scan.width if scan.has_unordered_cells else None
                if _count_filled_cells(sheet.iter_rows(max_col=width)) or scan.uncalculated:
                    lines = stack.enter_context(closing(_read_lines(sheet.iter_rows(max_col=width))))
                    sheets.append(Worksheet(sheet.title, lines, is_hidden))
        yield sheets


def _check_archive(archive: WorkbookArchive, bytes_max: int) -> None:
    if sum(entry.file_size for entry in archive.infolist()) > bytes_max:
        raise build_size_error(f"{bytes_max:,} bytes when uncompressed")
    if any(entry.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED) for entry in archive.infolist()):
        raise zipfile.BadZipFile  # Other compression methods cannot be streamed.
    if _STRICT in archive.read("_rels/.rels"):
        raise Malformed(
            'The workbook is a "Strict Open XML Spreadsheet". In Excel, save it as "Excel Workbook (*.xlsx)", '
            "and use that file."
        )


def _load_sheets(archive: WorkbookArchive) -> Iterator[tuple[Any, XmlScan]]:
    """Load only cells and number formats. ``load_workbook`` would also reject an odd color, property or print title."""
    from openpyxl.reader.excel import ExcelReader, ReadOnlyWorksheet  # noqa: PLC0415 - it would slow down every command

    warnings.filterwarnings("ignore", module="openpyxl")  # Its warnings can quote a cell.
    reader = ExcelReader(archive.fp, read_only=True, data_only=True, keep_links=False)
    reader.archive = archive
    reader.read_manifest()
    reader.read_strings()
    reader.read_workbook()
    if _STYLES in archive.namelist():
        _load_number_formats(archive.read(_STYLES), reader.wb)
    for entry, relationship in reader.parser.find_sheets():
        if "chartsheet" not in relationship.Type:
            sheet = ReadOnlyWorksheet(reader.wb, entry.name, relationship.target, reader.shared_strings)
            sheet.sheet_state = entry.state
            sheet.reset_dimensions()  # Some programs state too small a size, and openpyxl would stop there.
            yield sheet, archive.scans[relationship.target]


def _load_number_formats(styles_xml: bytes, workbook: Any) -> None:
    from openpyxl.styles.numbers import NumberFormat, NumberFormatList  # noqa: PLC0415
    from openpyxl.styles.stylesheet import CellStyle, CellStyleList, Stylesheet, fromstring  # noqa: PLC0415

    root = fromstring(styles_xml)
    formats = [NumberFormat.from_tree(node) for node in root.iterfind("{*}numFmts/{*}numFmt")]
    styles = [CellStyle(numFmtId=node.get("numFmtId", 0)) for node in root.iterfind("{*}cellXfs/{*}xf")]
    stylesheet = Stylesheet(numFmts=NumberFormatList(numFmt=formats), cellXfs=CellStyleList(xf=styles or [CellStyle()]))
    workbook._cell_styles, workbook._number_formats = stylesheet.cell_styles, stylesheet.number_formats
    workbook._date_formats, workbook._timedelta_formats = stylesheet.date_formats, stylesheet.timedelta_formats


def _count_filled_cells(rows: Iterable[Sequence[Any]]) -> int:
    """Return how many cells of a sheet are not empty, and check the sheet against the limits."""
    cell_count = filled_count = char_count = 0
    for number, row in enumerate(rows, start=1):
        cell_count += len(row)
        if number > ROWS_MAX:
            raise build_size_error(f"{ROWS_MAX:,} rows in a sheet")
        if cell_count > CELLS_MAX:
            raise build_size_error(f"{CELLS_MAX:,} cells in a sheet, including empty cells")
        filled = [cell for cell in row if cell.value not in (None, "")]
        # Many cells can refer to one long text, which the file has only once.
        row_chars = sum(len(cell.value) for cell in filled if cell.data_type == "s")
        char_count += row_chars
        if row_chars > LINE_CHARS_MAX:
            raise build_size_error(f"{LINE_CHARS_MAX:,} characters in a row")
        if char_count > UNPACKED_BYTES_MAX:
            raise build_size_error(f"{UNPACKED_BYTES_MAX:,} characters in a sheet")
        filled_count += len(filled)
    return filled_count


def _read_lines(rows: Iterable[Sequence[Any]]) -> Generator[str]:
    with _translate_errors():
        for row in rows:
            texts = ["" if cell.value is None else format_cell(cell.value, cell.number_format) for cell in row]
            yield "\t".join('"' + text.replace('"', '""') + '"' for text in texts) + "\n" if any(texts) else "\n"


@contextmanager
def _translate_errors() -> Iterator[None]:
    try:
        yield
    except Malformed, MemoryError:
        raise
    except Exception:  # noqa: BLE001 - ZIP, XML and values each fail in many ways, and the errors may quote a cell
        raise Malformed(
            'The workbook is corrupted or incomplete. Open it in Excel and save it again, or save the sheet as "CSV UTF-8".'
        ) from None
