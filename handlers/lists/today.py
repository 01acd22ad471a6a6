"""Define the list behind the administrators' Dashboard: the current state of their daily email (rule 11).

The list has the first rows of every section, or else one page of one section. Reading it neither sends nor changes the email.
``handlers/digest.py`` explains the sections.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from datetime import date, timedelta
from functools import partial
from operator import itemgetter
from typing import Final, NamedTuple

from handlers.context import AnyContext, Context, HandlerContext
from handlers.digest import (
    DigestContext,
    DigestEntry,
    Section,
    SectionRows,
    filter_open_tasks,
    first_rows,
    load_section_rows,
    sections,
    sections_by_key,
)
from handlers.lists import owners
from handlers.lists.reading import computed_list
from handlers.operations.highlights import (
    Highlight,
    Listings,
    choose_highlights,
    count_days_waiting,
    estimate_counts,
    highlight_rows,
    load_listings,
    rank_section,
)
from handlers.operations.section_failures import SectionReader
from handlers.program.dates import format_long_date
from messages.lists.today import PAGE_ROWS, TOP_ROWS, TodayCounts, TodayRow, TodaySection, TodayTask
from messages.values.operators import OPERATOR_PREFIX
from store.accounts import accounts, numbers, user_names
from store.contract import Row, Transaction
from store.engines.savepoints import prepare_for_failures
from store.help_desk import tickets
from store.operations import sweep_runs

_PAGES_ABOUT_PEOPLE: Final = frozenset({"admin_account", "admin_change", "admin_registration"})
_QUICK_ACCOUNTS_MAX: Final = 1000
"""Up to this many accounts, all sections together take a few milliseconds."""
_STATEMENT_SECONDS: Final = 4
_ONE_SECTION_STATEMENT_SECONDS: Final = 14
"""The portal waits 15 seconds for the whole reply, so a slow section must fail early enough to leave time for the others."""


class _Explanation(NamedTuple):
    """What a section tells the administrators besides its rows."""

    instructions: str
    freshness: str = ""
    """One sentence that says how old the rows are, if they are not current."""
    checked_on: date | None = None
    is_incomplete: bool = False

    @property
    def full(self) -> str:
        return f"{self.instructions} {self.freshness}".strip()

    @property
    def brief(self) -> str:
        sentences = re.split(r"(?<=\.) (?=[A-Z])", self.instructions)
        return f"{sentences[0]} {self.freshness}".strip() if self.freshness else " ".join(sentences[:2])


class _RankedRows(NamedTuple):
    """A section's rows in the order in which they are shown."""

    rows: SectionRows
    counts: Counter[Highlight | None]
    listings: Listings | None
    """What the last email had, or None if the rows are no tasks."""


class _Request(NamedTuple):
    """Who reads the list, and which part of it. The default is the first page of every section."""

    reader: str | None = None
    only: str | None = None
    """The key of the one section that is requested."""
    offset: int = 0
    limit: int = PAGE_ROWS


def _find_next_offset(context: AnyContext, items: Sequence[TodaySection]) -> str | None:
    """Return the offset of the next page, if one section was requested and has more rows."""
    message = context.message
    if not message.only or not items or not items[0].left_out:
        return None
    return str(int(message.after or 0) + len(items[0].rows))


@computed_list(owners.administrator, is_slow=True, find_next=_find_next_offset)
async def today(context: Context, _: Sequence[Row]) -> Sequence[TodaySection]:
    """Sections of the dashboard and daily email, most urgent first; `only` accepts a section's `key`."""
    request = _read_request(context)
    last_digest_on = await sweep_runs.find_previous_run_date(context.tx, "administrators_digest", context.today)
    digest = DigestContext(
        tx=context.tx,
        programme=context.programme,
        now=context.now,
        last_on=last_digest_on,
        includes_today=True,
        reader=request.reader,
        page_rows=request.limit,
    )
    is_summary = request.only is None and await _has_many_accounts(context.tx)
    statement_seconds = _ONE_SECTION_STATEMENT_SECONDS if request.only else _STATEMENT_SECONDS
    await prepare_for_failures(context.tx, statement_seconds=statement_seconds)
    reader = await SectionReader.load(digest, "Dashboard")
    build = partial(_build_item, request=request, is_summary=is_summary)
    ranked_items = [
        await reader.read(section, build) for section in _select_sections(request.only) if section.is_listed
    ]
    if isinstance(context, HandlerContext) and request.only is None and await reader.must_update_alert():
        context.writes_after_reply.append(reader.update_alert)
    return [item for _, item in sorted(filter(None, ranked_items), key=itemgetter(0))]


