"""Read each sheet of an Excel workbook (.xlsx) as tab-separated lines. A line's number equals its row's number.

openpyxl's reader builds a row before its size can be checked, and silently drops missing sheets and formulas without a
result. So this module streams the XML (ECMA-376) itself: once to check a sheet, and again to produce its lines.

A workbook is a ZIP archive of XML files, which the standard calls parts. In a sheet, ``<c r="B7" t="s"
s="1"><v>4</v></c>`` is the cell B7, with the type ``s`` (shared string), style 1 and value 4 (an index into the
workbook's shared strings).
"""

from __future__ import annotations

import posixpath
import zipfile
from collections.abc import Generator, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from functools import cache
from itertools import repeat
from string import ascii_uppercase, digits
from typing import IO, Final, NamedTuple

from messages.errors import Malformed
from messages.files.archives import ArchiveLimits, normalize_part_name
from messages.files.text import LINE_CHARS_MAX
from messages.files.xml_stream import Element, TextTooLong, stream_elements

UNPACKED_BYTES_MAX: Final = 512 * 1024 * 1024
"""About 400,000 rows of 30 columns, which take minutes to read. CSV is many times faster."""
HELD_BYTES_MAX: Final = 64 * 1024 * 1024
"""The texts that cells share are held in memory, while the sheets are streamed."""
STYLES_BYTES_MAX: Final = 8 * 1024 * 1024
"""For each of the other parts that are read, because their entries are held in memory, too."""
ROWS_MAX: Final = 1_048_576
"""Excel's own limit. A row states its number, so a tiny file could claim billions."""
CELLS_MAX: Final = 50_000_000
"""Gaps count, too: one cell in Excel's last column makes a row of 16,384."""
_COLUMNS_MAX: Final = 16_384
_PARTS_MAX: Final = 1000
_BLOCK_BYTES: Final = 1024 * 1024
_STRICT: Final = "http://purl.oclc.org/ooxml/"
"""Begins the types of relationships in Strict Open XML."""


class Worksheet(NamedTuple):
    """A sheet that has any text."""

    title: str
    lines: Iterator[str]
    is_hidden: bool


class _Row(NamedTuple):
    """One stored row of a sheet."""

    number: int
    width: int
    """The number of its last column."""
    cells: dict[int, tuple[str, str, str]]
    """The type, style and value of each nonempty cell, by column number from 1."""
    chars: int
    """The total length of the values."""
    uncomputed: int
    """The first column with a formula that has no result, or 0."""


@contextmanager
def open_visible_sheets(file: IO[bytes], limits: ArchiveLimits) -> Iterator[Sequence[tuple[str, Iterator[str]]]]:
    """Provide the title and the lines of each visible sheet that has any text.

    Raises:
        Malformed: the workbook exceeds a limit or is damaged. This can also be raised while reading.
    """
    with open_worksheets(file, limits) as sheets:
        yield [(sheet.title, sheet.lines) for sheet in sheets if not sheet.is_hidden]


