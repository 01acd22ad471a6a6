"""Show the administrators' pending tasks, and let them mark some as done.

The page has the same sections as their daily email. Most rows link to a page on which the task is resolved. A section
with a ``follow_up`` name has tasks that are marked as done by hand instead. Such a task has a ``key`` that identifies
it, and ``newest``, which identifies its latest event.

``form.send`` returns the back end's reply if the form was posted and took effect, and otherwise None. A field with
``is_sent=False`` stays out of the message.

The arguments of ``@page`` after the path say who may open it: "administer" is the administrators' permission.
"""

from __future__ import annotations

from typing import Final
from urllib.parse import quote

from starlette.responses import Response

from handlers.program.dates import format_count
from messages.approval import ApprovalFollowedUp
from messages.errors import Invalid
from messages.lists.today import TodayRow, TodaySection
from messages.values.search_descriptions import REFUSAL_DESCRIPTIONS, UNUSUAL_USE_DESCRIPTIONS
from notifier.pages import page_url_builder as make_link_builder
from workers.portal.fields import Choice
from workers.portal.forms import Form
from workers.portal.request_context import RequestContext
from workers.portal.routing import page

_SEARCH_SECTION_TEXTS: Final = {"queries-refused": REFUSAL_DESCRIPTIONS, "unusual-use": UNUSUAL_USE_DESCRIPTIONS}
"""The sections about searches, each with plain words for the codes in its rows."""
_OPERATOR_SECTION_TEXTS: Final = {
    "dead-letters": "Some requests or submissions could not be processed. They have been saved but have not taken effect.",
    "failing": "Some background processes are failing repeatedly, so their work may be delayed or incomplete.",
    "mails-not-left": "Some emails have not been delivered.",
}
"""Explanations for the sections whose rows only a system administrator can interpret."""


@page("/admin/today", "administer")
async def show_tasks(context: RequestContext) -> Response:
    """Show the sections of the daily email as they are now. Each row leads to the page where one acts."""
    sections = await context.read_list("today")
    return context.render(
        "today.html",
        "Dashboard",
        sections=sections.items,
        text_of=_format_row,
        link_of=_build_row_link,
        searches_of=_build_audit_link,
        for_operator=_OPERATOR_SECTION_TEXTS,
    )


@page("/admin/today/{section}", "administer")
async def follow_up(context: RequestContext) -> Response:
    """Mark the tasks of one section as done."""
    try:
        sections = (await context.read_list("today", only=context.path["section"])).items
    except Invalid:  # The path does not name a section.
        sections = ()
    # ``needs_you`` distinguishes sections that require action from those that only inform.
    section = next((item for item in sections if isinstance(item, TodaySection) and item.needs_you), None)
    if section is None:
        return context.redirect("/admin/today", "The task list you tried to open has no remaining items.")
    # If a task has had a new event since the page was shown, its option value differs, so it is not marked as done.
    rows = {f"{row.task.newest} {row.task.key}": row for row in section.rows if row.task}
    options = {}
    for value, row in rows.items():
        label_parts = (row.name, _format_row(section, row))
        options[value] = ": ".join(filter(None, label_parts))
    is_for_operator = context.path["section"] in _OPERATOR_SECTION_TEXTS
    done = Choice(
        "done",
        "Select the issues you have reported" if is_for_operator else "Select the items you have followed up on",
        hint="Selected items will be removed from your dashboard. They will reappear if there is new activity, or after 30 "
        "days if the issue is still unresolved.",
        options=options,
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
    form = Form(context, done, button="Mark as done", errors=errors)
    tasks = [rows[value].task for value in form.values.get("done") or ()]
    if await form.send(ApprovalFollowedUp, section=section.follow_up, tasks=tasks):
        return context.redirect("/admin/today", f"You marked {format_count(len(tasks), 'item')} as done.")
    # ``to_do`` is the section's instruction for administrators.
    lead = f"{_OPERATOR_SECTION_TEXTS.get(context.path['section'], '')} {section.to_do}".lstrip()
    return context.render("form.html", section.title, form=form, lead=lead, back=("Dashboard", "/admin/today"))


def _format_row(section: TodaySection, row: TodayRow) -> str:
    """Return a row's text. A row about searches begins with the code in its task's key, which is replaced by a description."""
    code = row.task.key.partition(" ")[2] if row.task else ""  # The key is the account ID, a space and the code.
    description = _SEARCH_SECTION_TEXTS.get(section.follow_up or "", {}).get(code)
    return description + row.text.removeprefix(code.replace("_", " ")) if description else row.text


def _build_row_link(section: TodaySection, row: TodayRow) -> str:
    """Return the page about a row. A row that has none leads to where it is marked as done."""
    # ``reference`` is the ID of what the row is about, and ``section.page`` names the page that shows it.
    if row.reference and row.about == "alert":
        return f"/alerts/posted/{quote(row.reference, safe='')}"
    build_link = make_link_builder("", {})  # Without a base URL or overrides, it returns the portal's own paths.
    if row.reference:
        return build_link(section.page or "admin_account", reference=row.reference, number=row.reference)
    if section.follow_up:
        return f"/admin/today/{section.follow_up}" if row.task else ""
    return build_link(section.page, reference="", number="") if section.page else ""


def _build_audit_link(section: TodaySection, row: TodayRow) -> str:
    """Return the path of the audit of the row's user if the section is about searches, or else an empty string."""
    is_offered = row.reference and section.follow_up in _SEARCH_SECTION_TEXTS
    return f"/admin/searches/by/{quote(row.reference or '', safe='')}" if is_offered else ""
