"""List the user's pending tasks: the topics of the morning email, as they stand now."""

from collections.abc import AsyncIterator, Callable
from datetime import timedelta
from typing import Final, NamedTuple

from starlette.responses import Response

from frontends.patient_report.wording import count
from frontends.portal.pages.clinicians.delegates import load_delegate_links, load_supervisor_names
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from frontends.portal.sending import Refused
from frontends.portal.wording import format_date
from messages.history import HistoryRequestsListed
from messages.history_report import HistoryAnswer
from messages.list import ListedRegistration, ListPage
from messages.lists.accounts import ListedAccount

_CREDENTIALS: Final = {
    "csp": "controlled substance registration",
    "dea": "DEA registration",
    "license": "state license",
}
_SOON: Final = timedelta(days=90)
"""How far ahead the page looks for credentials. The emails begin later."""
_REQUEST_PAGES_MAX: Final = 10
"""The page looks for approvals among an investigator's newest 500 requests, because each 50 of them take another query."""


class Task(NamedTuple):
    """One line of the page."""

    title: str
    path: str
    detail: str = ""


@page("/to-do", "signed_in")
async def to_do(context: RequestContext) -> Response:
    """List the user's tasks. A source that could not be read is named, so that its tasks do not look done."""
    # These are the type of user, such as "applicant", and the permissions.
    audiences = {context.user.holder, *context.user.rights}
    tasks: list[Task] = []
    unavailable_sources = []
    for audience, source_name, find_tasks in _SOURCES:
        if audience not in audiences:
            continue
        try:
            tasks += [task async for task in find_tasks(context)]
        except Refused:  # The back end rejected the query, or failed to process it.
            unavailable_sources.append(source_name)
    return context.render("to_do.html", "Tasks", tasks=tasks, unread=unavailable_sources)


async def _find_patient_tasks(context: RequestContext) -> AsyncIterator[Task]:
    """Yield the due reviews and recent alerts of the user's patients, or of each supervisor's patients."""
    is_delegate = "delegate" in context.user.rights
    supervisor_names = await load_supervisor_names(context)
    if is_delegate and not supervisor_names:
        yield Task("Add a supervisor", "/delegates", "You need a supervisor before you can search for patients.")
    for supervisor_id in supervisor_names if is_delegate else [None]:
        for_whom = f" for {supervisor_names[supervisor_id]}" if supervisor_id else ""
        query = f"?for={supervisor_id}" if supervisor_id else ""
        due = await context.read_list("reviews_due", on_behalf_of=supervisor_id, state="open", limit=1)
        if due.items:
            yield Task(
                f"Complete PMP reviews{for_whom}",
                f"/reviews{query}",
                f"{count(due.total or 0, 'review')} due soon or overdue.",
            )
        alerts = await context.read_list("alerts", on_behalf_of=supervisor_id, state="open", limit=1)
        if alerts.items:
            yield Task(
                f"View clinical alerts{for_whom}",
                f"/alerts{query}",
                f"{count(alerts.total or 0, 'patient')} with an alert that has not been viewed.",
            )


async def _find_delegate_tasks(context: RequestContext) -> AsyncIterator[Task]:
    links = await load_delegate_links(context)
    for link in links:
        if link.state == "asked":
            path = f"/delegates/requests/{link.delegate.id}"
            yield Task(f"Approve or decline {link.delegate.name}", path, "This person has asked to be your delegate.")
    if any(link.roster_due_on and link.roster_due_on <= context.today for link in links):
        yield Task("Confirm your list of delegates", "/delegates", "Remove anyone who no longer works for you.")