@contextmanager
def open_worksheets(
    file: IO[bytes], limits: ArchiveLimits, *, workbook_count: int = 1
) -> Iterator[Sequence[Worksheet]]:
    """Provide every sheet that has any text, even if hidden.

    ``workbook_count`` is the number of workbooks that share the limits.
    """
    with ExitStack() as stack:
        with _translate_errors():
            archive = stack.enter_context(zipfile.ZipFile(file))
            _check_sizes(archive.infolist(), min(limits.bytes_max // workbook_count, UNPACKED_BYTES_MAX))
            book = _Workbook(archive, HELD_BYTES_MAX // workbook_count)
            sheets = [
                Worksheet(title, stack.enter_context(closing(book.lines(part))), is_hidden)
                for part, (title, is_hidden) in book.sheets.items()
                # This enforces the limits, and is false for a sheet without text.
                if book.check(part, title, needs_results=not is_hidden)
            ]
        yield sheets


def _check_sizes(entries: Sequence[zipfile.ZipInfo], bytes_max: int) -> None:
    if len(entries) > _PARTS_MAX:
        raise _build_size_error(f"{_PARTS_MAX:,} parts")
    if sum(entry.file_size for entry in entries) > bytes_max:
        raise _build_size_error(f"{bytes_max:,} bytes when uncompressed")
    if any(entry.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED) for entry in entries):
        raise zipfile.BadZipFile  # Other compression methods cannot be streamed.


class _Workbook:
    """An open workbook. Its parts are located through relationship files, because only Excel always uses the same paths."""

    def __init__(self, archive: zipfile.ZipFile, held_bytes_max: int) -> None:
        from messages.files.workbook_cells import CellTexts  # noqa: PLC0415 - openpyxl would slow down every command

        self._archive = archive
        self._entries = {normalize_part_name(entry.filename): entry for entry in archive.infolist()}
        root_parts_by_type = dict(self._read_relationships("").values())
        main_part = root_parts_by_type["officeDocument"]
        relationships = self._read_relationships(main_part)
        # ``sheets`` has the title of each sheet and whether it is hidden, by the path of its part.
        self.sheets, is_1904 = self._read_main_part(main_part, relationships)
        # A workbook without strings or styles may still refer to these parts.
        parts_by_type = {kind: part for kind, part in relationships.values() if part in self._entries}
        self._shared_strings: list[str] = []
        if "sharedStrings" in parts_by_type:
            self._shared_strings = list(self._read_shared_strings(parts_by_type["sharedStrings"], held_bytes_max))
        format_ids, custom_formats = self._read_number_formats(parts_by_type.get("styles"))
        self._cell_texts = CellTexts(format_ids, custom_formats, is_1904=is_1904)

    def _read_main_part(
        self, main_part: str, relationships: dict[str, tuple[str, str]]
    ) -> tuple[dict[str, tuple[str, bool]], bool]:
        """Return the list of sheets, and whether dates count from 1904 instead of 1900."""
        sheets = {}
        is_1904 = False
        for parent, name, attributes, _ in self._read_small_part(main_part):
            if (parent, name) == ("workbook", "workbookPr"):
                is_1904 = attributes.get("date1904") in ("1", "true")
            elif name == "sheet":
                relationship_id = next((value for key, value in attributes.items() if key.endswith(":id")), "")
                if not relationship_id:
                    continue
                kind, part = relationships[relationship_id]
                if kind == "worksheet":  # Macro sheets and chart sheets have no table.
                    is_hidden = attributes.get("state", "visible") != "visible"
                    sheets[part] = attributes["name"], is_hidden
        return sheets, is_1904

    def _read_number_formats(self, styles_part: str | None) -> tuple[list[int], dict[int, str]]:
        """Return the ID of each style's number format, and the workbook's custom formats by ID."""
        if styles_part is None:
            return [], {}
        format_ids = []
        custom_formats = {}
        for parent, _, attributes, _ in self._read_small_part(styles_part):
            if parent == "cellXfs":
                format_ids.append(int(attributes.get("numFmtId", 0)))
            elif parent == "numFmts":
                custom_formats[int(attributes["numFmtId"])] = attributes["formatCode"]
        return format_ids, custom_formats

    def check(self, part: str, title: str, *, needs_results: bool) -> bool:
        """Check a sheet against the limits without building its lines, and return whether it has any text.

        With ``needs_results``, a formula that was never calculated is an error.
        """
        self._count_cell_tags(part)
        cells = chars = 0
        for row in self._read_rows(part):
            cells, chars = cells + row.width, chars + row.chars
            if row.number > ROWS_MAX:
                raise _build_size_error(f"{ROWS_MAX:,} rows in a sheet")
            if cells > CELLS_MAX:
                raise _build_size_error(f"{CELLS_MAX:,} cells in a sheet, including empty cells")
            if chars > UNPACKED_BYTES_MAX:  # a shared text counts each time
                raise _build_size_error(f"{UNPACKED_BYTES_MAX:,} characters in a sheet")
            if row.uncomputed and needs_results:
                raise Malformed(
                    f"sheet {title}: Line {row.number}, column {_format_column(row.uncomputed)} has a formula without a result. "
                    "Open the workbook in Excel and save it again."
                )
        return chars > 0

    def lines(self, part: str) -> Generator[str]:
        """Yield the lines of a sheet that was checked."""
        previous_number = 0
        with _translate_errors():
            for row in self._read_rows(part):
                yield from repeat("\n", row.number - previous_number - 1)
                texts, previous_number = ['""'] * row.width, row.number
                for column, cell in row.cells.items():
                    texts[column - 1] = '"' + self._cell_texts.text_of(*cell).replace('"', '""') + '"'
                yield "\t".join(texts) + "\n" if row.cells else "\n"

    def _count_cell_tags(self, part: str) -> None:
        """Reject a sheet with too many cells by counting raw tags, which takes seconds where parsing takes minutes."""
        if self._entries[part].file_size <= len(b"<c/>") * CELLS_MAX:
            return
        tags = 0
        with self._archive.open(self._entries[part]) as xml:
            while block := xml.read(_BLOCK_BYTES):
                tags += sum(map(block.count, (b"<c ", b"<c>", b"<c/")))
                if tags > CELLS_MAX:
                    raise _build_size_error(f"{CELLS_MAX:,} cells in a sheet")

    def _read_rows(self, part: str) -> Iterator[_Row]:
        """Yield the stored rows. A row or cell without a reference (``r``) comes right after the previous one.

        Elements arrive at their end tags, so a row follows its cells. The loop runs for every cell, so it is kept inline.
        """
        row_number = column = width = cell_count = chars = uncomputed = 0
        cells: dict[int, tuple[str, str, str]] = {}
        for tag, attributes, value, has_formula in _collect_values(self._read_elements(part), "c"):
            if tag != "c":  # The end of a row.
                previous_number = row_number
                row_number = int(float(attributes.get("r", row_number + 1)))
                if row_number <= previous_number:
                    raise ValueError("The rows are out of order.")
                yield _Row(row_number, width, cells, chars, uncomputed)
                cells = {}
                column = width = cell_count = chars = uncomputed = 0
                continue
            column = _parse_column(attributes["r"].rstrip(digits)) if "r" in attributes else column + 1
            width = max(width, column)
            cell_count += 1
            # The attribute ``t`` is the type, where "n" means a number. The attribute ``s`` is the index of the style.
            cell_type = attributes.get("t", "n")
            # A blank result is valid only for a formula that returns a string.
            if has_formula and (value is None or not (value.strip() or cell_type in ("str", "inlineStr"))):
                uncomputed = uncomputed or column
            elif value:
                text = self._shared_strings[int(value)] if cell_type == "s" else value
                if text:
                    cells[column] = (cell_type, attributes.get("s") or "0", text)
                    chars += len(text)
            if width > _COLUMNS_MAX or cell_count > _COLUMNS_MAX:
                raise _build_size_error(f"{_COLUMNS_MAX:,} cells in a row")
            if chars > LINE_CHARS_MAX:
                raise _build_size_error(f"{LINE_CHARS_MAX:,} characters in a row")

    def _read_shared_strings(self, part: str, bytes_max: int) -> Iterator[str]:
        if self._entries[part].file_size > bytes_max:
            raise _build_size_error(f"{bytes_max:,} bytes of unique text")
        return (value or "" for _, _, value, _ in _collect_values(self._read_elements(part), "si"))

    def _read_relationships(self, part: str) -> dict[str, tuple[str, str]]:
        """Return the type and path of each part that this part refers to, by relationship ID."""
        folder, name = posixpath.split(part)
        related = {}
        for parent, _, link, _ in self._read_small_part(posixpath.join(folder, "_rels", f"{name}.rels")):
            if parent != "Relationships":
                continue
            if link["Type"].startswith(_STRICT):
                raise Malformed(
                    'The workbook is a "Strict Open XML Spreadsheet". In Excel, save it as "Excel Workbook (*.xlsx)", '
                    "and use that file."
                )
            related[link["Id"]] = (
                posixpath.basename(link["Type"]),
                normalize_part_name(posixpath.join(folder, link["Target"])),
            )
        return related

    def _read_small_part(self, part: str) -> Iterator[Element]:
        if self._entries[part].file_size > STYLES_BYTES_MAX:
            raise _build_size_error(f"{STYLES_BYTES_MAX:,} bytes of styles and names")
        return self._read_elements(part)

    def _read_elements(self, part: str) -> Iterator[Element]:
        with self._archive.open(self._entries[part]) as xml:
            yield from stream_elements(xml, LINE_CHARS_MAX)


def _collect_values(
    elements: Iterator[Element], container_tag: str
) -> Iterator[tuple[str, dict[str, str], str | None, bool]]:
    """Yield the tag, attributes and value of each row and each ``container_tag``, and whether it has a formula.

    The container is a cell (``c``) or a shared string (``si``). Its value is in ``v``, or in the text elements (``t``) of
    a shared or inline (``is``) string. Formatted text is split into runs (``r``), which are joined here. ``f`` is a
    formula.
    """
    value, text_of_runs, run, has_formula = None, "", "", False
    for parent, name, attributes, text in elements:
        if name == container_tag or parent == "sheetData":
            yield name, attributes, value, has_formula
            value, text_of_runs, has_formula = None, "", False
        elif name == "v":
            value = text_of_runs or text
        elif (parent, name) == ("r", "t"):
            run = text
        elif parent in ("si", "is") and name in ("t", "r"):  # not rPh, which says how to pronounce them
            value = text_of_runs = text_of_runs + (text if name == "t" else run)
            run = ""
            if len(value) > LINE_CHARS_MAX:
                raise TextTooLong
        elif name == "f":
            has_formula = True


@cache
def _parse_column(letters: str) -> int:
    """Return the number of a column, such as 28 for AB."""
    if not 0 < len(letters) <= len("XFD"):
        raise ValueError("This is no column.")
    return sum((ascii_uppercase.index(letter) + 1) * 26**power for power, letter in enumerate(letters.upper()[::-1]))


def _format_column(column: int) -> str:
    return _format_column((column - 1) // 26) + ascii_uppercase[(column - 1) % 26] if column else ""


@contextmanager
def _translate_errors() -> Iterator[None]:
    try:
        yield
    except (Malformed, MemoryError):
        raise
    except TextTooLong:
        raise _build_size_error(f"{LINE_CHARS_MAX:,} characters in a cell") from None
    except Exception:  # noqa: BLE001 - ZIP, XML and values each fail in many ways, and the errors may quote a cell
        raise Malformed("The workbook is corrupted or incomplete. Open it in Excel and save it again.") from None


def _build_size_error(limit: str) -> Malformed:
    return Malformed(f'The workbook has more than {limit}. Save the sheet as "CSV UTF-8", and use that file.')
