"""Show earlier patient searches (*requests*), and offer each one's next step.

If several patients match, the user chooses among the request's ``persons``, each of whom has a number (``no``). An
investigator *collects* a report after an administrator has approved the request. A stored report can be *reopened* with
a reason.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from typing import Any, Final

from starlette.exceptions import HTTPException
from starlette.responses import Response

from messages.answer import Answer
from messages.history import HistoryPersonChosen, HistoryReportCollected, HistoryReportReopened, HistoryRequestsListed
from messages.history_report import HistoryAnswer, ListedPerson, ListedRequest
from messages.patient import PatientMixReported
from workers.patient_report import wording as words
from workers.patient_report.page import describe_differences
from workers.portal import wording
from workers.portal.fields import Choice, Text
from workers.portal.form_data import FormData
from workers.portal.forms import Form
from workers.portal.navigation import lacks_reports_for
from workers.portal.pages.clinicians.history_replies import (
    SEARCH_RIGHTS,
    build_back_link,
    read_queue_outcome,
    show_answer,
)
from workers.portal.pages.clinicians.queues import continue_queue, list_unviewed_namesakes, offer_namesake, read_place
from workers.portal.request_context import RequestContext
from workers.portal.routing import page

REQUEST_STATE_TAGS: Final = {
    "complete": ("Report generated", "good"),
    "collected": ("Report retrieved", "good"),
    "choose": ("No patient selected", "look"),
    "no-data": ("No matching patient", ""),
    "error": ("Search failed", "act"),
    "received": ("Pending approval", "look"),
    "approved": ("Approved", "good"),
    "denied": ("Denied", "act"),
    "expired": ("Expired", ""),
}
"""The label of each request state, and the style of its tag: "good", "look" (warning), "act" (error) or none."""
_EXPIRED: Final = "These search results have expired. Please search again."


@dataclass(frozen=True, kw_only=True)
class _PersonChoice(Choice):
    """A choice of candidates by number. The back end validates them, so a double click's second click still gets the report."""

    def read(self, posted: FormData) -> Any:
        texts = posted.texts.getlist(self.name)
        return [int(text) for text in texts if text.isdecimal() and len(text) < 4] or None


async def read_request(context: RequestContext, request_id: str, *, is_deciding: bool = False) -> ListedRequest:
    """Return a request that the user may see, whichever program sent it. Otherwise the user gets "Page not found".

    An administrator gets the patient of somebody else's request only to decide on it.
    """
    # ``hides_others`` removes the patient from the requests of other users, except from pending ones if ``is_waiting`` is set.
    answer = await context.read(
        HistoryRequestsListed, HistoryAnswer, only=request_id, hides_others=True, is_waiting=is_deciding
    )
    requests = answer.requests
    if not requests:
        raise HTTPException(404)
    return requests[0]


def describe_search_subject(request: ListedRequest) -> str:
    """Return whom a request is about, as the user typed it."""
    if request.patient is None:
        if not request.subject:
            return "Patient (name hidden)"
        subject_type, _, number = request.subject.partition(" ")  # "prescriber" or "pharmacy", followed by a number.
        description = f"{subject_type.capitalize()} activity"
        return f"{description} ({number})" if request.case_number else description
    person = request.patient
    name = f"{words.readable(person.first_name)} {words.readable(person.last_name)}"
    animal = f"{request.animal.name or 'Animals'}, owner " if request.animal else ""
    return f"{animal}{name}, born {wording.format_date(person.date_of_birth)}"


def get_state_tag(request: ListedRequest) -> tuple[str, str]:
    """Return the label and the style of a request's status."""
    if request.taken_back_at:
        return "Approval taken back", "act"
    if request.state == "approved" and request.is_case_closed:
        return "Approval ended", ""
    return REQUEST_STATE_TAGS[request.state]


def read_cursor(context: RequestContext) -> int | None:
    """Return the number of the previous page's last request, which the button "Next page" posts."""
    cursor = context.posted.get("_after")
    return int(cursor) if cursor.isdecimal() and len(cursor) < 19 else None  # It must fit into 64 bits.


@page("/requests", *SEARCH_RIGHTS)
async def earlier_requests(context: RequestContext) -> Response:
    """List the user's requests and those of the user's delegates, the newest first."""
    # With ``hides_others``, an administrator does not see the patients of other users' requests.
    answer = await context.read(HistoryRequestsListed, HistoryAnswer, before=read_cursor(context), hides_others=True)
    return context.render(
        "history/requests.html",
        "Request history",
        requests=answer.requests or (),
        following=answer.next,
        asked_for=describe_search_subject,
        state_tag=get_state_tag,
        has_reports=_has_reports(context),
    )


@page("/requests/{id}", *SEARCH_RIGHTS)
async def show_request(context: RequestContext) -> Response:
    """Say what came of a request, and offer its next step."""
    request = await read_request(context, context.path["id"])
    choice_form = build_patient_choice_form(context, request)
    reopen_form = _build_reopen_form(context, request)
    has_pages = bool(request.subject and request.report_ids)
    collect_form = Form(context, name="collect", button="Retrieve the next page" if has_pages else "Retrieve report")
    if answer := await choice_form.send(HistoryPersonChosen, request_id=request.request_id):
        return await _show_chosen_patient(context, request, answer, choice_form.values["persons"])
    if answer := await collect_form.send(HistoryReportCollected, request_id=request.request_id):
        return show_answer(context, answer, next_step=await continue_queue(context, read_queue_outcome(answer)))
    if answer := await reopen_form.send(HistoryReportReopened, request_id=request.request_id):
        next_step = await continue_queue(context, read_queue_outcome(answer))
        return show_answer(context, answer, is_reopened=True, next_step=next_step)
    return await _offer_next_step(context, request, choice_form, collect_form, reopen_form)