async def _find_account_tasks(context: RequestContext) -> AsyncIterator[Task]:
    user = context.user
    if user.remind and user.password_expires_on:  # The password expires soon.
        yield Task(
            "Change your password",
            "/account/password",
            f"Your password expires on {format_date(user.password_expires_on)}.",
        )
    if user.is_limited:  # The required training has not been recorded yet.
        yield Task("Schedule your training", "/help", "Training is required before you can request a patient report.")
    if user.recovery_codes_left == 0:
        yield Task("Set up new recovery codes", "/account/factor", "You have used all of your recovery codes.")
    account = await context.read_one("account", ListedAccount)
    for credential in account.credentials:
        # Access does not depend on an additional DEA number (``is_further``).
        if credential.lapses_on and credential.lapses_on <= context.today + _SOON and not credential.is_further:
            listed_on = credential.listed_on if credential.source == "list" else None
            basis = f", according to the state’s license list of {format_date(listed_on)}" if listed_on else ""
            yield Task(
                f"Renew your {_CREDENTIALS[credential.credential]}",
                "/account",
                f"Expiration date: {format_date(credential.expires_on or credential.lapses_on)}{basis}.",
            )


async def _find_request_tasks(context: RequestContext) -> AsyncIterator[Task]:
    cursor = None
    for _ in range(_REQUEST_PAGES_MAX):
        result = await context.read(HistoryRequestsListed, HistoryAnswer, before=cursor, hides_others=True)
        for request in result.requests or ():
            if request.state == "approved" and not request.is_case_closed:
                yield Task(
                    f"Retrieve the report for case {request.case_number}",
                    f"/requests/{request.request_id}",
                    "Your request has been approved.",
                )
        if (cursor := result.next) is None:
            return


async def _find_pharmacy_tasks(context: RequestContext) -> AsyncIterator[Task]:
    if (errors := await context.read_list("open_errors")).items:
        yield Task(
            "Correct rejected records", "/reports", f"{_format_count(errors, 'record')} to correct and resubmit."
        )
    late = await context.read_list("missing_days")
    while not late.items and late.next:  # A page is empty if the days of all its pharmacies are excused.
        late = await context.read_list("missing_days", after=late.next)
    if late.items:
        overdue = ("At least " if late.next else "") + count(len(late.items), "submission")
        yield Task("Submit missing data", "/reports", f"{overdue} overdue.")


async def _find_registration_tasks(context: RequestContext) -> AsyncIterator[Task]:
    registration = await context.read_one("registration", ListedRegistration)
    # ``missing`` describes each requirement that is not met yet.
    if registration.expires_on:
        detail = (
            f"{'. '.join(registration.missing)}. Your registration expires on {format_date(registration.expires_on)}."
        )
        yield Task("Complete your registration", f"/registrations/{registration.registration_id}", detail)


async def _find_administrator_tasks(_: RequestContext) -> AsyncIterator[Task]:
    yield Task("Review the dashboard", "/admin/today", "The dashboard lists all pending administrator tasks.")


async def _find_help_desk_tasks(context: RequestContext) -> AsyncIterator[Task]:
    if (tickets := await context.read_list("open_tickets", acting="staff")).items:
        yield Task("Respond to help desk tickets", "/admin/tickets", f"{_format_count(tickets, 'open ticket')}.")


def _format_count(rows: ListPage, noun: str) -> str:
    """Return a text such as "3 reviews", or "More than 50 reviews" if the list has another page."""
    return ("More than " if rows.next else "") + count(len(rows.items), noun)


_SOURCES: Final[tuple[tuple[str, str, Callable[[RequestContext], AsyncIterator[Task]]], ...]] = (
    ("reviews", "your reviews and alerts", _find_patient_tasks),
    ("supervise", "your delegates", _find_delegate_tasks),
    ("cases", "your requests", _find_request_tasks),
    ("pharmacy", "your submissions", _find_pharmacy_tasks),
    ("applicant", "your registration", _find_registration_tasks),
    ("administer", "the dashboard", _find_administrator_tasks),
    ("support", "the help desk", _find_help_desk_tasks),
    ("account", "your credentials", _find_account_tasks),
)
"""The permission or type of user that each source is for, its name, and the function that finds its tasks."""
