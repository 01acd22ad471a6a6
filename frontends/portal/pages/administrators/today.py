"""Show the administrators' Dashboard, and the complete list behind each of its sections.

Most rows link to a page on which the task is resolved. The rows of a section with a ``follow_up`` name are marked as done on its
complete list instead.
"""

import re
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final
from urllib.parse import quote

from markupsafe import Markup
from starlette.responses import Response

from frontends.portal.fields import Choice
from frontends.portal.forms import Form
from frontends.portal.rendering import templates
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from handlers.program.dates import format_count
from messages.approval import ApprovalFollowedUp
from messages.errors import Invalid
from messages.lists.today import PAGE_ROWS, TOP_ROWS, TodayRow, TodaySection
from messages.values.search_descriptions import REFUSAL_DESCRIPTIONS, UNUSUAL_USE_DESCRIPTIONS
from notifier.pages import page_url_builder as make_link_builder

_ACCESS_KEY: Final = "access-to-verify"
_PAGE_NUMBER: Final = re.compile(r"[1-9][0-9]{0,5}")
_SEARCH_SECTION_TEXTS: Final = {"queries-refused": REFUSAL_DESCRIPTIONS, "unusual-use": UNUSUAL_USE_DESCRIPTIONS}
"""The sections about searches, each with plain words for the codes in its rows."""
_OPERATOR_SECTION_TEXTS: Final = {
    "dead-letters": "Some requests or submissions could not be processed, so they have been saved but have not taken effect.",
    "failing": "Some background processes are failing repeatedly, so their work may be delayed or incomplete.",
    "mails-not-left": "Some emails have not been delivered.",
}
"""Explanations for the sections whose rows only a system administrator can interpret."""


@dataclass(frozen=True, slots=True)
class _ShownRow:
    """A row with its links. ``path`` is the page about the row, and ``audit_path`` the audit of its user's searches."""

    name: str | None
    text: str
    path: str
    audit_path: str
    prescriber: str | None
    rank: str | None
    age_days: int | None


@page("/admin/today", "administer")
async def show_tasks(context: RequestContext) -> Response:
    """Show the counts of tasks, the urgent rows, and the first rows of each section."""
    sections = await context.read_list("today", limit=TOP_ROWS)
    access = next((item for item in sections.items if isinstance(item, TodaySection) and item.key == _ACCESS_KEY), None)
    return context.render(
        "dashboard/overview.html",
        "Dashboard",
        # Without tasks, that section has only the date of its check, which is shown below the counts.
        sections=[item for item in sections.items if item is not access or access.number],
        access_checked_on=access.checked_on if access else None,
        are_bans_pending=bool(access and access.is_incomplete),
        totals=_count_tasks(sections.items),
        present_row=_present_row,
        for_operator=_OPERATOR_SECTION_TEXTS,
    )


@page("/admin/today/{section}", "administer")
async def show_section(context: RequestContext) -> Response:
    """Show a page of a section's complete list, and mark the selected rows as done if the section has follow-ups."""
    page_text = context.request.query_params.get("page", "")
    page_number = int(page_text) if _PAGE_NUMBER.fullmatch(page_text) else 1
    offset = (page_number - 1) * PAGE_ROWS
    section = await _read_section(context, offset)
    if section is None:
        return _leave_empty_page(context, page_number)
    row_count = offset + len(section.rows) + section.left_out

    # If a task has had a new event since the page was shown, its option value differs, so it is not marked as done.
    rows_by_value = {f"{row.task.newest} {row.task.key}": row for row in section.rows if row.task}
    form = None
    if section.follow_up and rows_by_value:
        form = _build_done_form(context, section, rows_by_value)
        tasks = [rows_by_value[value].task for value in form.values.get("done") or ()]
        if await form.send(ApprovalFollowedUp, section=section.follow_up, tasks=tasks):
            return _confirm_done(context, page_number, done_count=len(tasks), row_count=row_count)
    return context.render(
        "dashboard/section.html",
        section.title,
        back=("Dashboard", "/admin/today"),
        section=section,
        explanation=_OPERATOR_SECTION_TEXTS.get(section.follow_up or "", ""),
        rows=[_present_row(section, row) for row in section.rows],
        form=form,
        page_number=page_number,
        offset=offset,
        row_count=row_count,
    )


def _confirm_done(context: RequestContext, page_number: int, *, done_count: int, row_count: int) -> Response:
    """Return to the same page of the list, or to the Dashboard if no row is left."""
    next_path = f"{context.request.url.path}?page={page_number}" if done_count < row_count else "/admin/today"
    return context.redirect(next_path, f"You marked {format_count(done_count, 'item')} as done.")


