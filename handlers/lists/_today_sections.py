"""Load a section's rows for the Dashboard (rule 11).

Most sections are read afresh. One that would take too long shows the rows that were stored for the last daily email, without
those that were completed since, and says how old they are.
"""

import re
from dataclasses import replace
from datetime import date, timedelta
from functools import partial
from typing import NamedTuple

from handlers.digest import (
    DigestContext,
    DigestEntry,
    Section,
    SectionRows,
    filter_open_tasks,
    first_rows,
    load_section_rows,
)
from handlers.program.dates import format_long_date
from messages.lists.today import TOP_ROWS


class Explanation(NamedTuple):
    """What a section tells the administrators besides its rows."""

    instructions: str
    freshness: str = ""
    """One sentence that says how old the rows are, if they are not current."""
    checked_on: date | None = None
    is_incomplete: bool = False

    @property
    def full(self) -> str:
        """Return all sentences."""
        return f"{self.instructions} {self.freshness}".strip()

    @property
    def brief(self) -> str:
        """Return at most two sentences, one of which is the freshness, if there is one."""
        sentences = re.split(r"(?<=\.) (?=[A-Z])", self.instructions)
        return f"{sentences[0]} {self.freshness}".strip() if self.freshness else " ".join(sentences[:2])


async def load_section(digest: DigestContext, section: Section, *, is_summary: bool) -> tuple[SectionRows, Explanation]:
    """Return a section's rows and its instructions. ``is_summary`` allows a summary of the last email's rows."""
    if section.is_slow and await section.is_slow(digest):
        return await _load_slow_section(digest, section)
    if is_summary and (section.is_standing or section.recheck) and (summary := await _load_summary(digest, section)):
        return summary
    return await section.find(digest), Explanation(section.to_do)


async def _load_summary(digest: DigestContext, section: Section) -> tuple[SectionRows, Explanation] | None:
    """Return the last email's rows that are still open, or None if they are too old or too few are left."""
    snapshot = await load_section_rows(digest, section)
    if snapshot is None:
        return None
    checked_on, stored = snapshot
    if checked_on < digest.today - timedelta(days=1):
        return None
    if section.recheck:
        current = await section.recheck(digest, stored.entries)
    else:
        current = await _drop_done_rows(digest, section, stored)
    has_too_few_left = current.left_out and len(current.entries) < TOP_ROWS
    if has_too_few_left:
        return None
    freshness = f"This summary is updated daily, most recently on {format_long_date(checked_on)}."
    if current.is_incomplete:  # Only "Access to verify" can be.
        freshness = "New bans are still being checked, so more tasks may follow."
    explain = partial(Explanation, checked_on=checked_on, is_incomplete=current.is_incomplete)
    if section.leads_when_urgent and not current.row_count:
        # Without the section, a reader would conclude that nothing is urgent now.
        return _placeholder("No items from the last check are open."), explain(instructions=freshness)
    return current, explain(instructions=section.to_do, freshness=freshness)


async def _load_slow_section(digest: DigestContext, section: Section) -> tuple[SectionRows, Explanation]:
    """Return the rows of the last email. The instructions say when that was, even if nothing was found."""
    snapshot = await load_section_rows(digest, section)
    if snapshot is None:
        instructions = "This check runs once a day, when the daily email is prepared."
        return _placeholder("This check has not run yet."), Explanation(instructions)
    checked_on, stored = snapshot
    current = await _drop_done_rows(digest, section, stored)
    checked_text = f"This check runs once a day, and last ran on {format_long_date(checked_on)}."
    if current.rows:
        return current, Explanation(section.to_do, freshness=checked_text, checked_on=checked_on)
    # With nothing to do, the date of the check takes the place of the instructions.
    text = "All items from the last check have been completed." if stored.rows else "The last check found no items."
    return _placeholder(text), Explanation(instructions=checked_text, checked_on=checked_on)


async def _drop_done_rows(digest: DigestContext, section: Section, stored: SectionRows) -> SectionRows:
    """Drop the stored rows that were marked as done since. Rows that were not stored are assumed to be still open."""
    if not section.follow_up:
        return stored
    still_open = await filter_open_tasks(digest, section.follow_up, stored.entries)
    return replace(
        still_open, number=still_open.number + stored.left_out, left_out=still_open.left_out + stored.left_out
    )


def _placeholder(text: str) -> SectionRows:
    """Return a single row of text that does not count as a task."""
    return first_rows([DigestEntry(text)], number=0)
