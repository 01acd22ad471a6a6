"""Manage investigators' cases, and let administrators decide their requests.

An investigator can request a report only for an open case, and an administrator must approve each request.
"""

from datetime import date
from typing import Final

from starlette.exceptions import HTTPException
from starlette.responses import Response

from frontends.portal.fields import Choice, Date, Group, Hidden, Text
from frontends.portal.forms import Form
from frontends.portal.pages.clinicians.requests import (
    describe_candidate,
    get_state_tag,
    name_candidate,
    read_cursor,
    read_request,
)
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from frontends.portal.wording import format_date
from messages.errors import Invalid
from messages.history import HistoryRequestDecided, HistoryRequestsListed
from messages.history_report import HistoryAnswer, ListedRequest
from messages.review import ReviewCaseClosed, ReviewCaseOpened

_DECISIONS: Final = {"approve": "Approve", "deny": "Deny"}
_PERIOD_NAMES: Final = ("period.from_on", "period.to_on")


@page("/cases", "cases")
async def list_cases(context: RequestContext) -> Response:
    """List the user's cases, and open another one."""
    number_field = Text(
        "case_number",
        "Case number",
        is_short=True,
        hint="Enter the number used in your agency's records. Do not use a person's name.",
        errors={"case_open": "You already have an open case with this number."},
    )
    form = Form(context, number_field, button="Open case")
    if await form.send(ReviewCaseOpened):
        needs_training = context.user.is_limited
        subject = "After you complete training, you" if needs_training else "You"
        return context.redirect(
            "/cases", f"The case has been opened. {subject} can request patient reports for this case."
        )
    return context.render("enforcement/cases.html", "Cases", form=form, cases=await context.read_list("cases"))


@page("/cases/close", "cases")
async def close_case(context: RequestContext) -> Response:
    """Close a case after a confirmation. The case number is posted, so that it stays out of the URL."""
    number = context.posted.get("case_number")
    if not number:
        return context.redirect("/cases")
    form = Form(
        context,
        Hidden("case_number"),
        button="Close case",
        name="confirm",
        initial={"case_number": number},
        errors={"case_not_open": "This case is already closed."},
        is_dangerous=True,
    )
    if await form.send(ReviewCaseClosed):
        return context.redirect("/cases", "The case has been closed.")
    lead = f"After you close case {number}, you will no longer be able to request, retrieve or reopen reports for it."
    return context.render("form.html", "Close this case?", form=form, lead=lead, back=("Cases", "/cases"))


@page("/admin/requests", "administer")
async def list_pending_requests(context: RequestContext) -> Response:
    """List the requests that wait for a decision, the oldest first, and then a page of the decided ones."""
    # Both ``hides_`` flags leave out the patients. The page shows none, and reading them would be recorded as a view of each.
    pending = await context.read(
        HistoryRequestsListed, HistoryAnswer, is_waiting=True, hides_others=True, hides_pending=True
    )
    form = Form(
        context,
        Text("decided.case_number", "Case number", is_optional=True, is_short=True),
        Date("decided.to_on", "Decided on or before", is_optional=True),
        name="search",
        button="Search",
    )
    investigator = context.request.query_params.get("investigator")  # An investigator's account page links here.
    return context.render(
        "enforcement/requests.html",
        "Law enforcement requests",
        requests=pending.requests,
        decided=None if form.errors else await _read_decided_requests(context, form, investigator),
        form=form,
        investigator=investigator,
        state_tag=_get_decision_tag,
    )


async def _read_decided_requests(context: RequestContext, form: Form, investigator: str | None) -> HistoryAnswer | None:
    """Return the page that the search and the button "Next page" ask for. If the search is invalid, show why."""
    selection = {"investigator": investigator} if investigator else form.message_fields().get("decided", {})
    try:
        return await context.read(
            HistoryRequestsListed, HistoryAnswer, decided=selection, before=read_cursor(context), hides_others=True
        )
    except Invalid as error:
        if not form.is_posted:
            raise HTTPException(404) from None
        form.fail("Please check this value and search again.", error.field or "")
        return None


