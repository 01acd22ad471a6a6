"""What waits for the user: the subjects of the morning's e-mail, as they stand now."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from datetime import timedelta
from typing import Final, NamedTuple

from starlette.responses import Response

from messages.history import HistoryRequestsListed
from messages.history_report import HistoryAnswer
from messages.list import ListedRegistration, ListPage
from messages.lists.accounts import ListedAccount
from workers.patient_report.wording import count
from workers.portal.pages.clinicians.delegates import links_of, supervisors_of
from workers.portal.request_context import Visit
from workers.portal.routing import page
from workers.portal.sending import Refused
from workers.portal.wording import day

_CREDENTIALS: Final = {
    "csp": "controlled-substance registration",
    "dea": "DEA registration",
    "license": "state license",
}
_SOON: Final = timedelta(days=90)
"""How far ahead the page looks for credentials. The e-mails begin later."""


class Task(NamedTuple):
    """One line of the page."""

    title: str
    path: str
    detail: str = ""


@page("/to-do", "signed_in")
async def to_do(visit: Visit) -> Response:
    """List what waits for the user. What could not be read is named, so that it does not look done."""
    has = {visit.user.holder, *visit.user.rights}
    tasks: list[Task] = []
    unread = []
    for needs, subject, find in _SOURCES:
        try:
            tasks += [task async for task in find(visit)] if needs in has else []
        except Refused:
            unread.append(subject)
    return visit.render("to_do.html", "To do", tasks=tasks, unread=unread)


async def _patients(visit: Visit) -> AsyncIterator[Task]:
    is_delegate = "delegate" in visit.user.rights
    supervisors = await supervisors_of(visit)
    if is_delegate and not supervisors:
        yield Task("Find a supervisor", "/delegates", "Without one, you cannot look up patients.")
    for supervisor in supervisors if is_delegate else [None]:
        whose, query = (f" for {supervisors[supervisor]}", f"?for={supervisor}") if supervisor else ("", "")
        due = await visit.read_list("reviews_due", on_behalf_of=supervisor, state="open")
        if due.items:
            yield Task(f"Review patients{whose}", f"/reviews{query}", f"{_number(due, 'review')} due soon or overdue.")
        raised = await visit.read_list("alerts", on_behalf_of=supervisor)
        if raised.items:
            yield Task(f"Read the alerts{whose}", f"/alerts{query}", f"{_number(raised, 'recent alert')}.")


async def _delegates(visit: Visit) -> AsyncIterator[Task]:
    links = await links_of(visit)
    for link in links:
        if link.state == "asked":
            path = f"/delegates/requests/{link.delegate.id}"
            yield Task(f"Approve or refuse {link.delegate.name}", path, "This person wants to be your delegate.")
    if any(link.roster_due_on and link.roster_due_on <= visit.today for link in links):
        yield Task("Confirm your list of delegates", "/delegates", "Remove everyone who no longer works for you.")


async def _account(visit: Visit) -> AsyncIterator[Task]:
    user = visit.user
    if user.remind and user.password_expires_on:
        yield Task("Change your password", "/account/password", f"It expires on {day(user.password_expires_on)}.")
    if user.is_limited:
        yield Task("Book your training", "/help", "You need it before you can ask for a patient's history.")
    if user.recovery_codes_left == 0:
        yield Task("Set up new recovery codes", "/account/factor", "You have used them all.")
    for one in (await visit.read_one("account", ListedAccount)).credentials:
        if one.lapses_on and one.lapses_on <= visit.today + _SOON and not one.is_further:
            yield Task(
                f"Renew your {_CREDENTIALS[one.credential]}", "/account", f"It is not valid from {day(one.lapses_on)}."
            )


async def _requests(visit: Visit) -> AsyncIterator[Task]:
    for one in (await visit.read(HistoryRequestsListed, HistoryAnswer)).requests or ():
        if one.state == "approved":
            yield Task(
                f"Collect the report for case {one.case_number}", f"/requests/{one.request_id}", "It is approved."
            )


async def _pharmacy(visit: Visit) -> AsyncIterator[Task]:
    if (errors := await visit.read_list("open_errors")).items:
        yield Task("Correct rejected records", "/reports", f"{_number(errors, 'record')} not stored yet.")
    if (late := await visit.read_list("missing_days")).items:
        yield Task("Send the missing reports", "/reports", f"{_number(late, 'report')} overdue.")


async def _registration(visit: Visit) -> AsyncIterator[Task]:
    own = await visit.read_one("registration", ListedRegistration)
    if own.expires_on:
        detail = f"{'. '.join(own.missing)}. It expires on {day(own.expires_on)}."
        yield Task("Complete your registration", f"/registrations/{own.registration_id}", detail)


async def _administration(_: Visit) -> AsyncIterator[Task]:
    yield Task("Go through today's list", "/admin/today", "It has everything that waits for administrators.")


async def _help_desk(visit: Visit) -> AsyncIterator[Task]:
    if (tickets := await visit.read_list("open_tickets", acting="administrator")).items:
        yield Task("Answer the help desk's tickets", "/admin/tickets", f"{_number(tickets, 'open ticket')}.")


def _number(found: ListPage, thing: str) -> str:
    return ("More than " if found.next else "") + count(len(found.items), thing)


_SOURCES: Final[tuple[tuple[str, str, Callable[[Visit], AsyncIterator[Task]]], ...]] = (
    ("reviews", "your reviews and alerts", _patients),
    ("supervise", "your delegates", _delegates),
    ("cases", "your requests", _requests),
    ("pharmacy", "your dispensing reports", _pharmacy),
    ("applicant", "your registration", _registration),
    ("administer", "today's list", _administration),
    ("support", "the help desk", _help_desk),
    ("account", "your credentials", _account),
)
"""The right or sort of user that each source is for, its name, and the function that reads it."""
