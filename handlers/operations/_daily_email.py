"""Build the template variables of the administrators' daily email and of the support staff's list (rules 11, 74).

The daily email shows only the rows that are urgent, newly late or new, and counts the rest. An attachment has the rows that
it only counts, because the Dashboard keeps news for just a business day, and a site may have no Dashboard.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from datetime import date
from typing import Final, NamedTuple

from pydantic import JsonValue

from handlers.digest import DigestContext, DigestEntry, Section
from handlers.operations.highlights import Highlight, HighlightedRows, find_baseline, rank_section
from messages.lists.today import TOP_ROWS

_ATTACHED_ROWS_MAX: Final = 5_000
"""A list in an email cannot be longer. The new rows come first, so those that do not fit are still on the Dashboard."""
_URGENT_ROWS_MAX: Final = 10
"""More urgent rows in one section mean a backlog, such as after an import. They would only bury the other sections."""
_NEW_ROWS_MIN: Final = 3
"""This many of a section's five other rows are kept for new ones, because part of a backlog becomes late every day."""

Variables = dict[str, JsonValue]


class EmailSection(NamedTuple):
    """A section with the rows that one administrator may see."""

    section: Section
    content: HighlightedRows

    def select_shown(self) -> list[tuple[DigestEntry, Highlight]]:
        """Return the rows that the email shows. Without any, the section is one line."""
        if self.section.is_standing:
            return []
        new = self._select("new", TOP_ROWS)
        late = self._select("newly late", TOP_ROWS - min(len(new), _NEW_ROWS_MIN))
        return [*self._select("urgent", _URGENT_ROWS_MAX), *late, *new[: TOP_ROWS - len(late)]]

    def _select(self, wanted: Highlight, limit: int) -> list[tuple[DigestEntry, Highlight]]:
        return [(entry, wanted) for entry, highlight in self.content.entries if highlight == wanted][:limit]

    @property
    def position(self) -> tuple[bool, bool, bool, tuple[int, bool]]:
        """Return the sort key: tasks with rows, news, other tasks, standing lists, and what is only in the email."""
        task_counts = self.content.count() if self.section.needs_you else Counter()
        rank = rank_section(self.section, task_counts)
        return not self.section.is_listed, not self.select_shown(), not self.section.needs_you, rank


def build_daily_email(context: DigestContext, sections: Sequence[EmailSection]) -> Variables | None:
    """Return the variables of one administrator's email, or None if nothing is pending."""
    if not any(part.content.rows.number for part in sections):
        return None
    parts = sorted((part for part in sections if part.content.entries), key=lambda part: part.position)
    tasks = [part.content for part in parts if part.section.needs_you]
    return {
        "date": context.today.isoformat(),
        "to_do": sum(content.rows.number for content in tasks),
        **_name_all_counts(sum((content.count() for content in tasks), Counter())),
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


def _name_all_counts(counts: Counter[Highlight | None]) -> Variables:
    return _name_counts(counts) | {"still_late_count": counts["late"]}


def _describe_section(context: DigestContext, part: EmailSection) -> Variables:
    section, content = part
    number = content.rows.number
    shown = part.select_shown()
    entries = _pad_entries([entry for entry, _ in shown], content)
    rows: list[JsonValue] = [section.format_email_row(entry) for entry in entries]
    if left_out := content.rows.row_count - len(entries):
        rows.append(f"and {left_out} more")
    variables: Variables = {
        "title": f"{section.title} ({number})" if number and not section.is_unavailable else section.title,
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
            "shown_count": len(shown),
            "hidden_count": content.rows.row_count - len(shown),
            "oldest_days": _count_days_of_oldest(context, content),
        }
    if section.needs_you:
        variables["highlights"] = [highlight for _, highlight in shown]
    if not section.is_news:
        variables |= _name_all_counts(content.count())
    return variables


def _pad_entries(shown: Sequence[DigestEntry], content: HighlightedRows) -> list[DigestEntry]:
    """Give every section at least its first five rows, because a site's own template may show them all."""
    others = [entry for entry in content.rows.entries[:TOP_ROWS] if entry not in shown]
    return [*shown, *others][: max(len(shown), TOP_ROWS)]


def _count_days_of_oldest(context: DigestContext, content: HighlightedRows) -> int | None:
    """Return the age of the oldest item, or None unless every item has an age."""
    days = [entry.since for entry, _ in content.entries if entry.since]
    return (context.today - min(days)).days if len(days) == len(content.entries) else None


def _list_attached_rows(parts: Sequence[EmailSection]) -> list[JsonValue]:
    """Return all tasks and news, or nothing if the email itself shows them all."""
    attached = [part for part in parts if part.section.is_listed and not part.section.is_standing]
    if all(len(part.select_shown()) == len(part.content.entries) for part in attached):
        return []
    rows = [(part.section, entry, highlight) for part in attached for entry, highlight in part.content.entries]
    rows.sort(key=lambda row: row[2] in (None, "late"))
    return [
        {"section": section.title, "status": highlight or "open", "item": section.format_email_row(entry)}
        for section, entry, highlight in rows[:_ATTACHED_ROWS_MAX]
    ]
