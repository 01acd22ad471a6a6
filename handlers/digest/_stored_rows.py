"""Keep a section's rows from the daily email, so that the Dashboard can show them without running a slow query.

The stored JSON is ``[rows, number, left_out]``. It is written twice, because a site may roll back to an earlier release:

* The complete form has a list of rows, each with the fields that differ from their defaults.
* The earlier form maps each row's sentence to ``_EARLIER_FIELDS``. Release 0.4.0 reads only the sentences.

Release 0.4.0 itself stored a list of sentences. Reading takes the newer of the two copies, and accepts all three forms.
"""

from __future__ import annotations

import json
from dataclasses import fields
from datetime import date
from typing import Any, Final

from handlers.context import Context
from handlers.digest._entry import DigestEntry
from handlers.digest._rows import SectionRows, build_rows
from handlers.digest._section import Section
from store.operations import digest_sections

_EARLIER_FIELDS: Final = ("text", "reference", "by", "separator", "task", "newest", "number", "name")
"""Earlier releases reject a stored row with any other field."""


async def store_section_rows(context: Context, section: Section, section_rows: SectionRows) -> None:
    """Store today's rows of a section."""
    # Only a standing list is summarized by its first rows. The other sections must count their open tasks exactly.
    entries = section_rows.entries if section.is_standing else await section_rows.read(0, section_rows.row_count)
    left_out = section_rows.row_count - len(entries)

    async def save(position: int, rows: object) -> None:
        content = json.dumps([rows, section_rows.number, left_out], default=date.isoformat)
        await digest_sections.save(context.tx, position, context.today, content)

    await save(section.place, {entry.sentence(): _select_earlier_fields(entry) for entry in entries})
    await save(_locate_complete_form(section), [_select_set_fields(entry) for entry in entries])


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


def _select_earlier_fields(entry: DigestEntry) -> dict[str, object]:
    return {name: getattr(entry, name) for name in _EARLIER_FIELDS}


def _select_set_fields(entry: DigestEntry) -> dict[str, object]:
    return {spec.name: value for spec in fields(DigestEntry) if (value := getattr(entry, spec.name)) != spec.default}


def _parse_row(row: dict[str, Any] | str) -> DigestEntry | str:
    if isinstance(row, str):
        return row
    if "since" in row:
        row["since"] = date.fromisoformat(row["since"])
    return DigestEntry(**row)
