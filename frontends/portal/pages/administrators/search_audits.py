"""Let administrators audit the searches by one user, or those for one patient, and print them for a referral.

An audit may start from a complaint about misuse, whose reference is then in ``?case=``.
"""

import re
from datetime import timedelta
from typing import Any, Final

from starlette.exceptions import HTTPException
from starlette.responses import Response

from frontends.patient_report import wording as words
from frontends.portal.fields import Date, Field, Group, Text
from frontends.portal.forms import Form
from frontends.portal.pages.clinicians.requests import REQUEST_STATE_TAGS
from frontends.portal.pages.clinicians.search import PATIENT_FIELDS
from frontends.portal.request_context import RequestContext, parse_result
from frontends.portal.routing import page
from messages.answer import Answer
from messages.history import HistoryPatientAudited, HistoryUserAudited
from messages.history_report import AuditedSearch, HistoryAnswer
from messages.lists.accounts import ListedAccount
from messages.values.operators import OPERATOR_PREFIX
from messages.values.role_titles import role_title
from messages.values.search_descriptions import REFUSAL_DESCRIPTIONS

_DEFAULT_PERIOD: Final = timedelta(days=365)
_COMPLAINT_REFERENCE: Final = re.compile(r"C[0-9-]{4,20}")
_ACTION_LABELS: Final = {
    "search": "Search",
    "activity": "Prescriber or pharmacy activity",
    "copy": "Patient record request",
    "released": "Retrieved the report from a previous search",
    "reopened": "Viewed a saved report",
    "refused": "Denied",
    "query": "Saw the patient in a list or another application",
    "user_audit": "User search audit",
    "patient_audit": "Patient search audit",
}
_VIEW_LABELS: Final = {
    "candidate": "Saw the patient in search results, but selected someone else",
    "similar": "Saw the patient listed as a similar patient",
    "match": "Viewed the patient’s record in patient matching",
    "match_search": "Searched patient matching",
    "alert": "Viewed a patient alert",
    "approval": "Approved an investigator’s request",
    "denial": "Denied an investigator’s request",
    "take_back": "The approval of this user’s request was taken back",
    "request": "Saw the patient in another user’s request",
}


@page("/admin/searches", "administer")
async def choose_audit(context: RequestContext) -> Response:
    """Offer both audits."""
    return context.render("searches/start.html", "Search audit")


@page("/admin/searches/by", "administer")
async def find_user(context: RequestContext) -> Response:
    """Find the account to audit, also a closed one."""
    missing = {"missing": "Enter a name, email address or ID number."}
    search = Text("search", "Name, email address or ID number", hint="Partial names are accepted.", errors=missing)
    form = Form(context, search, button="Find user", name="search")
    # This reads the list "accounts", filtered by the text that the user entered.
    accounts = await form.search("accounts") if form.is_valid else None
    return context.render(
        "searches/users.html",
        "User search audit",
        form=form,
        found=accounts,
        case=_get_complaint_reference(context),
        back=_build_back_link(context),
    )


@page("/admin/searches/by/{account_id}", "administer")
async def user_searches(context: RequestContext) -> Response:
    """Ask for period and reason, and show the searches by a user and for that user."""
    account_id = context.path["account_id"]
    if account_id == context.user.id:
        paragraphs = [
            "Another administrator must run this audit. You can view your own searches under “Request history”."
        ]
        link = ("View request history", "/requests")
        return context.render(
            "message.html",
            "You cannot audit your own searches",
            paragraphs=paragraphs,
            link=link,
            back=_build_back_link(context),
        )
    user_description = await _describe_user(context, account_id)
    form = _build_audit_form(context)
    if answer := await form.send(HistoryUserAudited, account_id=account_id, before=_get_page_cursor(context)):
        return _render_audit(context, "User search audit", answer, user_audited=user_description, account_id=account_id)
    lead = f"You are auditing {user_description}. The audit includes searches run by this user and by their delegates."
    return context.render("form.html", "User search audit", form=form, lead=lead, back=_build_back_link(context))


