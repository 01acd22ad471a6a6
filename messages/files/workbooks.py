"""Read each sheet of an Excel workbook (.xlsx) as tab-separated lines. A line's number equals its row's number."""

import warnings
import zipfile
from collections.abc import Generator, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from typing import IO, Any, Final, NamedTuple

from messages.errors import Malformed
from messages.files.archives import ArchiveLimits
from messages.files.text import LINE_CHARS_MAX
from messages.files.workbook_archive import WorkbookArchive, build_size_error
from messages.files.workbook_cells import format_cell

UNPACKED_BYTES_MAX: Final = 512 * 1024 * 1024
"""About 400,000 rows of 30 columns, which take minutes to read. CSV is many times faster."""
HELD_BYTES_MAX: Final = 192 * 1024 * 1024
"""The estimated memory for reading it once. This is enough for 500,000 rows that each have a text of their own."""
ROWS_MAX: Final = 1_048_576
"""Excel's own limit. A row states its number, so a tiny file could claim billions."""
CELLS_MAX: Final = 50_000_000
"""Gaps count, too: one cell in Excel's last column makes a row of 16,384."""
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
            # openpyxl gives either the formulas or their results.
            formulas = _load_workbook(archive, data_only=False)
            results = _load_workbook(archive, data_only=True)
            sheets = []
            for sheet in results.worksheets:
                is_hidden = sheet.sheet_state != "visible"
                cell_types = _scan_cell_types(formulas[sheet.title])
                if "f" in cell_types and not is_hidden:
                    _check_results(formulas[sheet.title], sheet)
                if cell_types:
                    sheets.append(Worksheet(sheet.title, stack.enter_context(closing(_read_lines(sheet))), is_hidden))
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


def _load_workbook(archive: WorkbookArchive, *, data_only: bool) -> Any:
    from openpyxl.reader.excel import ExcelReader  # noqa: PLC0415 - openpyxl would slow down every command

    warnings.filterwarnings("ignore", module="openpyxl")  # Its warnings can quote a cell.
    reader = ExcelReader(archive.fp, read_only=True, data_only=data_only, keep_links=False)
    reader.archive = archive
    reader.read()
    if len(reader.wb.sheetnames) < len(list(reader.parser.find_sheets())):
        raise zipfile.BadZipFile  # openpyxl skips a sheet whose file is missing.
    for sheet in reader.wb.worksheets:
        sheet.reset_dimensions()  # Some programs state too small a size, and openpyxl would stop there.
    return reader.wb


def _scan_cell_types(sheet: Any) -> set[str]:
    """Check a sheet against the limits, and return the types of its nonempty cells. A formula has the type ``f``."""
    cell_types: set[str] = set()
    cell_count = char_count = 0
    for number, row in enumerate(sheet.iter_rows(), start=1):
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
        cell_types.update(cell.data_type for cell in filled)
    return cell_types


def _check_results(formulas: Any, results: Any) -> None:
    """Reject a formula that was never calculated. The result of a text formula (``str``) may be empty."""
    for formula_row, result_row in zip(formulas.iter_rows(), results.iter_rows(), strict=True):
        for formula, result in zip(formula_row, result_row, strict=True):
            if formula.data_type == "f" and result.value is None and result.data_type != "str":
                raise Malformed(
                    f"sheet {results.title}: Line {formula.row}, column {formula.column_letter} has a formula without a result. "
                    "Open the workbook in Excel and save it again."
                )


def _read_lines(sheet: Any) -> Generator[str]:
    with _translate_errors():
        for row in sheet.iter_rows():
            texts = ["" if cell.value is None else format_cell(cell.value, cell.number_format) for cell in row]
            yield "\t".join('"' + text.replace('"', '""') + '"' for text in texts) + "\n" if any(texts) else "\n"


@contextmanager
def _translate_errors() -> Iterator[None]:
    try:
        yield
    except Malformed, MemoryError:
        raise
    except Exception:  # noqa: BLE001 - ZIP, XML and values each fail in many ways, and the errors may quote a cell
        raise Malformed("The workbook is corrupted or incomplete. Open it in Excel and save it again.") from None
