"""A report's page, its FHIR form and its EHR view agree with the reply: in the fills, the dose, the warnings and the review."""

import re
from collections.abc import Iterator
from functools import cache
from html import unescape
from typing import Any

from starlette.requests import Request

from frontends.fhir.response import build_parameters_response
from frontends.patient_report.page import report_page
from frontends.patient_report.view import build_view
from frontends.portal.launch.keys import LaunchKeys
from frontends.portal.launch.request_context import LaunchContext
from frontends.portal.pages.clinicians.history_replies import show_report
from frontends.portal.site import PortalSettings, Site
from frontends.servers.portal import portal_settings
from messages.history_report import HistoryAnswer, HistoryReport
from messages.session import SignedIn
from messages.values.date_display import format_date
from tests.helpers.site import SEALING_KEY
from tests.promises.checks import Breaches
from tests.promises.sight import Sight
from tests.promises.world import World
from workers.settings import load_settings

_ROUNDING_MME = 0.5


async def the_page_agrees(world: World, sight: Sight) -> Breaches:
    for answer in await _list_answers(world, sight):
        if answer.report and answer.report.fills:
            for breach in _compare_text(answer.report, _strip_markup(report_page(answer.report, answer.persons))):
                yield breach


async def the_chart_agrees(world: World, sight: Sight) -> Breaches:
    """The page adds up the doses itself, for its chart and for its list of active drugs (rule 93)."""
    for report in await sight.read_reports():
        view, mme = build_view(report), report.summary.active_mme or 0
        if abs(sum(drug.mme for drug in view.active) - mme) > _ROUNDING_MME:
            yield "active drugs", mme
        highest = view.assessment("daily_mme").highest if report.fills else 0
        for step in view.steps:
            if step.first <= world.today <= step.last and abs(step.mme - mme) > _ROUNDING_MME:
                yield "today's dose", (step, mme)
            if step.first <= world.today and step.mme > highest + _ROUNDING_MME:
                yield "highest dose", (step, highest)


async def the_ehr_view_agrees(world: World, sight: Sight) -> Breaches:
    for answer in await _list_answers(world, sight):
        if not (answer.report and answer.review):
            continue
        text, review = _render_ehr_view(world, answer), answer.review
        for breach in _compare_text(answer.report, text):
            yield breach
        statements = [review.text or "review complete"]
        statements += [format_date(day) for day in (review.covers_until, review.next_due_on) if day]
        if not all(_strip_markup(statement) in text for statement in statements):
            yield "review", review


async def the_fhir_form_agrees(world: World, sight: Sight) -> Breaches:
    """EHRs are told to show only the issues that are warnings (rules 87, 93, 105)."""
    for answer in await _list_answers(world, sight):
        resources = list(_iter_resources(answer))
        issues = [issue for resource in resources for issue in resource.get("issue", ())]
        warnings = " ".join(issue["diagnostics"] for issue in issues if issue["severity"] == "warning")
        if answer.review and answer.review.text and _strip_markup(answer.review.text) not in warnings:
            yield "review", answer.review
        if "may belong to this patient" in (answer.text or "") and "may belong to this patient" not in warnings:
            yield "warning without a report", answer.text
        if not (report := answer.report):
            continue
        types = [resource["resourceType"] for resource in resources]
        if types.count("MedicationDispense") != len(report.fills):
            yield "fills", len(report.fills)
        if report.fills and types.count("DetectedIssue") != len(report.indicators or ()):
            yield "indicators", report.indicators
        for caution in report.cautions:
            if _strip_markup(caution.text) not in warnings:
                yield "caution", caution
        stated = re.search(r"Active today: (?:at least )?([\d.,]+) MME", str(issues))
        mme = float(stated[1].replace(",", "")) if stated else 0
        if abs(mme - (report.summary.active_mme or 0)) > _ROUNDING_MME:
            yield "dose", (mme, report.summary)


async def _list_answers(world: World, sight: Sight) -> list[HistoryAnswer]:
    """Return the replies to a pharmacist now, and the last two that the story's users got."""
    current = [found.answer for found in (await sight.search_all_names()).values()]
    return current + [search.answer for search in world.diary.searches[-2:]]


def _compare_text(report: HistoryReport, text: str) -> Iterator[tuple[str, Any]]:
    for fill in report.fills:
        if fill.prescription_number not in text:
            yield "fills", fill.prescription_number
    for caution in report.cautions:
        # The page says in its own words that a period is past.
        if caution.code != "past_period" and _strip_markup(caution.text) not in text:
            yield "caution", caution


def _strip_markup(html: str) -> str:
    return " ".join(unescape(re.sub("<[^>]+>", "", html)).split())


def _iter_resources(answer: HistoryAnswer) -> Iterator[dict[str, Any]]:
    for parameter in build_parameters_response(answer, "https://pmp.example.org")["parameter"]:
        yield parameter["resource"]
        yield from (entry["resource"] for entry in parameter["resource"].get("entry", ()))


@cache
def _load_portal_settings() -> PortalSettings:
    return portal_settings(load_settings(sealing_keys={"k1": SEALING_KEY}))


def _render_ehr_view(world: World, answer: HistoryAnswer) -> str:
    """Return the text of the report that a launch shows. Its user has no permissions (rule 123)."""
    site = Site(_load_portal_settings(), None, world.clock)
    request = Request({"type": "http", "headers": [], "path": "/", "query_string": b""})
    user = SignedIn(holder="account", id="Ada", name="Ada", address="ada@example.org", seconds_left=900)
    context = LaunchContext(site, request, visitor=user, keys=LaunchKeys.new(site, request, "ehr"))
    return _strip_markup(show_report(context, answer, answer.report, "launch/report.html").body.decode())


PROMISES = (the_page_agrees, the_chart_agrees, the_ehr_view_agrees, the_fhir_form_agrees)