@page("/admin/searches/patient", "administer")
async def patient_searches(context: RequestContext) -> Response:
    """Ask for a patient, a period and a reason, and show who accessed the patient's records.

    If several patients match, each has a button that posts the form again with its ID in ``person``, or with "none".
    """
    form = _build_audit_form(context, *PATIENT_FIELDS)
    person = context.posted.get("person")
    patient_ids: list[str] | None = None  # No choice has been made yet.
    if person == "none":
        patient_ids = []
    elif person:
        patient_ids = [person]
    if answer := await form.send(HistoryPatientAudited, patient_ids=patient_ids, before=_get_page_cursor(context)):
        # The result page posts all inputs but the named ones again, to choose a patient or to get the next page.
        typed = dict(context.posted.without_secrets("_token", "_form", "_id", "_text", "_list", "_after", "person"))
        return _render_audit(
            context, "Patient search audit", answer, asked=form.message_fields()["patient"], typed=typed
        )
    lead = "See who viewed a patient's records or searched for the patient's name."
    return context.render("form.html", "Patient search audit", form=form, lead=lead, back=_build_back_link(context))


def _build_audit_form(context: RequestContext, *fields: Field) -> Form:
    """Return a form with these fields, followed by the period and the reason."""
    case = _get_complaint_reference(context)
    last_day_errors = {
        "missing": "Enter the end date.",
        "not_valid": "The end date cannot be before the start date.",
    }
    form = Form(
        context,
        *fields,
        Group(
            "Date range of searches",
            # An empty hint removes the default example of a date.
            Date("period.from_on", "Start date", hint="", errors={"missing": "Enter the start date."}),
            Date("period.to_on", "End date", hint="", errors=last_day_errors),
        ),
        Text(
            "reason",
            "Reason for audit",
            hint="The reason will be logged under your name and printed on the audit report.",
            rows=3,
            errors={"missing": "Enter the reason for this audit."},
        ),
        button="Run audit",
        depends_on={},
        name="search",
        suggested={
            "period.from_on": context.today - _DEFAULT_PERIOD,
            "period.to_on": context.today,
            "reason": f"Complaint {case}" if case else None,
        },
        errors={"own_account": "You cannot audit your own account. Another administrator must audit it."},
    )
    first_day = form.values.get("period.from_on")
    last_day = form.values.get("period.to_on")
    if first_day and last_day and last_day < first_day:
        form.fail(last_day_errors["not_valid"], "period.to_on")
    return form


def _get_complaint_reference(context: RequestContext) -> str:
    """Return the reference of the complaint whose page linked here, or an empty string."""
    reference = context.request.query_params.get("case", "")
    return reference if _COMPLAINT_REFERENCE.fullmatch(reference) else ""


def _build_back_link(context: RequestContext) -> tuple[str, str]:
    case = _get_complaint_reference(context)
    return (f"Back to complaint {case}", f"/admin/conduct/{case}") if case else ("Search audit", "/admin/searches")


def _get_page_cursor(context: RequestContext) -> str | None:
    return context.posted.get("_after") or None


async def _describe_user(context: RequestContext, account_id: str) -> str:
    """Return a user's name, role and email. A rejected search without an account is logged under the number that it sent."""
    try:
        account = await context.read_one("accounts", ListedAccount, account_id)
    except HTTPException:
        if not re.fullmatch(r"[A-Za-z0-9][\w.:-]{0,63}", account_id, re.ASCII):
            raise
        if account_id.startswith(OPERATOR_PREFIX):
            return f"{account_id.removeprefix(OPERATOR_PREFIX)} (system operator)"
        return f"{account_id} (account not found)"
    return f"{account.first_name} {account.last_name}, {role_title(account.role)}, {account.email}"


def _render_audit(context: RequestContext, title: str, answer: Answer, **variables: Any) -> Response:
    result = parse_result(answer, HistoryAnswer)
    is_choosing = result.outcome == "choose"
    return context.render(
        "searches/choose.html" if is_choosing else "searches/audit.html",
        "Select the patient" if is_choosing else title,
        audit=result.audit,
        warning=result.text,
        is_choosing=is_choosing,
        is_continued=bool(_get_page_cursor(context)),
        what_happened=_describe_search,
        words=words,
        case=_get_complaint_reference(context),
        back=_build_back_link(context),
        **variables,
    )


def _describe_search(search: AuditedSearch) -> str:
    """Describe an audit entry. Its outcome is the code of a rejection, or else the state of the request."""
    action = _VIEW_LABELS.get(search.view or "") or _ACTION_LABELS[search.act]
    if search.needs_approval:  # Its outcome is today's state, which did not hold at the entry's time.
        return "Requested a report"
    if not search.outcome:
        return action
    if search.act == "refused":
        reason = REFUSAL_DESCRIPTIONS.get(search.outcome)
        return f"{action}: {reason}" if reason else action
    state_label, _tone = REQUEST_STATE_TAGS[search.outcome]
    return f"{action}: {state_label.lower()}"
