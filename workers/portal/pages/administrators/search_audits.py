"""Audit the searches of one user, or those for one patient, and print them for a referral."""

from __future__ import annotations

import re
from datetime import timedelta
from typing import Any, Final

from starlette.exceptions import HTTPException
from starlette.responses import Response

from messages.answer import Answer
from messages.history import HistoryPatientAudited, HistoryUserAudited
from messages.history_report import AuditedSearch, HistoryAnswer
from messages.lists.accounts import ListedAccount
from messages.values.role_titles import role_title
from workers.patient_report import wording as words
from workers.portal.fields import Date, Field, Group, Text
from workers.portal.forms import Form
from workers.portal.pages.clinicians.requests import STATES
from workers.portal.pages.clinicians.search import PATIENT
from workers.portal.request_context import Visit, result_of
from workers.portal.routing import page

_USUAL_PERIOD: Final = timedelta(days=365)
_CASE: Final = re.compile(r"C[0-9-]{4,20}")
_ACTS: Final = {
    "search": "Search",
    "activity": "List of fills",
    "copy": "Patient's own copy",
    "released": "Got the report of an earlier search",
    "reopened": "Opened an earlier answer again",
    "refused": "Refused",
    "query": "Viewed the record in another program",
    "user_audit": "Audit of a user's searches",
    "patient_audit": "Audit of who looked",
}
REFUSALS: Final = {
    "account_not_active": "searched without an active account",
    "field_missing": "sent an incomplete request",
    "no_active_case": "searched without an open case",
    "no_name": "searched for something that is not a name",
    "no_numbers": "asked for own fills without a DEA number or NPI",
    "no_queries": "searched in a role that may not search",
    "not_a_birth_date": "gave an impossible birth date",
    "not_a_delegate": "named a supervisor without being a delegate",
    "not_an_administrator": "asked for what only administrators get",
    "not_approved": "asked for a report that was not approved",
    "not_linked": "searched for somebody who is not their supervisor",
    "not_treating": "searched from a chart in a role that treats no patients",
    "number_of_another": "used another prescriber's number",
    "own_account": "tried to audit their own searches",
    "own_fills_only": "asked for the fills of others",
    "period_not_possible": "gave an impossible period",
    "request_unknown": "asked for a request that is not theirs",
    "supervisor_missing": "searched without naming a supervisor",
    "too_many": "went over the limit of searches",
    "training_missing": "searched before their training",
    "user_unclear": "searched with numbers that fit several accounts",
}
"""What a user did whose search was refused, by the refusal's code."""


@page("/admin/searches", "administer")
async def choose_audit(visit: Visit) -> Response:
    """Offer both audits."""
    return visit.render("searches/start.html", "Who looked")


@page("/admin/searches/by", "administer")
async def find_user(visit: Visit) -> Response:
    """Find the account to audit, also a closed one."""
    missing = {"missing": "Enter a name, an e-mail address or a number."}
    search = Text("search", "Name, e-mail address or number", hint="Part of a name is enough.", errors=missing)
    form = Form(visit, search, button="Find the user", name="search")
    found = await form.search("accounts") if form.is_valid else None
    return visit.render(
        "searches/users.html", "Searches by one user", form=form, found=found, case=_case(visit), back=_back(visit)
    )


@page("/admin/searches/by/{account_id}", "administer")
async def user_searches(visit: Visit) -> Response:
    """Ask for period and reason, and show the searches by a user and for that user."""
    account_id = visit.path["account_id"]
    if account_id == visit.user.id:
        paragraphs = ["Another administrator must do it. Your own searches are under “Earlier requests”."]
        link = ("Earlier requests", "/requests")
        return visit.render(
            "message.html", "You cannot audit yourself", paragraphs=paragraphs, link=link, back=_back(visit)
        )
    who = await _user(visit, account_id)
    form = _form(visit)
    if answer := await form.send(HistoryUserAudited, account_id=account_id, before=_before(visit)):
        return _show(visit, "Searches by one user", answer, user_audited=who, account_id=account_id)
    lead = f"See the searches by this user, and those that delegates made for them: {who}."
    return visit.render("form.html", "Searches by one user", form=form, lead=lead, back=_back(visit))


