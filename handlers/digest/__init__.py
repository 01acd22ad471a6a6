"""Let each feature add sections to the digest: the administrators' daily email, which their Dashboard also shows (rule 11).

For example, a feature puts this into its own digest module::

    @digest_section(12, "Accounts to review", "Open each account.", key="accounts-to-review", page="admin_account")
    async def accounts_to_review(context: DigestContext) -> SectionRows:
        return first_rows([DigestEntry("has no supervisor", reference="A1")])

A section returns all of its rows, the most important first, and each reader takes as many as it shows.
``handlers.operations.sweeps`` sends the email, and ``handlers.lists.today`` builds the Dashboard.

Read the modules in this order:

1. ``_section.py`` defines a section and its three kinds, and ``_registry.py`` has the decorators that declare one.
2. ``_entry.py`` defines a row, and ``_rows.py`` the list of rows that a section returns.
3. ``_context.py`` tells a section who reads it, and which period is new.
4. ``_follow_ups.py`` hides the tasks that are marked as done, and ``_stored_rows.py`` keeps the rows of slow sections.
"""

from handlers.digest._context import TASK_DAYS, DigestContext
from handlers.digest._entry import DigestEntry, format_times
from handlers.digest._follow_ups import filter_open_tasks
from handlers.digest._registry import digest_section, follow_up_section, sections, sections_by_key
from handlers.digest._rows import (
    ROWS_MAX,
    LoadEntries,
    SectionRows,
    collect_rows,
    first_rows,
    format_on_demand,
    query_rows,
)
from handlers.digest._section import AddDetails, Find, IsSlow, Recheck, Section
from handlers.digest._stored_rows import load_section_rows, store_section_rows

__all__ = [
    "ROWS_MAX",
    "TASK_DAYS",
    "AddDetails",
    "DigestContext",
    "DigestEntry",
    "Find",
    "IsSlow",
    "LoadEntries",
    "Recheck",
    "Section",
    "SectionRows",
    "collect_rows",
    "digest_section",
    "filter_open_tasks",
    "first_rows",
    "follow_up_section",
    "format_on_demand",
    "format_times",
    "load_section_rows",
    "query_rows",
    "sections",
    "sections_by_key",
    "store_section_rows",
]
