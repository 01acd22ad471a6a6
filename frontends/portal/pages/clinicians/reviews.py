"""Show a prescriber's due reviews and clinical alerts, and open their patients' reports one after another.

A delegate sees the lists of one supervisor at a time. A row's button, and "Next patient" and "Skip" on a report, all post
the form "open" to the list's own page.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from starlette.responses import Response

from frontends.patient_report.wording import readable
from frontends.portal.fields import Hidden
from frontends.portal.forms import Form
from frontends.portal.pages.clinicians._next_step import NextStep, explain_lost_click
from frontends.portal.pages.clinicians.delegates import load_supervisor_names, render_no_supervisor
from frontends.portal.pages.clinicians.history_replies import (
    SEARCH_REFUSALS,
    read_outcome,
    read_queue_outcome,
    show_answer,
)
from frontends.portal.pages.clinicians.queues import (
    LIST_NAMES,
    build_row_values,
    continue_list,
    continue_queue,
    read_posted_place,
)
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from frontends.portal.saved_schedule import SKIPPED
from messages.answer import Answer
from messages.history import HistoryRequested

_ROW_FIELDS: Final = ("patient_id", "patient.first_name", "patient.last_name", "patient.date_of_birth")
_RULES: Final = {
    "prescribers_and_dispensers": "Multiple prescribers or pharmacies",
    "opioid_with_benzodiazepine": "Opioid and benzodiazepine overlap",
    "daily_mme": "Daily MME at or above the threshold",
}
"""The label of each rule that raises a clinical alert."""


@dataclass(frozen=True, slots=True)
class _Listing:
    """What differs between the two lists."""

    queue: str
    template: str
    title: str
    filters: Mapping[str, str] = field(default_factory=dict)


_DUE_REVIEWS: Final = _Listing("reviews", "reviews/due.html", "Reviews due", filters={"state": "open"})
_CLINICAL_ALERTS: Final = _Listing("alerts", "reviews/alerts.html", "Clinical alerts")


@page("/reviews", "reviews")
async def reviews(context: RequestContext) -> Response:
    """List the reviews that are due. Each button posts the search for its patient."""
    return await _serve_list(context, _DUE_REVIEWS)


@page("/alerts", "reviews")
async def alerts(context: RequestContext) -> Response:
    """List the clinical alerts about the user's patients."""
    return await _serve_list(context, _CLINICAL_ALERTS)


async def _serve_list(context: RequestContext, listing: _Listing) -> Response:
    """Skip or search for the patient whose button was posted. Unless that leads to a report, show the list."""
    supervisors = await load_supervisor_names(context)
    if "delegate" in context.user.rights and not supervisors:
        return render_no_supervisor(context)
    form = _build_row_form(context)
    supervisor = _choose_supervisor(context, supervisors)
    is_for_another = bool(supervisors) and supervisor != context.request.query_params.get("for")
    if form.is_posted and is_for_another:  # The review must not count for a supervisor whom the user did not mean.
        form.fail(SEARCH_REFUSALS["not_linked"])
    if not form.is_valid:
        return await _render_list(context, listing, supervisors)

    clicked_row = read_posted_place(context)
    if context.posted.get("skip"):
        next_step = await continue_list(context, listing.queue, supervisor, SKIPPED, clicked_row)
        return await _render_list(context, listing, supervisors, next_step)
    answer = await _search(context, form, on_behalf_of=supervisor)
    if answer is None:
        return await _render_list(context, listing, supervisors)
    next_step = await continue_list(context, listing.queue, supervisor, read_outcome(answer), clicked_row)
    return show_answer(context, answer, next_step=next_step)


def _choose_supervisor(context: RequestContext, supervisors: Mapping[str, str]) -> str | None:
    """Return the supervisor whom the URL names, or else the first one. A user who is no delegate has none."""
    requested_id = context.request.query_params.get("for")
    return requested_id if requested_id in supervisors else next(iter(supervisors), None)


def _build_row_form(context: RequestContext, *more_names: str) -> Form:
    """Return the form that a patient's button posts. No template renders it, but the layout lists its errors."""
    form = Form(context, *map(Hidden, (*more_names, *_ROW_FIELDS)), name="open", errors=SEARCH_REFUSALS)
    explain_lost_click(form)
    return form


async def _search(context: RequestContext, form: Form, **more: str | None) -> Answer | None:
    # The ID depends on the values, so that each patient gets a request of their own, but a double click gets only one.
    request_id = context.new_id(repr(form.values))
    return await form.send(HistoryRequested, request_id=request_id, **more, is_current_patient=True)


async def _render_list(
    context: RequestContext, listing: _Listing, supervisors: Mapping[str, str], next_step: NextStep | None = None
) -> Response:
    supervisor = _choose_supervisor(context, supervisors)
    return context.render(
        listing.template,
        listing.title,
        page=await context.read_list(LIST_NAMES[listing.queue], on_behalf_of=supervisor, **listing.filters),
        supervisors=supervisors,
        supervisor=supervisor,
        rules=_RULES,
        readable=readable,
        row_values=build_row_values,
        next_step=next_step,
    )


@page("/reviews/other", "delegate")
async def _review_for_other_supervisor(context: RequestContext) -> Response:
    """Repeat a report for another supervisor, whose review of the same patient is due. The URL keeps the user's queue."""
    form = _build_row_form(context, "on_behalf_of")
    if answer := await _search(context, form):
        return show_answer(context, answer, next_step=await continue_queue(context, read_queue_outcome(answer)))
    if not form.errors:
        return context.redirect("/reviews")
    form.button = "Complete the review"
    lead = "By completing the review, you confirm that the person is a current patient of that supervisor."
    return context.render(
        "form.html", "The review is still due", form=form, lead=lead, back=("Reviews due", "/reviews")
    )
