"""Render a patient report, or the result of a search without one, as HTML or plain text.

Each page is a single file without scripts, fonts or external URLs, so it also works from a disk. In the templates,
``r`` is the report, ``v`` its view model, ``a`` the reply to the search and ``c`` the search criteria.
"""

from collections.abc import Callable, Sequence
from functools import cache
from typing import Final

from jinja2 import ChoiceLoader, DictLoader, Environment, PackageLoader, StrictUndefined

from frontends.patient_report import assessments, fills, gaps, wording
from frontends.patient_report.timeline import DAY, format_percent
from frontends.patient_report.view import build_view
from handlers.patients.names import SUFFIXES, all_words, parse_generation
from messages.history import Animal, Criteria, OtherName
from messages.history_report import HistoryAnswer, HistoryReport, ListedPerson
from messages.values.role_titles import role_title
from messages.values.sentences import join_with_and
from messages.values.typed import format_phone, is_ten_digit_phone
from notifier.styles import PROGRAMME_NAME, theme

_FILTERS: Final[dict[str, Callable[..., object]]] = {
    "short": wording.format_table_date,
    "inline": wording.format_inline_date,
    "full_date": wording.format_full_date,
    "clock": wording.format_clock_time,
    "timestamp": wording.format_timestamp,
    "brief": wording.format_month_day,
    "long": wording.format_date_without_current_year,
    "number": wording.format_number,
    "within": wording.lowercase_drug_name,
    "sex": wording.sex,
    "readable": wording.readable,
    "phone": format_phone,
    "can_dial": is_ten_digit_phone,
    "reported": gaps.describe_reported_days,
    "zip_code": wording.zip_code,
    "css_text": wording.css_text,
    "breakable": wording.breakable,
    "full_name": wording.full_name,
    "patient_name": wording.patient_name,
    "comparison": wording.describe_comparison,
    "among_listed": wording.among_listed,
    "drug": fills.drug_name,
    "amount": fills.amount,
    "dose": fills.format_mme_cell,
    "has_days": fills.has_days,
    "has_end": fills.has_known_end,
    "is_superseded": fills.is_superseded,
    "is_treatment": fills.is_treatment_methadone,
    "is_doubted": fills.has_questionable_days,
    "kind": fills.describe_product_type,
    "daily_dose": fills.describe_daily_dose,
    "earliness": fills.describe_early_refill,
    "twice": fills.describe_duplicate,
    "percent": format_percent,
    "role_title": role_title,
}
"""The template filters, by the names that the templates use."""
_GLOBALS: Final[dict[str, object]] = {
    "DAY": DAY,
    "count": wording.count,
    "describe_cutoff": gaps.describe_cutoff,
    "describe_not_reached": assessments.describe_not_reached,
    "describe_undetermined": assessments.describe_undetermined,
    "format_period": wording.format_period,
    "list_notices": gaps.list_notices,
    "theme": theme,
}

_LOADER: Final = PackageLoader("frontends.patient_report")
_TITLES: Final = {"choose": "Select a patient", "no-data": "No matching patient found"}


@cache
def environment() -> Environment:
    """Return the templates of the report, with their filters."""
    jinja = Environment(
        loader=_LOADER,
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    jinja.filters |= _FILTERS
    jinja.tests["weak"] = gaps.is_weak_match
    jinja.globals |= _GLOBALS | {"differences": describe_differences}
    return jinja


@cache
def environment_without_summary() -> Environment:
    """Return the templates for a page that places the summary itself."""
    return environment().overlay(loader=ChoiceLoader([DictLoader({"summary.jinja": ""}), _LOADER]))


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
    """Return the report as an HTML page. ``listed`` (similar patients) and ``animal`` come from the reply that carried it."""
    template = environment().get_template("report.html")
    return template.render(v=build_view(report, listed), r=report, animal=animal, programme_name=programme_name)


def answer_page(
    answer: HistoryAnswer, criteria: Criteria, account: str, *, programme_name: str = PROGRAMME_NAME
) -> str:
    """Return any answer as an HTML page: the report, a list of persons without drugs, or how to find the patient."""
    if answer.report is not None:
        return report_page(answer.report, answer.persons, answer.animal, programme_name=programme_name)
    title = _TITLES.get(answer.outcome, "No patient report is available")
    template = environment().get_template("search.html")
    return template.render(a=answer, c=criteria, account=account, title=title, programme_name=programme_name)


def report_summary(report: HistoryReport, listed: Sequence[ListedPerson] = (), animal: Animal | None = None) -> str:
    """Return the top of the report as plain text: the patient, the active prescriptions and the warnings."""
    template = _plain_environment().get_template("summary.jinja")
    # The summary's template is shared with the HTML page, and ``markup`` names its macros for plain text.
    text = template.render(v=build_view(report, listed), r=report, animal=animal, markup="markup.txt")
    return text.replace("\u00a0", " ").strip()


def _spell(value: object) -> str:
    """Return a name or date without case, accents, punctuation, spaces and a suffix such as Sr."""
    return "".join(word for position, word in enumerate(all_words(str(value))) if not (position and word in SUFFIXES))


def describe_differences(person: ListedPerson, criteria: Criteria, other_names: Sequence[OtherName] = ()) -> str:
    """Name the details in which a candidate differs from the closest searched name, such as "first name and date of birth"."""
    labels = {"first_name": "first name", "last_name": "last name", "date_of_birth": "date of birth"}

    def compare(searched: Criteria) -> list[str]:
        differing = [
            label for name, label in labels.items() if _spell(getattr(person, name)) != _spell(getattr(searched, name))
        ]
        generations = {parse_generation(f"{one.first_name} {one.last_name}") for one in (person, searched)}
        return [*differing, "suffix"] if len(generations) > 1 else differing

    searches = [criteria, *(criteria.model_copy(update=dict(name)) for name in other_names)]
    differing = min(map(compare, searches), key=len)
    if differing:
        return join_with_and(differing)
    # ``differs`` names the attributes that differ from the search. If ``likeness`` (the strength of a match with another
    # candidate) is set, it refers to that candidate instead.
    if person.differs and not person.likeness:
        return join_with_and([wording.attribute_label(name) for name in person.differs])
    return "middle name, sex or ZIP code" if person.animal_name is None else "animal or owner"
