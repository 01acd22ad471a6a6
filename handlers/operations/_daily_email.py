"""Build the template variables of the administrators' daily email and of the support staff's list (rules 11, 74).

The daily email shows only the rows that are urgent, newly late or new, and counts the rest. An attachment has the rows that
it only counts, because the Dashboard keeps news for just a business day, and a site may have no Dashboard.

A section holds tasks (``needs_you``), a standing list that never empties, or news. A *row* is one line of a section, and it can
stand for several *items*: the row "3 messages failed" counts as three.
"""

from collections import Counter
from collections.abc import Sequence
from datetime import date
from typing import Final, NamedTuple

from pydantic import JsonValue

from handlers.digest import DigestContext, DigestEntry, Section
from handlers.operations.highlights import Highlight, HighlightCounts, HighlightedRows, rank_section
from messages.lists.today import TOP_ROWS

_ATTACHED_ROWS_MAX: Final = 5_000
"""A list in an email cannot be longer. The new rows come first, so those that do not fit are still on the Dashboard."""
_URGENT_ROWS_MAX: Final = 10
"""More urgent rows in one section mean a backlog, such as after an import. They would only bury the other sections."""
_NEW_ROWS_MIN: Final = 3
"""This many of a section's ``TOP_ROWS`` other rows are kept for new ones, because part of a backlog becomes late every day."""

type Variables = dict[str, JsonValue]


class _Position(NamedTuple):
    """A section's sort key. False sorts first, which gives: tasks with rows, news, other tasks, standing lists, the rest."""

    is_only_in_email: bool
    is_one_line: bool
    has_no_tasks: bool
    rank: tuple[int, bool]


class _AttachedRow(NamedTuple):
    section: Section
    entry: DigestEntry
    highlight: Highlight | None


class EmailSection(NamedTuple):
    """A section with the rows that one administrator may see."""

    section: Section
    content: HighlightedRows

    @property
    def item_count(self) -> int:
        """Return how many items are pending."""
        return self.content.rows.number

    @property
    def row_count(self) -> int:
        """Return how many rows there are, including those that the email does not show."""
        return self.content.rows.row_count

    @property
    def position(self) -> _Position:
        """Return the section's place in the email."""
        task_counts = self.content.count() if self.section.needs_you else Counter()
        return _Position(
            is_only_in_email=not self.section.is_listed,
            is_one_line=not self.select_shown(),
            has_no_tasks=not self.section.needs_you,
            rank=rank_section(self.section, task_counts),
        )

    def select_shown(self) -> list[tuple[DigestEntry, Highlight]]:
        """Return the rows that the email shows. Without any, the section is one line."""
        if self.section.is_standing:
            return []
        new = self._select("new", TOP_ROWS)
        late = self._select("newly late", TOP_ROWS - min(len(new), _NEW_ROWS_MIN))
        return [*self._select("urgent", _URGENT_ROWS_MAX), *late, *new[: TOP_ROWS - len(late)]]

    def _select(self, wanted: Highlight, limit: int) -> list[tuple[DigestEntry, Highlight]]:
        return [(entry, wanted) for entry, highlight in self.content.entries if highlight == wanted][:limit]


def build_daily_email(context: DigestContext, sections: Sequence[EmailSection]) -> Variables | None:
    """Return the variables of one administrator's email, or None if nothing is pending."""
    if not any(part.item_count for part in sections):
        return None
    parts = sorted((part for part in sections if part.content.entries), key=lambda part: part.position)
    tasks = [part for part in parts if part.section.needs_you]
    task_counts: HighlightCounts = sum((part.content.count() for part in tasks), Counter())
    return {
        "date": context.today.isoformat(),
        "to_do": sum(part.item_count for part in tasks),
        **_name_all_counts(task_counts),
        "new_since": context.baseline_on.isoformat() if context.last_on else None,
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


def _name_counts(counts: HighlightCounts) -> Variables:
    return {"urgent_count": counts["urgent"], "late_count": counts["newly late"], "new_count": counts["new"]}


def _name_all_counts(counts: HighlightCounts) -> Variables:
    return _name_counts(counts) | {"still_late_count": counts["late"]}


def _describe_section(context: DigestContext, part: EmailSection) -> Variables:
    """Return what every section has, and what its kind adds. The template tells the kinds apart by these variables."""
    section = part.section
    shown = part.select_shown()
    variables = _describe_rows(part, [entry for entry, _ in shown])
    if section.is_standing:
        variables["standing_count"] = part.item_count
    if section.about:
        variables["about"] = section.about
    if section.is_listed:
        variables |= _describe_dashboard_link(context, part, shown_count=len(shown))
    if section.needs_you:
        variables["highlights"] = [highlight for _, highlight in shown]
    if not section.is_news:  # All news is new, so counts would say nothing.
        variables |= _name_all_counts(part.content.count())
    return variables


def _describe_rows(part: EmailSection, shown: Sequence[DigestEntry]) -> Variables:
    section = part.section
    entries = _pad_entries(shown, part.content)
    lines: list[JsonValue] = [section.format_email_row(entry) for entry in entries]
    if left_out := part.row_count - len(entries):
        lines.append(f"and {left_out} more")
    has_count = part.item_count and section.is_listed and not section.is_unavailable  # The checkpoint is no list.
    return {
        "title": f"{section.title} ({part.item_count})" if has_count else section.title,
        "to_do": section.to_do,
        "page": section.page or None,
        "rows": lines,
        "ids": [[entry.reference, entry.by] for entry in entries],  # The template turns these into links.
    }


def _pad_entries(shown: Sequence[DigestEntry], content: HighlightedRows) -> list[DigestEntry]:
    """Give every section at least ``TOP_ROWS`` rows, because a site's own template may show them all."""
    others = [entry for entry in content.rows.entries[:TOP_ROWS] if entry not in shown]
    return [*shown, *others][: max(len(shown), TOP_ROWS)]


def _describe_dashboard_link(context: DigestContext, part: EmailSection, *, shown_count: int) -> Variables:
    """Return what the email says about the rest of a section, which is on the Dashboard."""
    return {
        "key": part.section.key,
        "shown_count": shown_count,
        "hidden_count": part.row_count - shown_count,
        "oldest_days": _count_days_of_oldest(context, part.content),
    }


def _count_days_of_oldest(context: DigestContext, content: HighlightedRows) -> int | None:
    """Return the age of the oldest item, or None unless every item has an age."""
    days = [entry.since for entry, _ in content.entries if entry.since]
    return (context.today - min(days)).days if len(days) == len(content.entries) else None


def _list_attached_rows(parts: Sequence[EmailSection]) -> list[JsonValue]:
    """Return all tasks and news, or nothing if the email itself shows them all."""
    attached = [part for part in parts if part.section.is_listed and not part.section.is_standing]
    if all(len(part.select_shown()) == len(part.content.entries) for part in attached):
        return []
    rows = [
        _AttachedRow(part.section, entry, highlight) for part in attached for entry, highlight in part.content.entries
    ]
    rows.sort(key=lambda row: row.highlight in (None, "late"))
    return [
        {
            "section": row.section.title,
            "status": row.highlight or "open",
            "item": row.section.format_email_row(row.entry),
        }
        for row in rows[:_ATTACHED_ROWS_MAX]
    ]
