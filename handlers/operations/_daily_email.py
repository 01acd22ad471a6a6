"""Build the template variables of the administrators' daily email and of the support staff's list (rules 11, 74).

The daily email shows rows only where something is urgent or new, and counts the rest. An attachment has the rows that it only
counts, because the Dashboard keeps news for just a day, and a site may have no Dashboard.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from datetime import date
from typing import Final, NamedTuple

from pydantic import JsonValue

from handlers.digest import DigestContext, Section
from handlers.operations.highlights import Highlight, HighlightedRows, find_baseline
from messages.lists.today import TOP_ROWS

_ATTACHED_ROWS_MAX: Final = 5_000
"""A list in an email cannot be longer. The new rows come first, so those that do not fit are still on the Dashboard."""

Variables = dict[str, JsonValue]


class EmailSection(NamedTuple):
    """A section with the rows that one administrator may see."""

    section: Section
    content: HighlightedRows

    @property
    def shown_count(self) -> int:
        """Return how many rows the email shows. Without any, the section is one line."""
        if self.section.is_standing:
            return 0
        return sum(highlight is not None for _, highlight in self.content.entries[:TOP_ROWS])

    @property
    def position(self) -> tuple[bool, bool, bool, int]:
        """Return the sort key: tasks with rows, news, other tasks, standing lists, and what is only in the email."""
        return not self.section.is_listed, not self.shown_count, not self.section.needs_you, self._task_rank

    @property
    def _task_rank(self) -> int:
        return self.content.rank if self.section.needs_you else 0


def build_daily_email(context: DigestContext, sections: Sequence[EmailSection]) -> Variables | None:
    """Return the variables of one administrator's email, or None if nothing is pending."""
    if not any(part.content.rows.number for part in sections):
        return None
    parts = sorted((part for part in sections if part.content.entries), key=lambda part: part.position)
    tasks = [part.content for part in parts if part.section.needs_you]
    return {
        "date": context.today.isoformat(),
        "to_do": sum(content.rows.number for content in tasks),
        **_name_counts(sum((content.count() for content in tasks), Counter())),
        "new_since": find_baseline(context).isoformat() if context.last_on else None,
        "sections": [_describe_section(context, part) for part in parts],
        "attached_rows": _list_attached_rows(parts),
    }


def build_ticket_list(today: date, tickets: HighlightedRows) -> Variables:
    """Return the variables of the support staff's email."""
    highlights = {entry.reference: highlight for entry, highlight in tickets.entries}
    return {
        "date": today.isoformat(),
        "count": tickets.rows.number,
        **_name_counts(tickets.count()),
        "tickets": [
            {"number": entry.reference, "status": entry.text, "highlight": highlights[entry.reference]}
            for entry in tickets.rows.entries
        ],
    }


def _name_counts(counts: Counter[Highlight | None]) -> Variables:
    return {"urgent_count": counts["urgent"], "late_count": counts["newly late"], "new_count": counts["new"]}


def _describe_section(context: DigestContext, part: EmailSection) -> Variables:
    section, content = part
    number = content.rows.number
    # Every section has its first rows, because a site's own template may show them all.
    entries = content.rows.entries[:TOP_ROWS]
    rows: list[JsonValue] = [section.format_email_row(entry) for entry in entries]
    if left_out := content.rows.row_count - len(entries):
        rows.append(f"and {left_out} more")
    variables: Variables = {
        "title": f"{section.title} ({number})" if number else section.title,
        "to_do": section.to_do,
        "page": section.page or None,
        "rows": rows,
        "ids": [[entry.reference, entry.by] for entry in entries],  # each row's subject and user, for links
    }
    if section.is_standing:
        variables["standing_count"] = number
    if section.about:
        variables["about"] = section.about
    if section.is_listed:
        variables |= {
            "key": section.key,
            "shown_count": part.shown_count,
            "hidden_count": content.rows.row_count - part.shown_count,
            "oldest_days": _count_days_of_oldest(context, content),
        }
    if not section.is_news:
        variables |= _name_counts(content.count())
    return variables


def _count_days_of_oldest(context: DigestContext, content: HighlightedRows) -> int | None:
    """Return the age of the oldest item, or None unless every item has an age."""
    days = [entry.since for entry, _ in content.entries if entry.since]
    return (context.today - min(days)).days if len(days) == len(content.entries) else None


def _list_attached_rows(parts: Sequence[EmailSection]) -> list[JsonValue]:
    """Return all tasks and news, or nothing if the email itself shows them all."""
    attached = [part for part in parts if part.section.is_listed and not part.section.is_standing]
    if all(part.shown_count == len(part.content.entries) for part in attached):
        return []
    rows = [(part.section, entry, highlight) for part in attached for entry, highlight in part.content.entries]
    rows.sort(key=lambda row: row[2] is None)
    return [
        {"section": section.title, "status": highlight or "open", "item": section.format_email_row(entry)}
        for section, entry, highlight in rows[:_ATTACHED_ROWS_MAX]
    ]
