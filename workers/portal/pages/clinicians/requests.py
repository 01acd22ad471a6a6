"""Earlier requests for histories: choose a person, collect or reopen the report, or report what is wrong in it."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Final

from starlette.exceptions import HTTPException
from starlette.responses import Response

from messages.history import HistoryPersonChosen, HistoryReportCollected, HistoryReportReopened, HistoryRequestsListed
from messages.history_report import HistoryAnswer, ListedPerson, ListedRequest
from messages.patient import PatientMixReported
from workers.patient_report import wording as words
from workers.patient_report.page import differences
from workers.portal import wording
from workers.portal.fields import Choice, Text
from workers.portal.form_data import Posted
from workers.portal.forms import Form
from workers.portal.pages.clinicians.history_replies import SEARCHERS, show_answer, way_back
from workers.portal.request_context import Visit
from workers.portal.routing import page

STATES: Final = {
    "complete": ("Report made", "good"),
    "collected": ("Report collected", "good"),
    "choose": ("No patient chosen", "look"),
    "no-data": ("Nobody found", ""),
    "error": ("No answer", "act"),
    "received": ("Waiting for approval", "look"),
    "approved": ("Approved", "good"),
    "denied": ("Denied", "act"),
    "expired": ("Not collected in time", ""),
}
"""The words and the tone for each state of a request."""
_EXPIRED: Final = "This list is no longer valid. Search again."


@dataclass(frozen=True, kw_only=True)
class _Persons(Choice):
    """Numbers of persons. The workers judge them, so the second click of a double click still gets the report."""

    def read(self, posted: Posted) -> Any:
        return [int(one) for one in posted.texts.getlist(self.name) if one.isdecimal() and len(one) < 4] or None


async def read_request(visit: Visit, request_id: str, *, is_deciding: bool = False) -> ListedRequest:
    """Return a request that the user may see, whichever program sent it. Otherwise the user gets "Page not found".

    An administrator gets the patient of somebody else's request only to decide on it.
    """
    answer = await visit.read(
        HistoryRequestsListed, HistoryAnswer, only=request_id, hides_others=True, is_waiting=is_deciding
    )
    found = answer.requests
    if not found:
        raise HTTPException(404)
    return found[0]


def asked_for(request: ListedRequest) -> str:
    """Return whom a request is about, as the user typed it."""
    if request.patient is None:
        return f"All fills of a {request.subject.partition(' ')[0]}" if request.subject else "A patient (name hidden)"
    person = request.patient
    name = f"{words.readable(person.first_name)} {words.readable(person.last_name)}"
    animal = f"{request.animal.name or 'Animals'}, owner " if request.animal else ""
    return f"{animal}{name}, born {wording.day(person.date_of_birth)}"


@page("/requests", *SEARCHERS)
async def earlier_requests(visit: Visit) -> Response:
    """List the user's requests and those of the user's delegates, the newest first."""
    after = visit.posted.get("_after")
    before = int(after) if after.isdecimal() and len(after) < 19 else None
    answer = await visit.read(HistoryRequestsListed, HistoryAnswer, before=before, hides_others=True)
    return visit.render(
        "history/requests.html", "Earlier requests", requests=answer.requests or (), following=answer.next,
        asked_for=asked_for, states=STATES,
    )  # fmt: skip


@page("/requests/{id}", *SEARCHERS)
async def one_request(visit: Visit) -> Response:
    """Say what came of a request, and offer its next step."""
    request = await read_request(visit, visit.path["id"])
    choose, reopen = choosing(visit, request), _reopening(visit, request)
    collect = Form(visit, name="collect", button="Collect the report")
    for form, kind in (
        (choose, HistoryPersonChosen),
        (collect, HistoryReportCollected),
        (reopen, HistoryReportReopened),
    ):
        if answer := await form.send(kind, request_id=request.request_id):
            return show_answer(visit, answer, is_reopened=form is reopen)
    is_choosing = request.state == "choose" and bool(request.persons)
    is_own = request.requester == visit.user.id
    return visit.render(
        "history/request.html",
        "Which patient is it?" if is_choosing else STATES[request.state][0],
        request=request,
        asked=asked_for(request),
        choose=choose if is_choosing else None,
        reopen=reopen if request.report_ids else None,
        collect=collect if is_own and visit.user.history == "investigator" and not is_choosing else None,
        back=("All requests", "/requests"),
    )


def choosing(visit: Visit, request: ListedRequest) -> Form:
    """Return the form in which the user chooses among the persons who may be meant."""
    persons = {str(one.no): one for one in request.persons or ()}
    is_multiple = visit.user.history != "investigator"
    field = _Persons(
        "persons",
        "Patient",
        hint="If several records are one patient, check them all. The report joins them." if is_multiple else "",
        options={
            no: f"{words.patient_name(one)}, born {wording.day(one.date_of_birth)}" for no, one in persons.items()
        },
        hints={no: _particulars(one, request) for no, one in persons.items()},
        is_multiple=is_multiple,
        errors={"missing": "Choose the patient.", "not_listed": _EXPIRED, "list_expired": _EXPIRED},
    )
    return Form(visit, field, name="choose", button="Show the report")


def _particulars(one: ListedPerson, request: ListedRequest) -> str:
    facts = [words.sex(one.gender).capitalize() if one.animal_name is None else "Animal", words.readable(one.town)]
    if one.is_exact or request.patient is None:
        compared = "Same name and birth date as in your search."
    else:
        compared = f"Differs from your search: {differences(one, request.patient)}."
    return f"Record {one.no}. {', '.join(filter(None, facts))}. {compared} {words.among_listed(one)}".rstrip()


def _reopening(visit: Visit, request: ListedRequest) -> Form:
    first, *later = request.report_ids or ("",)
    versions = {first: "The first report"} | {
        one: f"Report {no}, with the fills of a similar person added" for no, one in enumerate(later, start=2)
    }
    return Form(
        visit,
        *([Choice("report_id", "Which report?", options=versions)] if later else []),
        Text(
            "reason", "Why do you open it again?", hint="The reason is stored.", errors={"missing": "Enter a reason."}
        ),
        name="reopen",
        button="Open the report again",
        initial={"report_id": later[-1] if later else None},
    )


@page("/requests/{id}/mixed-up", *SEARCHERS)
async def mixed_up(visit: Visit) -> Response:
    """Tell the administrators that a report has fills of two people."""
    request = await read_request(visit, visit.path["id"])
    if request.patient is None:
        raise HTTPException(404)
    hint = "For example, which fills belong to somebody else, and how you know."
    form = Form(visit, Text("text", "What did you notice?", hint=hint, rows=5, is_optional=True), button="Send")
    here = f"/requests/{request.request_id}"
    if await form.send(PatientMixReported, request_id=request.request_id):
        told = (
            "Thank you. An administrator will look at the records, and may call you. You get no message about the outcome, "
            "so check doubtful fills with the pharmacy."
        )
        return visit.redirect(here, told)
    lead = f"Tell us if the report for {asked_for(request)}, has fills of another person."
    back = await way_back(visit, request.request_id)
    return visit.render("form.html", "Report mixed-up patients", form=form, lead=lead, back=back)
