"""Show due reviews, clinical alerts, and the alerts that users post about patients.

A *review* is a prescriber's periodic check of a patient's prescription history. A *clinical alert* is raised
automatically when a patient reaches a risk threshold. A *posted alert* is a user's own report of suspected misuse or
diversion. A delegate sees the patients of a supervisor. ``acting`` names the role in which the user sends a message.

``form.send`` returns the back end's reply if the form was posted and took effect, and otherwise None. ``readable``
converts a name in capitals to title case. MME stands for morphine milligram equivalents.

``@page`` takes a path and the permissions that may open it; any one of them is enough. ``context.read_list`` and
``context.read_one`` return a page or one row of a named query of the back end. ``errors`` maps error codes to the texts to
show, and ``is_dangerous`` styles a button as destructive.
"""

from __future__ import annotations

from typing import Any, Final

from starlette.exceptions import HTTPException
from starlette.responses import Response

from messages.list import PostedAlert
from messages.lists.accounts import ListedAccount
from messages.patient import PatientAlertPosted, PatientAlertWithdrawn
from workers.patient_report.wording import readable
from workers.portal.fields import Choice, Text
from workers.portal.forms import Form
from workers.portal.pages.clinicians.delegates import load_supervisor_names, render_no_supervisor
from workers.portal.pages.clinicians.history_replies import build_back_link
from workers.portal.pages.clinicians.requests import describe_search_subject, read_request
from workers.portal.request_context import RequestContext
from workers.portal.routing import page

_CONCERNS: Final = {"misuse": "Misuse", "diversion": "Diversion"}
_RULES: Final = {
    "prescribers_and_dispensers": "Multiple prescribers and pharmacies",
    "opioid_with_benzodiazepine": "Opioid and benzodiazepine overlap",
    "daily_mme": "Daily MME at or above the threshold",
}


@page("/reviews", "reviews")
async def reviews(context: RequestContext) -> Response:
    """List the reviews that are due. Each button posts the search for its patient."""
    return await _render_patient_list(context, "reviews_due", "reviews/due.html", "Reviews due", state="open")


@page("/alerts", "reviews")
async def alerts(context: RequestContext) -> Response:
    """List the clinical alerts about the user's patients."""
    return await _render_patient_list(context, "alerts", "reviews/alerts.html", "Clinical alerts")


async def _render_patient_list(
    context: RequestContext, list_name: str, template: str, title: str, **filters: Any
) -> Response:
    """Show a list of the user's patients, or of those of the supervisor whom ``for`` in the address names."""
    supervisors = await load_supervisor_names(context)
    if "delegate" in context.user.rights and not supervisors:
        return render_no_supervisor(context)
    requested_id = context.request.query_params.get("for")
    supervisor = requested_id if requested_id in supervisors else next(iter(supervisors), None)
    rows = await context.read_list(list_name, on_behalf_of=supervisor, **filters)
    return context.render(
        template, title, page=rows, supervisors=supervisors, supervisor=supervisor, rules=_RULES, readable=readable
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
