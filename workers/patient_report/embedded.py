"""Render a report as a part of another site's page. Its styles are a file, and leave the rest of the page alone."""

from __future__ import annotations

import re
from functools import cache
from typing import Final

from markupsafe import Markup

from messages.history_report import HistoryAnswer, HistoryReport
from notifier.styles import theme
from workers.patient_report.page import environment
from workers.patient_report.view import view

_SELECTORS: Final = re.compile(r"(?:^|(?<=[{}]))\s*([^{}@;]+)\{")
_RESET: Final = ".report :where(:not(svg,svg *,button)){all:revert}"
"""Takes back the site's styles. Drawings keep theirs, because their coordinates are styles too."""
_COPIED: Final = (".shade", ".m", ".t")
"""Each lane of the timeline copies these shapes with ``<use>``, and a copy has no ancestors for a selector."""
_ARTICLE: Final = Markup('<article class="report">{}{}</article>')


def report_article(answer: HistoryAnswer, *, add_form: str = "") -> Markup:
    """Return the report of an answer. ``add_form`` is the id of the form whose field ``persons`` adds a similar person."""
    report = answer.report
    assert report is not None, "the caller shows other answers itself"
    facts = {"v": view(report, answer.persons), "r": report, "animal": answer.animal, "add_form": add_form}
    return _ARTICLE.format(_rendered("heading.html", **facts), _rendered("content.html", **facts))


def running_head(report: HistoryReport) -> Markup:
    """Return the CSS that prints the patient's name on each page. It must stand in the page, and never in a cached file."""
    return _rendered("running_head.css", r=report)


@cache
def stylesheet() -> str:
    """Return the report's CSS, limited to its article."""
    rules = theme() + str(_rendered("page.css") + _rendered("report.css"))
    return _RESET + _SELECTORS.sub(
        lambda found: ",".join(_scoped(part.strip()) for part in found[1].split(",")) + "{", rules
    )


def _scoped(selector: str) -> str:
    if selector in _COPIED:
        return selector
    return ".report" if selector in (":root", "body") else f".report {selector}"


def _rendered(name: str, **facts: object) -> Markup:
    return Markup(environment().get_template(name).render(**facts))  # noqa: S704 - the templates escape what they place