@page("/admin/searches/patient", "administer")
async def patient_searches(visit: Visit) -> Response:
    """Ask for patient, period and reason, and show who looked. The buttons of a choice post the form again with a ``person``."""
    form = _form(visit, *PATIENT)
    person = visit.posted.get("person")
    patient_ids = [] if person == "none" else [person] if person else None
    if answer := await form.send(HistoryPatientAudited, patient_ids=patient_ids, before=_before(visit)):
        typed = dict(visit.posted.without_secrets("_token", "_form", "_id", "_list", "_after", "person"))
        return _show(visit, "Who looked at one patient", answer, asked=form.message_fields()["patient"], typed=typed)
    lead = "See who got this patient's records, and who searched for the name."
    return visit.render("form.html", "Who looked at one patient", form=form, lead=lead, back=_back(visit))


def _form(visit: Visit, *fields: Field) -> Form:
    case = _case(visit)
    last_day = {
        "missing": "Enter the last day.",
        "not_valid": "The last day cannot be before the first.",
        "period_not_possible": "The last day cannot be in the future.",
    }
    form = Form(
        visit,
        *fields,
        Group(
            "When the searches were made",
            Date("period.from_on", "First day", hint="", errors={"missing": "Enter the first day."}),
            Date("period.to_on", "Last day", hint="", errors=last_day),
        ),
        Text(
            "reason",
            "Reason",
            hint="It is stored under your name, and printed with the list.",
            rows=3,
            errors={"missing": "Enter the reason for this audit."},
        ),
        button="Show the searches",
        name="search",
        initial={
            "period.from_on": visit.today - _USUAL_PERIOD,
            "period.to_on": visit.today,
            "reason": f"Report of misuse {case}" if case else None,
        },
        errors={"own_account": "This was your own account. Another administrator must audit it."},
    )
    first, last = form.values.get("period.from_on"), form.values.get("period.to_on")
    if first and last and last < first:
        form.fail(last_day["not_valid"], "period.to_on")
    return form


def _case(visit: Visit) -> str:
    """Return the reference of the misconduct case whose page led here, if one did."""
    reference = visit.request.query_params.get("case", "")
    return reference if _CASE.fullmatch(reference) else ""


def _back(visit: Visit) -> tuple[str, str]:
    case = _case(visit)
    return (f"Back to report {case}", f"/admin/conduct/{case}") if case else ("Who looked", "/admin/searches")


def _before(visit: Visit) -> str | None:
    return visit.posted.get("_after") or None


async def _user(visit: Visit, account_id: str) -> str:
    """Return who has this id. A refused stranger has no account, and is recorded under the number that was sent."""
    try:
        account = await visit.read_one("accounts", ListedAccount, account_id)
    except HTTPException:
        if not re.fullmatch(r"[A-Za-z0-9][\w.:-]{0,63}", account_id, re.ASCII):
            raise
        return f"{account_id} (no such account)"
    return f"{account.first_name} {account.last_name}, {role_title(account.role)}, {account.email}"


def _show(visit: Visit, title: str, answer: Answer, **facts: Any) -> Response:
    opened = result_of(answer, HistoryAnswer)
    is_choosing = opened.outcome == "choose"
    return visit.render(
        "searches/choose.html" if is_choosing else "searches/audit.html",
        "Which patient is it?" if is_choosing else title,
        audit=opened.audit,
        warning=opened.text,
        is_choosing=is_choosing,
        is_continued=bool(_before(visit)),
        what_happened=_what_happened,
        words=words,
        case=_case(visit),
        back=_back(visit),
        **facts,
    )


def _what_happened(search: AuditedSearch) -> str:
    outcome = search.outcome or ""
    result = REFUSALS.get(outcome) if search.act == "refused" else outcome and STATES[outcome][0].lower()
    return f"{_ACTS[search.act]}: {result}" if result else _ACTS[search.act]