async def _show_chosen_patient(
    context: RequestContext, request: ListedRequest, answer: Answer, chosen: Collection[int]
) -> Response:
    next_step = await continue_queue(context, read_queue_outcome(answer))
    if next_step:
        next_step = offer_namesake(context, next_step, request, chosen)
    return show_answer(context, answer, next_step=next_step)


async def _offer_next_step(
    context: RequestContext, request: ListedRequest, choice_form: Form, collect_form: Form, reopen_form: Form
) -> Response:
    """Show a request with those of the three forms that apply to its state."""
    # In the state "choose", several patients match and the user has not selected one yet.
    is_choosing = request.state == "choose" and bool(request.persons)
    if read_place(context).viewed and not choice_form.is_posted:  # The user has come back for the next namesake.
        choice_form.show({"persons": [person.no for person in list_unviewed_namesakes(context, request)[:1]]})
    next_step = await continue_queue(context, request.state)
    can_collect = not is_choosing and _may_collect(context, request, collect_form)
    if is_choosing:
        title = "Select the patient"
    else:
        title, _tone = get_state_tag(request)
    return context.render(
        "history/request.html",
        title,
        request=request,
        asked=describe_search_subject(request),
        choose=choice_form if is_choosing else None,
        has_reports=_has_reports(context),
        reopen=reopen_form if request.report_ids and _has_reports(context) else None,
        collect=collect_form if can_collect else None,
        next_step=next_step,
        back=(next_step.title, next_step.path) if next_step else ("Request history", "/requests"),
    )


def _has_reports(context: RequestContext) -> bool:
    """Return whether to offer reports. An administrator whose role has none still follows the requests of others."""
    return not lacks_reports_for(context.user, "/search")


def _may_collect(context: RequestContext, request: ListedRequest, form: Form) -> bool:
    """Return whether to show the button that retrieves an approved report. A posted form stays, to show its error."""
    is_own = request.requester == context.user.id and context.user.history == "investigator"
    return is_own and (form.is_posted or not request.is_case_closed)


def build_patient_choice_form(context: RequestContext, request: ListedRequest) -> Form:
    """Return the form in which the user chooses among the persons who may be meant."""
    persons = {str(person.no): person for person in request.persons or ()}
    is_multiple = context.user.history != "investigator"
    field = _PersonChoice(
        "persons",
        "Patient",
        hint="Select all records that belong to your patient. They will be combined into one report."
        if is_multiple
        else "",
        options={
            number: f"{words.patient_name(person)}, born {wording.format_date(person.date_of_birth)}"
            for number, person in persons.items()
        },
        hints={number: _describe_candidate(person, request) for number, person in persons.items()},
        is_multiple=is_multiple,
        errors={"missing": "Select a patient.", "not_listed": _EXPIRED, "list_expired": _EXPIRED},
    )
    return Form(context, field, name="choose", button="View report")


def _describe_candidate(person: ListedPerson, request: ListedRequest) -> str:
    details = [
        words.sex(person.gender).capitalize() if person.animal_name is None else "Animal",
        words.readable(person.town),
    ]
    if person.is_exact or request.patient is None:
        comparison = "The name and date of birth match your search."
    else:
        differences = describe_differences(person, request.patient, request.other_names or ())
        comparison = f"This record has a different {differences}."
    # ``among_listed`` adds a sentence if this candidate resembles another one in the list.
    return f"Record {person.no}. {', '.join(filter(None, details))}. {comparison} {words.among_listed(person)}".rstrip()


def _build_reopen_form(context: RequestContext, request: ListedRequest) -> Form:
    first_id, *later_ids = request.report_ids or ("",)
    versions = {first_id: "Original report"} | {
        report_id: f"Version {position} (includes fills from a possible patient match)"
        for position, report_id in enumerate(later_ids, start=2)
    }
    if request.subject:
        versions = {report_id: f"Page {number}" for number, report_id in enumerate(versions, start=1)}
    return Form(
        context,
        *(
            [Choice("report_id", "Page" if request.subject else "Report version", options=versions)]
            if later_ids
            else []
        ),
        Text("reason", "Reason for viewing", hint="Your reason will be logged.", errors={"missing": "Enter a reason."}),
        name="reopen",
        button="View saved report",
        initial={"report_id": later_ids[-1] if later_ids else None},
    )


@page("/requests/{id}/mixed-up", *SEARCH_RIGHTS)
async def report_mix_up(context: RequestContext) -> Response:
    """Tell the administrators that a report has fills of two people."""
    request = await read_request(context, context.path["id"])
    if request.patient is None:
        raise HTTPException(404)
    hint = "For example, list the fills that belong to someone else and explain why."
    form = Form(context, Text("text", "What did you notice?", hint=hint, rows=5, is_optional=True), button="Submit")
    request_path = f"/requests/{request.request_id}"
    if await form.send(PatientMixReported, request_id=request.request_id):
        notice = (
            "Thank you. An administrator will review the records and may call you. You will not be notified of the "
            "outcome, so please verify any questionable fills with the pharmacy."
        )
        return context.redirect(request_path, notice)
    lead = f"Let us know if the report for {describe_search_subject(request)}, includes another person's prescriptions."
    back = await build_back_link(context, request.request_id)
    return context.render("form.html", "Report a patient mix-up", form=form, lead=lead, back=back)
