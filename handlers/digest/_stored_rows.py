"""Keep a section's rows from the daily email, so that the Dashboard can show them without running a slow query.

The stored JSON is ``[rows, number, left_out]``. Each row has the fields that differ from their defaults.

Earlier releases stored a list of sentences, or a mapping from sentences to fields, under the section's own position.
Reading takes the newer of the two positions, and accepts all three forms.
"""

import json
from dataclasses import fields
from datetime import date
from typing import Any

from handlers.context import Context
from handlers.digest._entry import DigestEntry
from handlers.digest._rows import SectionRows, build_rows
from handlers.digest._section import Section
from store.operations import digest_sections


async def store_section_rows(context: Context, section: Section, section_rows: SectionRows) -> None:
    """Store today's rows of a section."""
    # Only a standing list is summarized by its first rows. The other sections must count their open tasks exactly.
    entries = section_rows.entries if section.is_standing else await section_rows.read(0, section_rows.row_count)
    left_out = section_rows.row_count - len(entries)
    rows = [_select_set_fields(entry) for entry in entries]
    content = json.dumps([rows, section_rows.number, left_out], default=date.isoformat)
    await digest_sections.save(context.tx, _locate_complete_form(section), context.today, content)


async def load_section_rows(context: Context, section: Section) -> tuple[date, SectionRows] | None:
    """Return the date of the last digest and the section's rows in it, or None if none are stored."""
    stored = await digest_sections.load_latest(context.tx, section.place, _locate_complete_form(section))
    if stored is None:
        return None
    stored_on, content = stored
    rows, number, left_out = json.loads(content)
    is_earlier_form = isinstance(rows, dict)
    entries = [_parse_row(row) for row in (rows.values() if is_earlier_form else rows)]
    return stored_on, build_rows(entries, number=number, left_out=left_out)


def _locate_complete_form(section: Section) -> int:
    return digest_sections.COMPLETE_ROWS_OFFSET + section.place


def _select_set_fields(entry: DigestEntry) -> dict[str, object]:
    return {spec.name: value for spec in fields(DigestEntry) if (value := getattr(entry, spec.name)) != spec.default}


def _parse_row(row: dict[str, Any] | str) -> DigestEntry | str:
    if isinstance(row, str):
        return row
    if "since" in row:
        row["since"] = date.fromisoformat(row["since"])
    return DigestEntry(**row)
