"""Attach a long list to an email as a CSV file."""

import csv
import io
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache

from notifier.mime import Attachment
from notifier.template_variables import Fact, one_line

_FORMULA_PREFIXES = tuple("=+-@＝＋－＠")
"""A spreadsheet would run a cell that begins with one of these."""


@dataclass(frozen=True, slots=True)
class CsvAttachmentRule:
    """A list variable that is attached as a CSV file if it has at least ``from_rows`` rows."""

    fact: Fact
    from_rows: int


def build_csv_attachments(tables: Mapping[str, CsvAttachmentRule], facts: Mapping[str, object]) -> Iterator[Attachment]:
    """Yield the CSV files of a notice (RFC 4180). The variables must be validated. Dates and numbers are not reformatted.

    A cell that a spreadsheet could take for a formula, such as one with a leading minus sign, gets an apostrophe in front.
    """
    for name, table in tables.items():
        rows = facts.get(table.fact.name)
        if isinstance(rows, Sequence) and len(rows) >= table.from_rows:
            yield Attachment(
                name=name, media_type="text/csv", text=_format_csv([field.name for field in table.fact.fields], rows)
            )


def _format_csv(columns: Sequence[str], rows: Sequence[Mapping[str, object]]) -> str:
    output = io.StringIO()
    table = csv.writer(output)
    table.writerow(columns)
    format_cell = cache(_format_cell)  # Most cells repeat another.
    table.writerows(["" if cell is None else format_cell(str(cell)) for cell in map(row.get, columns)] for row in rows)
    return output.getvalue()


def _format_cell(text: str) -> str:
    text = one_line(text)
    return f"'{text}" if text.startswith(_FORMULA_PREFIXES) else text
