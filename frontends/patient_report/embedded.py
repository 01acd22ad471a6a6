"""Render a patient report inside another site's page.

Its stylesheet is scoped, so it does not affect the rest of the page, apart from the classes in ``_UNSCOPED_SELECTORS``.
"""

import re
from collections.abc import Mapping
from datetime import tzinfo
from functools import cache
from typing import Final

from markupsafe import Markup

from frontends.patient_report.page import environment, environment_without_summary
from frontends.patient_report.view import build_view
from frontends.patient_report.wording import with_time_zone
from messages.history_report import HistoryAnswer, HistoryReport
from notifier.styles import theme

_SELECTORS: Final = re.compile(r"(?:^|(?<=[{}]))\s*([^{}@;]+)\{")
"""The selectors before each rule. Our style sheets have no keyframes, and no commas within a selector."""
_RESET: Final = ".report :where(:not(svg,svg *,button)){all:revert}"
"""Reverts the host site's styles. SVG elements are exempt, because their coordinates are styles too."""
_UNSCOPED_SELECTORS: Final = (".shade", ".m", ".t")
"""Each lane of the timeline copies these shapes with ``<use>``, and a copy has no ancestors for a selector."""
_ARTICLE: Final = Markup('<article class="report">{}{}</article>')
_DIVIDED_ARTICLE: Final = Markup('<article><div class="report">{}{}</div>{}<div class="report">{}</div></article>')
"""The controls stand between two parts of the report, so that they keep the site's styles."""


def report_article(
    answer: HistoryAnswer, *, add_form: str = "", zone: tzinfo | None = None, controls: Markup | None = None
) -> Markup:
    """Return the report in a reply as an HTML article.

    ``add_form`` is the ID of the HTML form whose field ``persons`` adds a similar patient's records to the report.
    ``zone`` is the program's time zone. Without it, times are shown without the zone's name. ``controls`` are the
    site's own buttons. They follow the summary, so that the reader passes all of its warnings first.
    """
    report = answer.report
    assert report is not None, "the caller shows other answers itself"
    if zone is not None:
        report = with_time_zone(report, zone)
    # In the templates, ``v`` is the view model and ``r`` the report. ``answer.persons`` are the similar patients.
    variables = {"v": build_view(report, answer.persons), "r": report, "animal": answer.animal, "add_form": add_form}
    heading = _render("heading.html", variables)
    if controls is None:
        return _ARTICLE.format(heading, _render("content.html", variables))
    summary = _render("summary.jinja", variables)
    details = _render("content.html", variables, omits_summary=True)
    return _DIVIDED_ARTICLE.format(heading, summary, controls, details)


def running_head(report: HistoryReport) -> Markup:
    """Return the CSS that prints the patient's name on each page. It must stand in the page, and never in a cached file."""
    return _render("running_head.css", {"r": report})


@cache
def stylesheet() -> str:
    """Return the report's CSS, limited to its article."""
    rules = theme() + str(_render("page.css", {}) + _render("report.css", {}))
    return _RESET + _SELECTORS.sub(_scope_selector_list, rules)


def _scope_selector_list(match: re.Match[str]) -> str:
    selectors = [_scope_selector(selector.strip()) for selector in match[1].split(",")]
    return ",".join(selectors) + "{"


def _scope_selector(selector: str) -> str:
    if selector in _UNSCOPED_SELECTORS:
        return selector
    return ".report" if selector in (":root", "body") else f".report {selector}"


def _render(name: str, variables: Mapping[str, object], *, omits_summary: bool = False) -> Markup:
    """Render a template. ``omits_summary`` leaves out the summary that ``content.html`` begins with."""
    templates = environment_without_summary() if omits_summary else environment()
    return Markup(templates.get_template(name).render(variables))  # noqa: S704 - the templates escape what they place