def _get_decision_tag(request: ListedRequest) -> tuple[str, str]:
    """Return the status. An approval is still in force if its search found nobody, several people, or failed."""
    if request.state in ("choose", "no-data", "error"):
        return get_state_tag(request.model_copy(update={"state": "approved"}))
    return get_state_tag(request)


@page("/admin/requests/{request}", "administer")
async def decide_request(context: RequestContext) -> Response:
    """Show a request, and approve or deny it, or take back its approval."""
    # An administrator sees the patient of another user's request only with ``is_deciding``, while it is pending or approved.
    request = await read_request(context, context.path["request"], is_deciding=True)
    form = _build_decision_form(context, request)
    if form.values.get("decision") == "deny":  # A denial has no date range and no patient.
        for name in form.fields.keys() & {*_PERIOD_NAMES, "patient_id"}:
            form.values[name] = None
            form.errors.pop(name, None)
    elif form.is_posted:
        _check_approved_period(form, request.period.from_on, request.period.to_on)
    if await form.send(HistoryRequestDecided, request_id=request.request_id):
        verb = "approved" if form.values["decision"] == "approve" else "denied"
        return context.redirect(
            "/admin/requests", f"You {verb} the request. The investigator will be notified by email."
        )
    take_back = _build_take_back_form(context)
    if await take_back.send(HistoryRequestDecided, request_id=request.request_id, decision="deny", takes_back=True):
        notice = "You took back the approval. The investigator can no longer retrieve or reopen the report."
        return context.redirect("/admin/requests", notice)
    return context.render(
        "enforcement/decide.html",
        "Law enforcement request",
        request=request,
        form=form,
        take_back=take_back,
        state_tag=_get_decision_tag,
        back=("Law enforcement requests", "/admin/requests"),
    )


def _build_decision_form(context: RequestContext, request: ListedRequest) -> Form:
    """Return the form for a pending request."""
    return Form(
        context,
        Choice(
            "decision", "Your decision", options=_DECISIONS, hint="You can take back an approval, but not a denial."
        ),
        *_list_patient_fields(request),
        Group(
            "Approved date range",
            Date("period.from_on", "Start date", hint=""),
            Date(
                "period.to_on",
                "End date",
                hint="",
                errors={"not_valid": "The end date cannot be before the start date."},
            ),
        ),
        Text("reason", "Reason", rows=3, is_optional=True, hint="The investigator will see this."),
        button="Save decision",
        initial={"period.from_on": request.period.from_on, "period.to_on": request.period.to_on},
        errors={
            "nothing_to_decide": "Your decision was not saved. The request is not pending, or its case or account is closed."
        },
    )


def _list_patient_fields(request: ListedRequest) -> list[Choice]:
    """Return the choice of the patient, if the request needs one."""
    persons = {str(person.patient_id): person for person in request.persons or ()}
    field = Choice(
        "patient_id",
        "Patient to approve",
        hint="The request does not identify exactly one patient. The investigator will see only the one whom you select.",
        options={patient_id: name_candidate(person) for patient_id, person in persons.items()},
        hints={patient_id: describe_candidate(person, request) for patient_id, person in persons.items()},
        errors={"missing": "Select the patient whom you approve."},
    )
    return [field] if persons else []


def _build_take_back_form(context: RequestContext) -> Form:
    """Return the form for an approved request."""
    return Form(
        context,
        Text("reason", "Reason for taking back the approval", rows=3, hint="The investigator will see this."),
        name="take_back",
        button="Take back approval",
        is_dangerous=True,
    )


def _check_approved_period(form: Form, first_day: date, last_day: date) -> None:
    """Show an error for each approved date that lies outside the requested period."""
    for name in _PERIOD_NAMES:
        entered_day = form.values[name]
        if entered_day is not None and not first_day <= entered_day <= last_day:
            form.fail(
                f"Enter a date within the requested range, {format_date(first_day)} to {format_date(last_day)}.", name
            )
