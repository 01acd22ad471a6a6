"""Show the answer to a request for a history, whichever page asked."""

from __future__ import annotations

import secrets
from typing import Final

from starlette.responses import Response

from handlers.patients.names import letters_of
from messages.answer import Answer
from messages.history import Criteria
from messages.history_report import HistoryAnswer, HistoryReport
from workers.patient_report import embedded, fills, gaps, wording
from workers.portal import cached_pages
from workers.portal.request_context import Visit, result_of
from workers.portal.routing import Audience
from workers.server_common.guard import policy_with_style

SEARCHERS: Final[tuple[Audience, ...]] = ("search", "cases", "administer")
"""Who is offered the pages of histories."""


def show_answer(visit: Visit, answer: Answer, *, is_reopened: bool = False) -> Response:
    """Return the report, or go to the page of the request."""
    result = answer.result or {}
    if result.get("outcome") == "deferred":
        return visit.redirect(f"/requests/{result['request_id']}", "We have your request.")
    opened = result_of(answer, HistoryAnswer)
    if opened.report is None:
        return visit.redirect(f"/requests/{opened.request_id}")
    return show_report(visit, opened, opened.report, "history/report.html", is_reopened=is_reopened)


def show_report(
    visit: Visit, opened: HistoryAnswer, report: HistoryReport, template: str, *, is_reopened: bool = False
) -> Response:
    """Return the report of an answer. ``template`` is the page around a patient's report."""
    visit.bookmark = f"report {opened.request_id}"
    if report.subject:
        return _show_fills(visit, opened, report, is_reopened=is_reopened)
    nonce = secrets.token_urlsafe(16)
    response = visit.render(
        template,
        "Prescription history",
        article=embedded.report_article(opened, add_form="" if is_reopened else "add"),
        running_head=embedded.running_head(report),
        nonce=nonce,
        searched=_other_than_found(report),
        answer=opened,
        is_reopened=is_reopened,
    )
    response.headers.update(policy_with_style(nonce))
    return response


async def way_back(visit: Visit, request_id: str) -> tuple[str, str]:
    """Return the label and address of a link to the request's report, or to the request if no report is open."""
    if report := await cached_pages.bookmarked(visit, f"report {request_id}"):
        return "Back to the report", report
    return "Back to the request", f"/requests/{request_id}"


def _other_than_found(report: HistoryReport) -> str:
    """Return whom the user asked for, if no record is written so. The search also finds swapped names and typing errors."""
    asked, patient = report.criteria, report.patient
    if asked is None or patient is None:
        return ""
    people: list[Criteria | wording.Named] = [asked, patient, *patient.identities]
    typed, *found = ((letters_of(one.first_name), letters_of(one.last_name), one.date_of_birth) for one in people)
    return "" if typed in found else f"{asked.first_name} {asked.last_name}, born {wording.inline(asked.date_of_birth)}"


def _show_fills(visit: Visit, answer: HistoryAnswer, report: HistoryReport, *, is_reopened: bool) -> Response:
    """Return the report about a prescriber or a pharmacy."""
    return visit.render(
        "history/fills.html",
        "Prescriptions filled",
        report=report,
        text=answer.text,
        cautions=gaps.cautions_of(report),
        included=gaps.included(report),
        notices=gaps.notices_of(report),
        patients={one.no: one for one in report.patients or ()},
        pharmacies={one.no: one for one in report.pharmacies},
        words=wording,
        fills=fills,
        is_reopened=is_reopened,
    )
