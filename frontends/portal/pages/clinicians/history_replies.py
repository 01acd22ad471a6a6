"""Show the reply to a request for a prescription history, whichever page sent the request.

A report is about a patient, or else lists the fills (dispensed prescriptions) of a ``subject``, which is a prescriber
or a pharmacy. A *reopened* report is a stored one that the user views again.
"""

import secrets
from functools import partial
from typing import Final

from starlette.responses import Response

from frontends.patient_report import embedded, fills, gaps, wording
from frontends.patient_report.findings import is_current_warning
from frontends.portal import activity_view, cached_pages
from frontends.portal.pages.clinicians._next_step import NextStep
from frontends.portal.request_context import RequestContext, parse_result
from frontends.portal.routing import Audience
from frontends.portal.saved_schedule import CAUTIONED, MAY_HAVE_FILLS, WARNED
from frontends.server_common.guard import policy_with_style
from handlers.patients.names import letters_of
from messages.answer import Answer
from messages.history import Criteria
from messages.history_report import HistoryAnswer, HistoryReport
from messages.values.typed import format_phone

SEARCH_RIGHTS: Final[tuple[Audience, ...]] = ("search", "cases", "administer")
"""The permissions that give access to the search pages."""
# The keys are rejection codes. "too_old" means that the request waited too long before a worker handled it.
SEARCH_REFUSALS: Final = {
    "not_linked": "You can no longer search on behalf of this supervisor.",
    "too_old": "The search timed out. Please try again.",
    "training_missing": "You must complete training before you can submit a request. "
    "Please contact the program office to schedule it.",
}


def read_outcome(answer: Answer) -> str:
    """Return the outcome of a search, such as "complete"."""
    return str((answer.result or {}).get("outcome"))


def read_queue_outcome(answer: Answer) -> str:
    """Return the outcome that a list of patients shows for a search. It tells a reply with a warning or a caution apart."""
    outcome = read_outcome(answer)
    if outcome not in ("complete", "no-data"):
        return outcome
    result = parse_result(answer, HistoryAnswer)
    report = result.report
    if report is None:
        return MAY_HAVE_FILLS if result.cautions or result.complete_to else outcome
    if any(is_current_warning(indicator, report) for indicator in report.indicators or ()):
        return WARNED
    return CAUTIONED if gaps.list_cautions(report, result.persons) else outcome


def show_answer(
    context: RequestContext,
    answer: Answer,
    *,
    is_reopened: bool = False,
    next_step: NextStep | None = None,
) -> Response:
    """Return the report, or go to the page of the request. A search from a queue has a ``next_step``."""
    fields = answer.result or {}
    if fields.get("outcome") == "deferred":  # An administrator must approve the request first.
        return context.redirect(f"/requests/{fields['request_id']}", "Your request has been submitted.")
    result = parse_result(answer, HistoryAnswer)
    if result.report is None:
        return context.redirect(f"/requests/{result.request_id}" + (f"?{next_step.query}" if next_step else ""))
    return show_report(
        context,
        result,
        result.report,
        "history/report.html",
        is_reopened=is_reopened,
        next_step=next_step,
    )


def show_report(
    context: RequestContext,
    result: HistoryAnswer,
    report: HistoryReport,
    template: str,
    *,
    is_reopened: bool = False,
    next_step: NextStep | None = None,
) -> Response:
    """Return the report of an answer.

    ``template`` is the page around a patient's report. An activity report has a page of its own.
    """
    # The bookmark lets other pages link back to this report in the session cache.
    context.bookmark = f"report {result.request_id}"
    if report.subject:
        return _show_activity_report(context, result, report, is_reopened=is_reopened)
    # The Content Security Policy allows one inline style with this nonce: the patient's name on each printed page.
    nonce = secrets.token_urlsafe(16)
    response = context.render(
        template,
        "Patient report",
        # ``add_form`` is the ID of the HTML form that adds a similar patient's records to the report. A reopened report
        # has no such form.
        article=partial(
            embedded.report_article, result, add_form="" if is_reopened else "add", zone=context.site.settings.zone
        ),
        running_head=embedded.running_head(report),  # This is the CSS of that inline style.
        nonce=nonce,
        searched=_describe_unmatched_search(report),
        answer=result,
        next_step=next_step,
        is_reopened=is_reopened,
    )
    response.headers.update(policy_with_style(nonce))
    return response


async def build_back_link(context: RequestContext, request_id: str) -> tuple[str, str]:
    """Return the label and address of a link to the request's report, or to the request if no report is open."""
    if url := await cached_pages.find_bookmarked_url(context, f"report {request_id}"):
        return "Back to the report", url
    return "Back to the request", f"/requests/{request_id}"


def _describe_unmatched_search(report: HistoryReport) -> str:
    """Return the name and birth date that the user entered if no record has exactly those, or else an empty string.

    The search also finds swapped names and typing errors, so the page must point out the difference.
    """
    criteria = report.criteria
    patient = report.patient
    if criteria is None or patient is None:
        return ""
    variants: list[wording.Named] = [patient, *patient.identities]
    recorded_keys = [_normalize_person(variant) for variant in variants]
    if _normalize_person(criteria) in recorded_keys:
        return ""
    return f"{criteria.first_name} {criteria.last_name}, born {wording.format_inline_date(criteria.date_of_birth)}"


def _normalize_person(person: Criteria | wording.Named) -> tuple[object, ...]:
    return letters_of(person.first_name), letters_of(person.last_name), person.date_of_birth


def _show_activity_report(
    context: RequestContext, result: HistoryAnswer, report: HistoryReport, *, is_reopened: bool
) -> Response:
    """Return the report about a prescriber or a pharmacy."""
    nonce = secrets.token_urlsafe(16)  # For the inline style that prints the subject and the case on each sheet.
    response = context.render(
        "history/fills.html",
        "Pharmacy activity report" if (report.subject or "").startswith("pharmacy ") else "Prescriber activity report",
        report=report,
        request_id=result.request_id,
        rows=activity_view.build_rows(report),
        view=activity_view,
        nonce=nonce,
        text=result.text,
        cautions=gaps.list_cautions(report),
        included=gaps.describe_cutoff(wording.with_time_zone(report, context.site.settings.zone)),
        notices=gaps.list_notices(report),
        words=wording,
        format_phone=format_phone,
        fills=fills,
        is_reopened=is_reopened,
    )
    response.headers.update(policy_with_style(nonce))
    return response
