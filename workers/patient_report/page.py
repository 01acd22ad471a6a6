"""Render the pages. Each is one file without scripts, fonts or addresses, so it also works from a disk."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache
from typing import Final

from jinja2 import Environment, PackageLoader, StrictUndefined

from handlers.patients.names import letters_of
from messages.history import Animal, Criteria
from messages.history_report import HistoryAnswer, HistoryReport, ListedPerson
from messages.values.role_titles import role_title
from messages.values.sentences import joined
from notifier.styles import PROGRAMME_NAME, theme
from workers.patient_report import assessments, fills, gaps, wording
from workers.patient_report.timeline import DAY, percent
from workers.patient_report.view import view

_FILTERS: Final = (
    "short",
    "inline",
    "brief",
    "long",
    "number",
    "within",
    "sex",
    "readable",
    "phone",
    "zip_code",
    "css_text",
    "breakable",
    "full_name",
    "patient_name",
    "comparison",
    "among_listed",
)
_FILL_FILTERS: Final = ("has_days", "has_end", "is_treatment", "is_doubted", "kind", "daily_dose", "earliness", "twice")

_TITLES: Final = {"choose": "Which patient is it?", "no-data": "Nobody found"}


@cache
def environment() -> Environment:
    """Return the templates of the report, with their filters."""
    made = Environment(
        loader=PackageLoader("workers.patient_report"),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    made.filters |= {name: getattr(wording, name) for name in _FILTERS}
    made.filters |= {"drug": fills.drug_name, "amount": fills.amount, "dose": fills.dose, "percent": percent}
    made.filters |= {name: getattr(fills, name) for name in _FILL_FILTERS}
    made.filters["role_title"] = role_title
    made.tests["weak"] = gaps.is_weak
    made.globals |= {"not_reached": assessments.not_reached, "cannot_tell": assessments.cannot_tell}
    made.globals |= {
        "notices_of": gaps.notices_of,
        "included": gaps.included,
        "span": wording.span,
        "count": wording.count,
        "DAY": DAY,
        "theme": theme,
        "differences": differences,
    }
    return made


@cache
def _plain_environment() -> Environment:
    return environment().overlay(autoescape=False)


def report_page(
    report: HistoryReport,
    listed: Sequence[ListedPerson] = (),
    animal: Animal | None = None,
    *,
    programme_name: str = PROGRAMME_NAME,
) -> str:
    """Return the report as an HTML page. ``listed`` and ``animal`` are what its answer says beside it."""
    template = environment().get_template("report.html")
    return template.render(v=view(report, listed), r=report, animal=animal, programme_name=programme_name)


def answer_page(
    answer: HistoryAnswer, criteria: Criteria, account: str, *, programme_name: str = PROGRAMME_NAME
) -> str:
    """Return any answer as an HTML page: the report, a list of persons without drugs, or how to find the patient."""
    if answer.report is not None:
        return report_page(answer.report, answer.persons, answer.animal, programme_name=programme_name)
    title = _TITLES.get(answer.outcome, "There is no report")
    template = environment().get_template("search.html")
    return template.render(a=answer, c=criteria, account=account, title=title, programme_name=programme_name)


def differences(one: ListedPerson, criteria: Criteria) -> str:
    """Say what is another one than the user asked for: first name and birth date."""
    names = {"first_name": "first name", "last_name": "last name", "date_of_birth": "birth date"}
    found = [
        shown
        for name, shown in names.items()
        if letters_of(str(getattr(one, name))) != letters_of(str(getattr(criteria, name)))
    ]
    other = "middle name, sex or ZIP code" if one.animal_name is None else "animal or owner"
    return joined(found or (() if one.likeness else one.differs) or [other])


def report_summary(report: HistoryReport, listed: Sequence[ListedPerson] = (), animal: Animal | None = None) -> str:
    """Return the top of the page as text: the patient, what is active, and what to look at."""
    template = _plain_environment().get_template("summary.jinja")
    text = template.render(v=view(report, listed), r=report, animal=animal, markup="markup.txt")
    return text.replace("\u00a0", " ").strip()