async def _build_item(
    digest: DigestContext, section: Section, *, request: _Request, is_summary: bool
) -> tuple[tuple[int, bool], TodaySection] | None:
    """Return a section's sort key and its requested page, or None if that is empty."""
    content, explanation = await _load_section(digest, section, is_summary=is_summary)
    if not content.row_count:
        return None
    if section.is_unavailable:
        request = request._replace(offset=0)
    ranked = await _rank_like_email(digest, section, content)
    item = await _describe_section(digest, section, ranked, explanation, request)
    return (rank_section(section, ranked.counts), item) if item else None


async def _rank_like_email(digest: DigestContext, section: Section, content: SectionRows) -> _RankedRows:
    """Order a section's tasks by their rank. A list that only the database can page quickly keeps its own order."""
    if not section.needs_you or not content.number:
        return _RankedRows(content, Counter(), listings=None)
    listings = await load_listings(digest, section)
    if content.is_paged_by_database:
        return _RankedRows(content, estimate_counts(digest, content, listings), listings)
    ordered = await highlight_rows(digest, section, content, listings)
    return _RankedRows(ordered.rows, ordered.count(), listings)


def _select_sections(key: str | None) -> Sequence[Section]:
    if key is None:
        return sections()
    section = sections_by_key().get(key)
    return [section] if section else []


def _read_request(context: Context) -> _Request:
    if not isinstance(context, HandlerContext):
        return _Request()
    message = context.message
    return _Request(
        reader=message.administrator,
        only=message.only,
        offset=int(message.after or 0) if message.only else 0,
        limit=min(message.limit or PAGE_ROWS, PAGE_ROWS),
    )


async def _has_many_accounts(tx: Transaction) -> bool:
    return await accounts.count(tx, limit=_QUICK_ACCOUNTS_MAX + 1) > _QUICK_ACCOUNTS_MAX


async def _describe_section(
    digest: DigestContext, section: Section, ranked: _RankedRows, explanation: _Explanation, request: _Request
) -> TodaySection | None:
    """Return a section with the requested page of its rows, or None if that page is empty."""
    content, counts, listings = ranked
    entries = await content.read(request.offset, request.limit)
    if not entries:
        return None
    detailed = [await section.add_details(digest, entry) for entry in entries] if section.add_details else entries
    rows = [await _describe_entry(digest.tx, entry, section) for entry in detailed]
    task_counts = None
    if listings is not None:
        highlights = choose_highlights(digest, section, entries, listings)
        rows = [
            row.model_copy(
                update={"rank": highlight or "open", "age_days": count_days_waiting(digest, entry, listings)}
            )
            for row, entry, highlight in zip(rows, entries, highlights, strict=True)
        ]
        task_counts = TodayCounts(
            urgent=counts["urgent"], newly_late=counts["newly late"], new=counts["new"], late=counts["late"]
        )
    return TodaySection(
        title=section.title,
        to_do=explanation.full,
        brief=explanation.brief,
        needs_you=section.needs_you and content.number > 0,
        number=content.number,
        page=section.page or None,
        rows=tuple(rows),
        left_out=max(content.row_count - request.offset - len(rows), 0),
        follow_up=section.follow_up or None,
        key=section.key,
        is_standing=section.is_standing,
        counts=task_counts,
        checked_on=explanation.checked_on,
        is_unavailable=section.is_unavailable or None,
        is_incomplete=explanation.is_incomplete or None,
    )


