"""Show due reviews, clinical alerts, and the alerts that users post about patients."""

from __future__ import annotations

from typing import Any, Final

from starlette.exceptions import HTTPException
from starlette.responses import Response

from messages.history import HistoryRequested
from messages.list import PostedAlert
from messages.lists.accounts import ListedAccount
from messages.patient import PatientAlertPosted, PatientAlertWithdrawn
from workers.patient_report.wording import readable
from workers.portal.fields import Choice, Hidden, Text
from workers.portal.forms import Form
from workers.portal.pages.clinicians.delegates import load_supervisor_names, render_no_supervisor
from workers.portal.pages.clinicians.history_replies import (
    SEARCH_REFUSALS,
    build_back_link,
    read_outcome,
    read_queue_outcome,
    show_answer,
)
from workers.portal.pages.clinicians.queues import (
    LIST_NAMES,
    build_row_values,
    continue_list,
    continue_queue,
    explain_lost_click,
    read_posted_place,
)
from workers.portal.pages.clinicians.requests import describe_search_subject, read_request
from workers.portal.request_context import RequestContext
from workers.portal.routing import page
from workers.portal.saved_schedule import SKIPPED

_CONCERNS: Final = {"misuse": "Misuse", "diversion": "Diversion"}
_ROW_FIELDS: Final = ("patient_id", "patient.first_name", "patient.last_name", "patient.date_of_birth")
_RULES: Final = {
    "prescribers_and_dispensers": "Multiple prescribers and pharmacies",
    "opioid_with_benzodiazepine": "Opioid and benzodiazepine overlap",
    "daily_mme": "Daily MME at or above the threshold",
}


@page("/reviews", "reviews")
async def reviews(context: RequestContext) -> Response:
    """List the reviews that are due. Each button posts the search for its patient."""
    return await _render_patient_list(context, "reviews", "reviews/due.html", "Reviews due", state="open")


@page("/alerts", "reviews")
async def alerts(context: RequestContext) -> Response:
    """List the clinical alerts about the user's patients."""
    return await _render_patient_list(context, "alerts", "reviews/alerts.html", "Clinical alerts")


async def _render_patient_list(
    context: RequestContext, queue: str, template: str, title: str, **filters: Any
) -> Response:
    """Show a list of the user's patients, or of those of the supervisor whom ``for`` in the address names.

    A row's button, and "Next patient" and "Skip" on a report, are posted here too.
    """
    supervisors = await load_supervisor_names(context)
    if "delegate" in context.user.rights and not supervisors:
        return render_no_supervisor(context)
    requested_id = context.request.query_params.get("for")
    supervisor = requested_id if requested_id in supervisors else next(iter(supervisors), None)
    form = Form(context, *map(Hidden, _ROW_FIELDS), name="open", errors=SEARCH_REFUSALS)
    if form.is_posted and supervisors and requested_id != supervisor:  # The review must not count for someone else.
        form.fail(SEARCH_REFUSALS["not_linked"])
    explain_lost_click(form)
    place = read_posted_place(context)
    next_step = None
    if form.is_valid and context.posted.get("skip"):
        next_step = await continue_list(context, queue, supervisor, SKIPPED, place)
    elif answer := await form.send(
        HistoryRequested, request_id=context.new_id(repr(form.values)), on_behalf_of=supervisor, is_current_patient=True
    ):
        next_step = await continue_list(context, queue, supervisor, read_outcome(answer), place)
        return show_answer(context, answer, next_step=next_step)
    return context.render(
        template,
        title,
        page=await context.read_list(LIST_NAMES[queue], on_behalf_of=supervisor, **filters),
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
    form = Form(context, *map(Hidden, ("on_behalf_of", *_ROW_FIELDS)), name="open", errors=SEARCH_REFUSALS)
    explain_lost_click(form)
    if answer := await form.send(
        HistoryRequested, request_id=context.new_id(repr(form.values)), is_current_patient=True
    ):
        return show_answer(context, answer, next_step=await continue_queue(context, read_queue_outcome(answer)))
    if not form.errors:
        return context.redirect("/reviews")
    form.button = "Complete the review"
    lead = "By completing the review, you confirm that the person is a current patient of that supervisor."
    return context.render(
        "form.html", "The review is still due", form=form, lead=lead, back=("Reviews due", "/reviews")
    )


@page("/requests/{id}/alert", "search")
async def post_alert(context: RequestContext) -> Response:
    """Post an alert about the patient of a report."""
    request = await read_request(context, context.path["id"])
    if not request.patient_ids:
        raise HTTPException(404)
    hints = {
        "misuse": "The patient is not taking a drug as prescribed.",
        "diversion": "A drug is being given or sold to other people.",
    }
    form = Form(
        context,
        Choice("concern", "Concern", options=_CONCERNS, hints=hints),
        Text("text", "What did you observe?", rows=6),
        button="Submit concern",
        errors={
            # An administrator has since separated these records, because they belong to different people.
            "told_apart": "This patient's records have changed. Please run a new search, and then report your concern."
        },
    )
    if await form.send(PatientAlertPosted, alert_id=context.new_id(), patient={"patient_id": request.patient_ids[0]}):
        return context.redirect(
            "/alerts/posted", "Your concern has been saved as a patient alert and is visible to program administrators."
        )
    return context.render(
        "reviews/post.html",
        "Report a concern about a patient",
        form=form,
        asked=describe_search_subject(request),
        back=await build_back_link(context, request.request_id),
    )


@page("/alerts/posted", "search", "administer")
async def posted_alerts(context: RequestContext) -> Response:
    """List the alerts that the user has posted. An administrator gets those of everybody."""
    is_staff = "administer" in context.user.rights
    rows = await context.read_list(
        "posted_alerts" if is_staff else "own_alerts", acting=_choose_acting_role(context, "reader")
    )
    return context.render(
        "reviews/posted.html",
        "Patient alerts",
        page=rows,
        concerns=_CONCERNS,
        readable=readable,
    )


@page("/alerts/posted/{id}", "search", "administer")
async def withdraw_alert(context: RequestContext) -> Response:
    """Withdraw an alert, after asking."""
    form = Form(context, button="Withdraw alert", is_dangerous=True)
    if await form.send(
        PatientAlertWithdrawn, alert_id=context.path["id"], acting=_choose_acting_role(context, "author")
    ):
        return context.redirect(
            "/alerts/posted", "The alert has been withdrawn. Administrators can still see it, marked as withdrawn."
        )
    is_staff = "administer" in context.user.rights
    list_name = "posted_alerts" if is_staff else "own_alerts"
    alert = await context.read_one(
        list_name, PostedAlert, context.path["id"], acting=_choose_acting_role(context, "reader")
    )
    author = (
        await context.read_one("accounts", ListedAccount, alert.author, acting="administrator") if is_staff else None
    )
    return context.render(
        "reviews/withdraw.html",
        "Patient alert" if is_staff else "Withdraw this alert?",
        author=author,
        form=form,
        alert=alert,
        concerns=_CONCERNS,
        readable=readable,
        back=("Patient alerts", "/alerts/posted"),
    )


def _choose_acting_role(context: RequestContext, default_role: str) -> str:
    return "administrator" if "administer" in context.user.rights else default_role