def _count_tasks(sections: Iterable[object]) -> Counter[str]:
    """Return the sum of each field of ``TodayCounts``, and the number of the remaining tasks as ``other``."""
    totals: Counter[str] = Counter()
    for section in sections:
        if isinstance(section, TodaySection) and section.needs_you:
            counts = section.counts.model_dump() if section.counts else {}
            totals.update(counts, other=section.number - sum(counts.values()))
    return totals


async def _read_section(context: RequestContext, offset: int) -> TodaySection | None:
    """Return the rows from this offset on of the section that the path names, or None if there are none."""
    try:
        sections = await context.read_list("today", only=context.path["section"], after=str(offset))
    except Invalid:  # The path cannot be the key of a section.
        return None
    return next((item for item in sections.items if isinstance(item, TodaySection)), None)


def _leave_empty_page(context: RequestContext, page_number: int) -> Response:
    if page_number > 1:  # The list has become shorter.
        return context.redirect(context.request.url.path)
    if context.path["section"] == _ACCESS_KEY:
        return context.redirect("/admin/today", "All accounts were just checked, and none has access to verify.")
    return context.redirect("/admin/today", "The list you tried to open has no remaining items.")


def _build_done_form(context: RequestContext, section: TodaySection, rows_by_value: Mapping[str, TodayRow]) -> Form:
    """Return a form with a checkbox for each row."""
    render_row = templates().get_template("dashboard/row.html").render
    is_for_operator = section.follow_up in _OPERATOR_SECTION_TEXTS
    if section.key == _ACCESS_KEY:
        outlook = "They will reappear only after a new sanction, suspension or revocation."
    else:
        outlook = (
            "They will reappear if there is new activity. "
            "Most also reappear after 30 days if the issue is still unresolved."
        )
    done = Choice(
        "done",
        "Select the issues you have reported" if is_for_operator else "Select the items you have followed up on",
        hint=f"Selected items will be removed from your dashboard. {outlook}",
        options={
            value: Markup(render_row(row=_present_row(section, row)))  # noqa: S704 - the template escapes the row
            for value, row in rows_by_value.items()
        },
        is_multiple=True,
        is_sent=False,
        errors={
            "missing": (
                "Select at least one item. If you already made a selection, the list has changed since you opened this page. "
                "Please review it and try again."
            )
        },
    )
    errors = {"own_account": "One of these items involves your own account. Another administrator must review it."}
    return Form(context, done, button="Mark as done", errors=errors)


def _present_row(section: TodaySection, row: TodayRow) -> _ShownRow:
    return _ShownRow(
        name=row.name,
        text=_format_row(section, row),
        path=_build_row_link(section, row),
        audit_path=_build_audit_link(section, row),
        prescriber=row.prescriber,
        rank=row.rank,
        age_days=row.age_days,
    )


def _format_row(section: TodaySection, row: TodayRow) -> str:
    """Return a row's text. A row about searches begins with the code in its task's key, which is replaced by a description."""
    code = row.task.key.partition(" ")[2] if row.task else ""  # The key is the account ID, a space and the code.
    description = _SEARCH_SECTION_TEXTS.get(section.follow_up or "", {}).get(code)
    return description + row.text.removeprefix(code.replace("_", " ")) if description else row.text


def _build_row_link(section: TodaySection, row: TodayRow) -> str:
    """Return the page about a row. The result is empty if there is none."""
    # ``reference`` is the ID of what the row is about, and ``section.page`` names the page that shows it.
    if row.reference and row.about == "alert":
        return f"/alerts/posted/{quote(row.reference, safe='')}"
    if row.reference and section.page == "admin_requests":
        return f"/admin/requests/{quote(row.reference, safe='')}"
    build_link = make_link_builder("", {})  # Without a base URL or overrides, it returns the portal's own paths.
    if row.reference:
        return build_link(section.page or "admin_account", reference=row.reference, number=row.reference)
    is_about_whole_page = section.page and not section.follow_up
    return build_link(section.page, reference="", number="") if is_about_whole_page else ""


def _build_audit_link(section: TodaySection, row: TodayRow) -> str:
    """Return the path of the audit of the row's user if the section is about searches, or else an empty string."""
    is_offered = row.reference and section.follow_up in _SEARCH_SECTION_TEXTS
    return f"/admin/searches/by/{quote(row.reference or '', safe='')}" if is_offered else ""
