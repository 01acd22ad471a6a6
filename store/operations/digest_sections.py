"""Cache the results of the slow sections of the administrators' daily digest, so that a page can show them quickly.

A section is identified by its position in the digest. The digest's other data is stored under the positions below, which no
section has. An offset is added to a section's own position. Databases contain these values, so they must not change.
"""

from __future__ import annotations

from datetime import date
from typing import Final

from store.contract import Transaction

FINDINGS_POSITION: Final = -52
"""The unusual activity that earlier daily emails found."""
HIGHLIGHTS_OFFSET: Final = 10_000
"""The items that a section has listed before, which tell the daily email what is new."""
COMPLETE_ROWS_OFFSET: Final = 20_000
"""A section's rows with all their fields. Its own position has only the fields that earlier releases accept after a rollback."""
ACCESS_CHECK_POSITION: Final = 30_033
"""The last check for access conflicts."""
MISSED_EMAILS_POSITION: Final = 40_000
"""The daily emails that each section has missed because it failed."""


async def save(tx: Transaction, position: int, on: date, rows_json: str) -> None:
    """Store the JSON of a section, unless that of a later day is stored."""
    await tx.run("sweeps.keep_section", place=position, for_date=on.isoformat(), found=rows_json)


async def load(tx: Transaction, position: int) -> tuple[date, str] | None:
    """Return the day and the JSON of a section, or None if no digest has stored it."""
    row = await tx.row("sweeps.kept_section", place=position)
    return None if row is None else (date.fromisoformat(row["for_date"]), row["found"])


async def load_latest(tx: Transaction, position: int, later_position: int) -> tuple[date, str] | None:
    """Return the day and the JSON of whichever position was stored on the later day. ``later_position`` wins a tie."""
    row = await tx.row("digest_sections.latest", place=position, later_place=later_position)
    return None if row is None else (date.fromisoformat(row["for_date"]), row["found"])
