"""Define the administrators' task list, which shows the current state of their daily digest email (rule 11 in docs/rules.md).

Reading the list neither sends nor changes the email. The digest consists of sections, and each section has entries. An
entry's ``reference`` is the ID that it is about, and its ``by`` is the ID of a user who is mentioned in its text. A
section with a ``follow_up`` name has entries that are tasks, which an administrator can mark as done. A slow section is
computed only once a day, for the email, so this list shows its stored rows.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from handlers.context import Context, HandlerContext
from handlers.digest import (
    DigestContext,
    DigestEntry,
    Section,
    SectionRows,
    filter_open_tasks,
    first_rows,
    load_section_rows,
    sections,
)
from handlers.lists import owners
from handlers.lists.reading import computed_list
from handlers.program.dates import format_long_date
from messages.lists.today import TodayRow, TodaySection, TodayTask
from store.accounts import accounts, numbers
from store.contract import Row, Transaction
from store.help_desk import tickets
from store.operations import sweep_runs
from store.registration import registrations

_PAGES_ABOUT_PEOPLE: Final = frozenset({"admin_account", "admin_change", "admin_registration"})


# This registers a list for administrators. With ``is_slow``, it is read outside the write transaction. A computed list has no
# query of its own, so the function gets no rows.
@computed_list(owners.administrator, is_slow=True)
async def today(context: Context, _: Sequence[Row]) -> Sequence[TodaySection]:
    """Sections of the dashboard and daily email, most urgent first; `only` accepts a `follow_up`."""
    tx = context.tx
    last_digest_on = await sweep_runs.find_previous_run_date(tx, "administrators_digest", context.today)
    # If a message requested the list, ``reader`` is its administrator, and ``only`` may select one section by ``follow_up``.
    reader = only = None
    if isinstance(context, HandlerContext):
        reader = context.message.administrator
        only = context.message.only
    # The email covers the days before today, but this list also shows today's events.
    digest = DigestContext(
        tx=tx, programme=context.programme, now=context.now, last_on=last_digest_on, includes_today=True, reader=reader
    )
    items = []
    for section in sections():
        # Some sections appear only in the email, and have ``is_listed`` off.
        if not section.is_listed or only not in (None, section.follow_up):
            continue
        content, instructions = await _load_section(digest, section)
        if not content.rows:
            continue
        rows = [await _describe_entry(tx, entry, section) for entry in content.entries]
        items.append(
            TodaySection(
                title=section.title,
                to_do=instructions,
                # ``needs_you`` marks a section that requires action. ``number`` counts its pending items, and ``left_out``
                # the rows that did not fit.
                needs_you=section.needs_you and content.number > 0,
                number=content.number,
                page=section.page or None,
                rows=tuple(rows),
                left_out=content.left_out,
                follow_up=section.follow_up or None,
            )
        )
    return items


async def _load_section(digest: DigestContext, section: Section) -> tuple[SectionRows, str]:
    """Return a section's rows and its instructions. A slow section says when it was checked, even if nothing was found."""
    if section.is_slow is None or not await section.is_slow(digest):
        return await section.find(digest), section.to_do
    snapshot = await load_section_rows(digest, section)
    if snapshot is None:
        return _placeholder(
            "This check has not run yet."
        ), "This check runs once a day, when the daily email is prepared."

    checked_on, stored = snapshot
    current = stored
    if section.follow_up:
        # Drop the tasks that were done since then. Rows that did not fit into the email are assumed to be still open.
        still_open = await filter_open_tasks(digest, section.follow_up, stored.entries)
        current = replace(still_open, number=still_open.number + stored.left_out, left_out=stored.left_out)
    checked_text = f"This check runs once a day. It last ran on {format_long_date(checked_on)}."
    if current.rows:
        return current, f"{section.to_do} {checked_text}"
    if stored.rows:
        return _placeholder("All items from the last check have been completed."), checked_text
    return _placeholder("The last check found no items."), checked_text


def _placeholder(text: str) -> SectionRows:
    """Return a single row of text that does not count as a task."""
    return first_rows([DigestEntry(text)], number=0)


async def _describe_entry(tx: Transaction, entry: DigestEntry, section: Section) -> TodayRow:
    """Return a row with names in place of IDs. The email has only the IDs (rule 27)."""
    build_row = partial(TodayRow, task=TodayTask(key=entry.task, newest=entry.newest) if entry.task else None)
    user_name = entry.by
    if entry.by:
        user_name = await _find_person_name(tx, entry.by) or entry.by
    reference = entry.reference
    # Both insert the user's name into the entry's text. The sentence also includes the reference.
    text = entry.text_with(user_name)
    sentence = entry.sentence(user_name)
    # ``page`` is the portal page that a row links to. In a section without one, ``about`` says what the reference is.
    if reference and section.page:
        return build_row(
            text=text, reference=reference, name=entry.name or await _find_display_name(tx, reference, section.page)
        )
    if reference and section.about == "Alert":
        return build_row(text=text, reference=reference, name="Alert", about="alert")
    if reference and section.about == "Prescriber":
        holders = [holder for holder in await numbers.find_holders(tx, reference) if holder.is_open]
        if len(holders) == 1:
            name = await _find_person_name(tx, holders[0].registration_id)
            return build_row(text=text, reference=holders[0].registration_id, name=name, about="account")
        sentence += "; this number does not match exactly one account"
    return build_row(text=f"{section.about} {sentence}".lstrip())


async def _find_display_name(tx: Transaction, reference: str, page: str) -> str | None:
    if page == "admin_ticket":
        return f"{await tickets.get_subject(tx, reference)} ({reference})"
    return await _find_person_name(tx, reference) if page in _PAGES_ABOUT_PEOPLE else None


async def _find_person_name(tx: Transaction, person_id: str) -> str | None:
    person = await accounts.get(tx, person_id) or await registrations.get(tx, person_id)
    return person.name if person else None
