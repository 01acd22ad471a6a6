"""What waits for the administrators, and the tasks that they mark as done themselves."""

from __future__ import annotations

from typing import Final
from urllib.parse import quote

from starlette.responses import Response

from handlers.program.dates import counted
from messages.approval import ApprovalFollowedUp
from messages.errors import Invalid
from messages.lists.today import TodayRow, TodaySection
from notifier.pages import pages
from workers.portal.fields import Choice
from workers.portal.forms import Form
from workers.portal.pages.administrators.search_audits import REFUSALS
from workers.portal.request_context import Visit
from workers.portal.routing import page

_PATTERNS: Final = {
    "guessing": "made many searches in one hour that found no single patient",
    "many users for one person": "looked up a patient whom many others without a treatment looked up too",
    "no treatment": "looked up patients without a fill from them far more than is usual",
    "own record": "looked up their own record",
    "same last name": "looked up somebody with their own last name",
}
_ABOUT_SEARCHES: Final = {"queries-refused": REFUSALS, "unusual-use": _PATTERNS}
"""The sections about searches, each with plain words for the codes in its rows."""
_FOR_OPERATOR: Final = {
    "dead-letters": "Some requests or reports could not be processed. They are kept, but have had no effect yet.",
    "failing": "Some automatic work keeps failing, so it may be late or not done.",
    "mails-not-left": "Some people have not received an e-mail from us.",
}
"""What the sections mean whose rows only an operator can read."""


@page("/admin/today", "administer")
async def today(visit: Visit) -> Response:
    """Show the sections of the daily e-mail as they are now. Each row leads to the page where one acts."""
    found = await visit.read_list("today")
    return visit.render(
        "today.html", "Today", sections=found.items, text_of=_text_of, link_of=_link_of, searches_of=_searches_of,
        for_operator=_FOR_OPERATOR,
    )  # fmt: skip


@page("/admin/today/{section}", "administer")
async def follow_up(visit: Visit) -> Response:
    """Mark the tasks of one section as done."""
    try:
        found = (await visit.read_list("today", only=visit.path["section"])).items
    except Invalid:
        found = ()
    section = next((item for item in found if isinstance(item, TodaySection) and item.needs_you), None)
    if section is None:
        return visit.redirect("/admin/today", "Nothing of that kind waits any more.")
    # A task that has a newer fact since the page was shown is another option, and so it stays.
    rows = {f"{row.task.newest} {row.task.key}": row for row in section.rows if row.task}
    done = Choice(
        "done",
        "What have you dealt with?",
        hint="A task comes back if something new happens, or after 30 days if its cause lasts.",
        options={value: ": ".join(filter(None, (row.name, _text_of(section, row)))) for value, row in rows.items()},
        is_multiple=True,
        is_sent=False,
        errors={"missing": "Check each task that is done. If you did, the list has changed since. Read it again."},
    )
    own = {"own_account": "One of these tasks is about you. Another administrator must deal with it."}
    form = Form(visit, done, button="Mark as done", errors=own)
    tasks = [rows[value].task for value in form.values.get("done") or ()]
    if await form.send(ApprovalFollowedUp, section=section.follow_up, tasks=tasks):
        return visit.redirect("/admin/today", f"You marked {counted(len(tasks), 'task')} as done.")
    lead = f"{_FOR_OPERATOR.get(visit.path['section'], '')} {section.to_do}".lstrip()
    return visit.render("form.html", section.title, form=form, lead=lead, back=("Today", "/admin/today"))


def _text_of(section: TodaySection, row: TodayRow) -> str:
    """Return the text of a row. One about searches begins with the code in its task's key, which gets plain words."""
    code = row.task.key.partition(" ")[2] if row.task else ""
    words = _ABOUT_SEARCHES.get(section.follow_up or "", {}).get(code)
    return words + row.text.removeprefix(code.replace("_", " ")) if words else row.text


def _link_of(section: TodaySection, row: TodayRow) -> str:
    """Return the page about a row. A row that has none leads to where it is marked as done."""
    if row.reference and row.about == "alert":
        return f"/alerts/posted/{quote(row.reference, safe='')}"
    if row.reference:
        return pages("", {})(section.page or "admin_account", reference=row.reference, number=row.reference)
    if section.follow_up:
        return f"/admin/today/{section.follow_up}" if row.task else ""
    return pages("", {})(section.page, reference="", number="") if section.page else ""


def _searches_of(section: TodaySection, row: TodayRow) -> str:
    is_offered = row.reference and section.follow_up in _ABOUT_SEARCHES
    return f"/admin/searches/by/{quote(row.reference or '', safe='')}" if is_offered else ""
