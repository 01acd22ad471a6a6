"""Define the list behind the administrators' Dashboard: the current state of their daily email (rule 11).

The list has the first rows of every section, or else one page of one section. Reading it neither sends nor changes the email.
``handlers.digest`` explains the sections.
"""

from collections import Counter
from collections.abc import Sequence
from functools import partial
from operator import itemgetter
from typing import Final, NamedTuple

from handlers.context import AnyContext, Context, HandlerContext
from handlers.digest import (
    DigestContext,
    DigestEntry,
    Section,
    SectionRows,
    sections,
    sections_by_key,
)
from handlers.lists import owners
from handlers.lists._today_rows import describe_entry
from handlers.lists._today_sections import Explanation, load_section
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
from messages.lists.today import PAGE_ROWS, TodayCounts, TodayRow, TodaySection
from store.accounts import accounts
from store.contract import Row, Transaction
from store.engines.savepoints import prepare_for_failures
from store.operations import sweep_runs

_QUICK_ACCOUNTS_MAX: Final = 1000
"""Up to this many accounts, all sections together take a few milliseconds."""
_STATEMENT_SECONDS: Final = 4
_ONE_SECTION_STATEMENT_SECONDS: Final = 14
"""The portal waits 15 seconds for the whole reply, so a slow section must fail early enough to leave time for the others."""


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


@computed_list(owners.administrator, first=0, is_slow=True, find_next=_find_next_offset)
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
    content, explanation = await load_section(digest, section, is_summary=is_summary)
    if not content.row_count:
        return None
    if section.is_unavailable:
        request = request._replace(offset=0)
    ranked = await _rank_like_email(digest, section, content)
    item = await _describe_section(digest, section, ranked, explanation, request)
    return (rank_section(section, ranked.counts), item) if item else None


async def _rank_like_email(digest: DigestContext, section: Section, content: SectionRows) -> _RankedRows:
    """Order a section's tasks by their rank. A list that only the database can page quickly keeps its own order."""
    if not _has_tasks(section, content):
        return _RankedRows(content, Counter(), listings=None)
    listings = await load_listings(digest, section)
    if content.is_paged_by_database:
        return _RankedRows(content, estimate_counts(digest, content, listings), listings)
    ordered = await highlight_rows(digest, section, content, listings)
    return _RankedRows(ordered.rows, ordered.count(), listings)


def _has_tasks(section: Section, content: SectionRows) -> bool:
    """Return whether administrators must act. A placeholder is a row, but does not count in ``number``."""
    return section.needs_you and content.number > 0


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
    digest: DigestContext, section: Section, ranked: _RankedRows, explanation: Explanation, request: _Request
) -> TodaySection | None:
    """Return a section with the requested page of its rows, or None if that page is empty."""
    content, counts, listings = ranked
    entries = await content.read(request.offset, request.limit)
    if not entries:
        return None
    detailed = [await section.add_details(digest, entry) for entry in entries] if section.add_details else entries
    rows = [await describe_entry(digest.tx, entry, section) for entry in detailed]
    if listings is not None:
        rows = _add_ranks(digest, section, rows, entries, listings)
    return TodaySection(
        title=section.title,
        to_do=explanation.full,
        brief=explanation.brief,
        needs_you=_has_tasks(section, content),
        number=content.number,
        page=section.page or None,
        rows=tuple(rows),
        left_out=max(content.row_count - request.offset - len(rows), 0),
        follow_up=section.follow_up or None,
        key=section.key,
        is_standing=section.is_standing,
        counts=None if listings is None else _describe_counts(counts),
        checked_on=explanation.checked_on,
        is_unavailable=section.is_unavailable or None,
        is_incomplete=explanation.is_incomplete or None,
    )


def _add_ranks(
    digest: DigestContext,
    section: Section,
    rows: Sequence[TodayRow],
    entries: Sequence[DigestEntry],
    listings: Listings,
) -> list[TodayRow]:
    """Give the row of each task its rank and age."""
    highlights = choose_highlights(digest, section, entries, listings)
    return [
        row.model_copy(update={"rank": highlight or "open", "age_days": count_days_waiting(digest, entry, listings)})
        for row, entry, highlight in zip(rows, entries, highlights, strict=True)
    ]


def _describe_counts(counts: Counter[Highlight | None]) -> TodayCounts:
    return TodayCounts(urgent=counts["urgent"], newly_late=counts["newly late"], new=counts["new"], late=counts["late"])
