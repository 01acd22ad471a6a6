"""Show earlier patient searches (*requests*), and offer each one's next step.

If several patients match, the user chooses among the request's ``persons``, each of whom has a number (``no``). An
investigator *collects* a report after an administrator has approved the request. A stored report can be *reopened* with
a reason.
"""

from dataclasses import dataclass
from typing import Any, Final, override

from starlette.exceptions import HTTPException
from starlette.responses import Response

from frontends.patient_report import wording as report_wording
from frontends.patient_report.page import describe_differences
from frontends.portal.fields import Choice, Field, Text
from frontends.portal.form_data import FormData
from frontends.portal.forms import Form
from frontends.portal.navigation import lacks_reports_for
from frontends.portal.pages.clinicians._namesakes import list_unviewed_namesakes, offer_namesake
from frontends.portal.pages.clinicians._next_step import NextStep
from frontends.portal.pages.clinicians.history_replies import (
    SEARCH_RIGHTS,
    build_back_link,
    read_queue_outcome,
    show_answer,
)
from frontends.portal.pages.clinicians.queues import continue_queue, read_place
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from frontends.portal.wording import format_date
from messages.history import HistoryPersonChosen, HistoryReportCollected, HistoryReportReopened, HistoryRequestsListed
from messages.history_report import HistoryAnswer, ListedPerson, ListedRequest
from messages.patient import PatientMixReported