async def _load_section(
    digest: DigestContext, section: Section, *, is_summary: bool
) -> tuple[SectionRows, _Explanation]:
    """Return a section's rows and its instructions. ``is_summary`` allows a summary of the last email's rows."""
    if section.is_slow and await section.is_slow(digest):
        return await _load_slow_section(digest, section)
    if is_summary and (section.is_standing or section.recheck) and (summary := await _load_summary(digest, section)):
        return summary
    return await section.find(digest), _Explanation(section.to_do)


async def _load_summary(digest: DigestContext, section: Section) -> tuple[SectionRows, _Explanation] | None:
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
    if current.left_out and len(current.entries) < TOP_ROWS:
        return None
    freshness = f"This summary is updated daily, most recently on {format_long_date(checked_on)}."
    if current.is_incomplete:
        freshness = "New bans are still being checked, so more tasks may follow."
    explain = partial(_Explanation, checked_on=checked_on, is_incomplete=current.is_incomplete)
    if section.leads_when_urgent and not current.row_count:
        # Without the section, a reader would conclude that nothing is urgent now.
        return _placeholder("No items from the last check are open."), explain(freshness)
    return current, explain(section.to_do, freshness)


async def _load_slow_section(digest: DigestContext, section: Section) -> tuple[SectionRows, _Explanation]:
    """Return the rows of the last email. The instructions say when that was, even if nothing was found."""
    snapshot = await load_section_rows(digest, section)
    if snapshot is None:
        instructions = "This check runs once a day, when the daily email is prepared."
        return _placeholder("This check has not run yet."), _Explanation(instructions)
    checked_on, stored = snapshot
    current = await _drop_done_rows(digest, section, stored)
    checked_text = f"This check runs once a day, and last ran on {format_long_date(checked_on)}."
    if current.rows:
        return current, _Explanation(section.to_do, checked_text, checked_on)
    if stored.rows:
        return _placeholder("All items from the last check have been completed."), _Explanation(
            checked_text, checked_on=checked_on
        )
    return _placeholder("The last check found no items."), _Explanation(checked_text, checked_on=checked_on)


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


async def _describe_entry(tx: Transaction, entry: DigestEntry, section: Section) -> TodayRow:
    """Return a row with names in place of IDs. The email has only the IDs (rule 27)."""
    build_row = partial(TodayRow, task=TodayTask(key=entry.task, newest=entry.newest) if entry.task else None)
    user_name = entry.by
    if entry.by:
        user_name = await user_names.get(tx, entry.by) or entry.by
    reference = entry.reference
    # Both insert the user's name into the entry's text. The sentence also includes the reference.
    text = entry.text_with(user_name)
    sentence = entry.sentence(user_name)
    if reference and section.page:
        label = entry.name.replace("{by}", user_name, 1) if entry.by else entry.name
        return build_row(
            text=text, reference=reference, name=label or await _find_display_name(tx, reference, section.page)
        )
    if reference and section.about == "Alert":
        return build_row(text="awaiting review", reference=reference, name=f"Patient alert {text}", about="alert")
    if reference and section.about == "Prescriber":
        build_row = partial(build_row, prescriber=reference)
        holders = [holder for holder in await numbers.find_holders(tx, reference) if holder.is_open]
        if len(holders) == 1:
            name = await user_names.get(tx, holders[0].registration_id)
            return build_row(text=text, reference=holders[0].registration_id, name=name, about="account")
        sentence += "; this number does not match exactly one account"
    return build_row(text=f"{section.about} {sentence}".lstrip())


async def _find_display_name(tx: Transaction, reference: str, page: str) -> str | None:
    if page == "admin_ticket":
        return f"{await tickets.get_subject(tx, reference)} ({reference})"
    if page == "admin_account" and reference.startswith(OPERATOR_PREFIX):
        return f"System operator {reference.removeprefix(OPERATOR_PREFIX)}"
    return await user_names.get(tx, reference) if page in _PAGES_ABOUT_PEOPLE else None
