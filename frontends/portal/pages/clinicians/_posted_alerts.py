"""Let a user post an alert about a patient, list the posted alerts, and withdraw one."""

from typing import Final, NamedTuple

from starlette.exceptions import HTTPException
from starlette.responses import Response

from frontends.patient_report.wording import patient_name, readable, sex
from frontends.portal.fields import Choice, Text
from frontends.portal.forms import Form
from frontends.portal.pages.clinicians.history_replies import build_back_link
from frontends.portal.pages.clinicians.requests import describe_search_subject, read_request
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from messages.history_report import ListedRequest
from messages.list import PostedAlert
from messages.lists.accounts import ListedAccount
from messages.patient import PatientAlertPosted, PatientAlertWithdrawn
from messages.values.date_display import format_date

_CONCERNS: Final = {"misuse": "Misuse", "diversion": "Diversion"}


class _Access(NamedTuple):
    """The list of the alerts that a user may see, and the message fields that name the user."""

    list_name: str
    reads_as: str
    withdraws_as: str


_ALL_ALERTS: Final = _Access("posted_alerts", reads_as="administrator", withdraws_as="administrator")
_OWN_ALERTS: Final = _Access("own_alerts", reads_as="reader", withdraws_as="author")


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
    records = _name_records(request)
    record_choice = Choice("record", "Record that your concern is about", options=records, is_sent=False)
    form = Form(
        context,
        *([record_choice] if len(records) > 1 else []),
        Choice("concern", "Concern", options=_CONCERNS, hints=hints),
        Text("text", "What did you observe?", rows=6),
        button="Submit concern",
        errors={
            # An administrator has since separated these records, because they belong to different people.
            "told_apart": "This patient's records have changed. Please run a new search, and then report your concern."
        },
    )
    patient_id = request.patient_ids[int(form.values.get("record") or 1) - 1]
    if await form.send(PatientAlertPosted, alert_id=context.new_id(), patient={"patient_id": patient_id}):
        return context.redirect(
            "/alerts/posted", "Your concern has been saved as a patient alert and is visible to program administrators."
        )
    return context.render(
        "reviews/post.html",
        "Report a concern about a patient",
        form=form,
        asked=records["1"] if len(records) == 1 else "the patient whom you select below",
        back=await build_back_link(context, request.request_id),
    )


def _name_records(request: ListedRequest) -> dict[str, str]:
    """Return a description of each record in a report, by its position in ``patient_ids``, counted from 1."""
    positions = range(1, len(request.patient_ids or ()) + 1)
    names = {str(position): describe_search_subject(request) for position in positions}
    for person in request.patients or ():
        if request.animal and person.animal_name is None:  # The record has only the owner's name.
            continue
        details = ", ".join(filter(None, (sex(person.gender), readable(person.town))))
        names[str(person.no)] = f"{patient_name(person)}, born {format_date(person.date_of_birth)} ({details})"
    return names


@page("/alerts/posted", "search", "administer")
async def posted_alerts(context: RequestContext) -> Response:
    """List the alerts that the user has posted. An administrator gets those of everybody."""
    access = _get_access(context)
    rows = await context.read_list(access.list_name, acting=access.reads_as)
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
    access = _get_access(context)
    form = Form(context, button="Withdraw alert", is_dangerous=True, depends_on={})
    if await form.send(PatientAlertWithdrawn, alert_id=context.path["id"], acting=access.withdraws_as):
        return context.redirect(
            "/alerts/posted", "The alert has been withdrawn. Administrators can still see it, marked as withdrawn."
        )
    alert = await context.read_one(access.list_name, PostedAlert, context.path["id"], acting=access.reads_as)
    is_staff = access is _ALL_ALERTS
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


def _get_access(context: RequestContext) -> _Access:
    return _ALL_ALERTS if "administer" in context.user.rights else _OWN_ALERTS