REQUEST_STATE_TAGS: Final = {
    "complete": ("Report generated", "good"),
    "collected": ("Report retrieved", "good"),
    "choose": ("No patient selected", "look"),
    "no-data": ("No matching patient", ""),
    "error": ("No report was created", "act"),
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

    @override
    def read(self, posted: FormData) -> Any:
        texts = posted.texts.getlist(self.name)
        return [int(text) for text in texts if text.isdecimal() and len(text) < 4] or None


@dataclass(frozen=True, slots=True)
class _RequestForms:
    """The forms of a request's page. All are read, but only those that fit the request's state are shown."""

    choose: Form
    reopen: Form
    collect: Form


async def read_request(context: RequestContext, request_id: str, *, is_deciding: bool = False) -> ListedRequest:
    """Return a request that the user may see, whichever program sent it. Otherwise the user gets "Page not found".

    An administrator gets the patient of somebody else's request only to decide on it.
    """
    # ``hides_others`` removes the patient from the requests of other users, but ``is_waiting`` keeps a pending or approved one's.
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
        if not _is_activity_report(request):
            return "Patient (name hidden)"
        subject_type, _, number = request.subject.partition(" ")  # "prescriber" or "pharmacy", followed by a number.
        description = f"{subject_type.capitalize()} activity"
        return f"{description} ({number})" if request.case_number else description
    person = request.patient
    name = f"{report_wording.readable(person.first_name)} {report_wording.readable(person.last_name)}"
    animal = f"{request.animal.name or 'Animals'}, owner " if request.animal else ""
    return f"{animal}{name}, born {format_date(person.date_of_birth)}"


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
    forms = _RequestForms(
        choose=build_patient_choice_form(context, request),
        reopen=_build_reopen_form(context, request),
        collect=_build_collect_form(context, request),
    )
    answer = (
        await forms.choose.send(HistoryPersonChosen, request_id=request.request_id)
        or await forms.collect.send(HistoryReportCollected, request_id=request.request_id)
        or await forms.reopen.send(HistoryReportReopened, request_id=request.request_id)
    )
    if answer is None:
        _preselect_next_namesake(context, request, forms.choose)
        next_step = await continue_queue(context, request.state, is_request_state=True)
        return _render_request(context, request, forms, next_step)
    next_step = await continue_queue(context, read_queue_outcome(answer))
    if next_step and forms.choose.is_posted:
        next_step = await offer_namesake(context, next_step, request, chosen=forms.choose.values["persons"])
    return show_answer(context, answer, is_reopened=forms.reopen.is_posted, next_step=next_step)


def _preselect_next_namesake(context: RequestContext, request: ListedRequest, choice_form: Form) -> None:
    """If the user has come back after the report of one of several namesakes, select the next one."""
    has_viewed_namesake = bool(read_place(context).viewed)
    if has_viewed_namesake and not choice_form.is_posted:
        unviewed_numbers = [person.no for person in list_unviewed_namesakes(context, request)]
        choice_form.show({"persons": unviewed_numbers[:1]})


def _render_request(
    context: RequestContext, request: ListedRequest, forms: _RequestForms, next_step: NextStep | None
) -> Response:
    is_choosing = request.state == "choose" and bool(request.persons)
    can_reopen = bool(request.report_ids) and _has_reports(context)
    can_collect = not is_choosing and _may_collect(context, request, forms.collect)
    status, _style = get_state_tag(request)
    return context.render(
        "history/request.html",
        "Select the patient" if is_choosing else status,
        request=request,
        asked=describe_search_subject(request),
        has_reports=_has_reports(context),
        choose=forms.choose if is_choosing else None,
        reopen=forms.reopen if can_reopen else None,
        collect=forms.collect if can_collect else None,
        next_step=next_step,
        back=(next_step.title, next_step.path) if next_step else ("Request history", "/requests"),
    )


def _is_activity_report(request: ListedRequest) -> bool:
    """Return whether a request is about a prescriber or a pharmacy. Its stored reports are then the pages of one list."""
    return bool(request.subject)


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
    field = _PersonChoice(
        "persons",
        "Patient",
        hint="Select all records that belong to your patient. They will be combined into one report.",
        options={number: name_candidate(person) for number, person in persons.items()},
        hints={number: describe_candidate(person, request) for number, person in persons.items()},
        is_multiple=True,
        errors={"missing": "Select a patient.", "not_listed": _EXPIRED, "list_expired": _EXPIRED},
    )
    return Form(context, field, name="choose", button="View report")


def name_candidate(person: ListedPerson) -> str:
    """Return the label of a person in a choice."""
    return f"{report_wording.patient_name(person)}, born {format_date(person.date_of_birth)}"


def describe_candidate(person: ListedPerson, request: ListedRequest) -> str:
    """Return the details that tell a person from the others in a choice."""
    details = [
        report_wording.sex(person.gender).capitalize() if person.animal_name is None else "Animal",
        report_wording.readable(person.town),
    ]
    if person.is_exact or request.patient is None:
        comparison = "The name and date of birth match your search."
    else:
        differences = describe_differences(person, request.patient, request.other_names or ())
        comparison = f"This record has a different {differences}."
    resemblance = report_wording.among_listed(person)  # This is empty unless another candidate is similar.
    addresses = f"Addresses: {'; '.join(person.addresses)}." if person.addresses else ""
    phones = f"Phone numbers: {'; '.join(person.phones)}." if person.phones else ""
    summary = f"Record {person.no}. {', '.join(filter(None, details))}."
    return " ".join(filter(None, (summary, addresses, phones, comparison, resemblance)))


def _build_collect_form(context: RequestContext, request: ListedRequest) -> Form:
    has_earlier_pages = _is_activity_report(request) and bool(request.report_ids)
    return Form(context, name="collect", button="Retrieve the next page" if has_earlier_pages else "Retrieve report")


def _build_reopen_form(context: RequestContext, request: ListedRequest) -> Form:
    """Return the form that asks for a reason, and for one of the stored reports if there are several."""
    fields: list[Field] = []
    initial = {}
    if request.report_ids and len(request.report_ids) > 1:
        options = {report_id: _label_report(request, number) for number, report_id in enumerate(request.report_ids, 1)}
        fields.append(
            Choice("report_id", "Page" if _is_activity_report(request) else "Report version", options=options)
        )
        initial["report_id"] = request.report_ids[-1]
    reason = Text(
        "reason", "Reason for viewing", hint="Your reason will be logged.", errors={"missing": "Enter a reason."}
    )
    return Form(context, *fields, reason, name="reopen", button="View saved report", initial=initial)


def _label_report(request: ListedRequest, number: int) -> str:
    if _is_activity_report(request):
        return f"Page {number}"
    if number == 1:
        return "Original report"
    return f"Version {number} (includes fills from a possible patient match)"


@page("/requests/{id}/mixed-up", *SEARCH_RIGHTS)
async def report_mix_up(context: RequestContext) -> Response:
    """Tell the administrators that a report has fills of two people."""
    request = await read_request(context, context.path["id"], is_deciding=True)
    if request.patient is None:
        raise HTTPException(404)
    hint = "For example, list the fills that belong to someone else and explain why."
    form = Form(context, Text("text", "What did you notice?", hint=hint, rows=5, is_optional=True), button="Submit")
    request_path = f"/requests/{request.request_id}"
    if await form.send(PatientMixReported, request_id=request.request_id):
        if "administer" in context.user.rights:
            return context.redirect(
                "/admin/patients", "The mix-up has been reported. Decide it before you release the records."
            )
        notice = (
            "Thank you. An administrator will review the records and may call you. You will not be notified of the "
            "outcome, so please verify any questionable fills with the pharmacy."
        )
        return context.redirect(request_path, notice)
    lead = f"Let us know if the report for {describe_search_subject(request)}, includes another person's prescriptions."
    back = await build_back_link(context, request.request_id)
    if request.state == "received" and "administer" in context.user.rights:
        back = ("Back to the request", f"/admin/requests/{request.request_id}")
    return context.render("form.html", "Report a patient mix-up", form=form, lead=lead, back=back)
