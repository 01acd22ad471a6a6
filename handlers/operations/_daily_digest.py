"""Read every section of the digest, remember what it had, and email it to the administrators and the support staff (rule 11)."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from handlers.context import Context
from handlers.digest import DigestContext, Section, sections, store_section_rows
from handlers.operations._daily_email import EmailSection, build_daily_email, build_ticket_list
from handlers.operations.highlights import HighlightedRows, highlight_rows, update_listings
from handlers.operations.section_failures import SectionReader
from handlers.program.dates import is_business_day
from handlers.rights.administrators import list_administrator_addresses
from handlers.rights.staff import list_support_staff_addresses
from handlers.sweeps import change
from store.operations import sweep_runs


class _LoadedSection(NamedTuple):
    """A section with today's rows."""

    complete: EmailSection
    by_reader: Mapping[str, EmailSection]
    """What each administrator may see, if the section hides rows from some of them."""

    def get_view(self, administrator: str) -> EmailSection:
        return self.by_reader.get(administrator, self.complete)


async def load_email_context(context: Context) -> DigestContext:
    """Return the context of today's email, whose periods begin where those of the previous email ended."""
    last_digest_on = await sweep_runs.find_previous_run_date(context.tx, "administrators_digest", context.today)
    return DigestContext(tx=context.tx, programme=context.programme, now=context.now, last_on=last_digest_on)


async def send_digest(context: Context) -> None:
    """Send today's emails. An administrator for whom nothing is pending gets none."""
    digest = await load_email_context(context)
    administrators = await list_administrator_addresses(context)
    reader = await SectionReader.load(digest, "daily email")
    load = partial(_load_section, administrators=administrators)
    loaded_sections = [await reader.read(section, load) for section in sections()]

    for write in (*digest.writes, reader.store_missed_emails, reader.update_alert):
        await change(context, write)

    for loaded in loaded_sections:
        if loaded.complete.section.is_for_support_staff:
            await _email_support_staff(context, loaded.complete.content)
    for administrator in administrators:
        if payload := build_daily_email(digest, [loaded.get_view(administrator) for loaded in loaded_sections]):
            context.notify("administrators.digest", administrator, payload)


async def _load_section(digest: DigestContext, section: Section, administrators: Sequence[str]) -> _LoadedSection:
    """Find and rank a section's rows, and add what must be remembered of them to ``digest.writes``."""
    rows = await section.find(digest)
    listings = {} if section.is_news else await update_listings(digest, section, rows)
    content = await highlight_rows(digest, section, rows, listings)
    if section.keeps_rows:
        digest.writes.append(partial(store_section_rows, section=section, section_rows=content.rows))
    by_reader = {}
    if section.depends_on_reader:
        for administrator in administrators:
            own_digest = replace(digest, reader=administrator, writes=[])  # Only the complete section is remembered.
            own_content = await highlight_rows(own_digest, section, await section.find(own_digest), listings)
            by_reader[administrator] = EmailSection(section, own_content)
    return _LoadedSection(EmailSection(section, content), by_reader)


async def _email_support_staff(context: Context, tickets: HighlightedRows) -> None:
    """Send the support staff the tickets that await them, on the days when the help desk is open (rule 74)."""
    if not tickets.entries or not is_business_day(context.today, context.policy):
        return
    payload = build_ticket_list(context.today, tickets)
    for address in await list_support_staff_addresses(context):
        context.notify("ticket.awaiting", address, payload)
