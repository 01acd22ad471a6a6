"""Convert the workers' reply to the FHIR response of ``$pdmp-history``, following HL7's implementation guide for PDMPs.

The response has up to two main parameters: a Bundle with the prescription history, and an OperationOutcome whose issues
carry warnings and remarks.
"""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from pydantic import JsonValue

from frontends.fhir.bundle import (
    PDMP_DEFINITIONS,
    PMIX_CODES,
    BundleBuilder,
    Json,
    build_coding,
    build_period,
    describe_patient,
    normalize_spaces,
    omit_empty,
)
from frontends.patient_report.assessments import describe_not_reached, describe_undetermined
from frontends.patient_report.fills import drug_name, group_by_product
from frontends.patient_report.gaps import (
    describe_cutoff,
    is_weak_match,
    late_pharmacies,
    list_cautions,
    list_notices,
    list_older_missing_days,
    list_similar_persons,
)
from frontends.patient_report.wording import attribute_label, describe_comparison, format_number
from messages.history_report import (
    Caution,
    Fact,
    HistoryAnswer,
    HistoryReport,
    ListedPerson,
    Similar,
)
from messages.values.date_display import format_date
from messages.values.sentences import join_with_and

_OTHER_STATES_NOTE: Final = "Other states were not searched."


class _IssueType(NamedTuple):
    severity: str
    code: str
    pmix_status: str | None


_ISSUES: Final = {
    "complete": _IssueType("information", "informational", "complete"),
    "choose": _IssueType("warning", "multiple-matches", "deferred"),
    "no-data": _IssueType("information", "informational", "no-data"),
    "disallowed": _IssueType("error", "forbidden", "disallowed"),
    "deferred": _IssueType("information", "informational", "deferred"),
    "error": _IssueType("error", "exception", "error"),
    "remark": _IssueType("information", "informational", None),
    "incomplete": _IssueType("warning", "incomplete", "error"),
    "review": _IssueType("warning", "business-rule", None),
    "timeout": _IssueType("error", "timeout", "error"),
    "throttled": _IssueType("error", "throttled", "error"),
}
"""The issue for each outcome. A remark has no PMIX status, so it does not claim that a report is complete."""
_DISTINGUISHING_FIELDS: Final = {
    "animal_name": "the animal's name",
    "middle_name": "the middle name",
    "gender": "gender",
    "town": "the ZIP code",
}
"""The fields in which possible patients may differ, each with what the client must send to select one of them."""


def build_issue(outcome: str, text: str) -> Json:
    """Return one issue of an OperationOutcome."""
    severity, code, status = _ISSUES[outcome]
    details: Json = {"coding": [build_coding(f"{PMIX_CODES}StatusCode", status)]} if status else {}
    return omit_empty(severity=severity, code=code, details=details, diagnostics=normalize_spaces(text))


def build_outcome_response(outcome: str, text: str) -> Json:
    """Return an answer without any history."""
    return {"resourceType": "Parameters", "parameter": [_outcome_parameter([build_issue(outcome, text)])]}


def build_parameters_response(
    answer: HistoryAnswer, source: str, *, lists_persons: bool = False, link: str = ""
) -> Json:
    """Convert the workers' reply to a Parameters resource. ``source`` is the URL of this server.

    ``lists_persons`` adds the possible and similar patients, in parameters that the HL7 guide does not define. ``link`` is the
    portal page on which the user can choose a patient.
    """
    report = answer.report
    parameters = _explain_missing_report(answer, link) if report is None else _report_parameters(answer, report, source)
    if lists_persons:
        persons = answer.persons if report is None else list_similar_persons(report, answer.persons)
        if persons:
            request_id: Json = {"name": "request-id", "valueString": answer.request_id}
            parameters = [request_id, *map(_person_parameter, persons), *parameters]
    return {"resourceType": "Parameters", "parameter": [*parameters]}


def _explain_missing_report(answer: HistoryAnswer, link: str) -> list[Json]:
    """Explain why there is no report. If several patients match, their drugs must not be shown (rule 83)."""
    text = answer.text or "No patient report is available."
    review_warning = _get_review_warning(answer)
    text = text.removesuffix(review_warning).rstrip()
    warnings = [build_issue("incomplete", text)] if answer.complete_to or answer.cautions else []
    if answer.outcome == "choose":
        outcome = _outcome_parameter([build_issue("choose", _ask_for_choice(answer.persons, link)), *warnings])
        return [{"name": "pdmp-history-link", "valueUrl": link}, outcome] if link else [outcome]
    if answer.outcome != "no-data":
        issues = [build_issue(answer.outcome, text)]
    elif warnings:
        issues = [*warnings, build_issue("remark", _OTHER_STATES_NOTE)]
    else:
        issues = [build_issue("no-data", f"{text} {_OTHER_STATES_NOTE}")]
    return [_outcome_parameter([*issues, *_warn_about_review(answer)])]


def _get_review_warning(answer: HistoryAnswer) -> str:
    """Return why the search does not or may not count as a review, or an empty text (rule 105)."""
    return (answer.review.text or "") if answer.review else ""


def _warn_about_review(answer: HistoryAnswer) -> list[Json]:
    text = _get_review_warning(answer)
    return [build_issue("review", text)] if text else []


def _ask_for_choice(persons: Sequence[ListedPerson], link: str) -> str:
    """Return the text for a search that did not identify exactly one patient."""
    text = (
        f"The search did not identify a single patient (possible matches: {len(persons)}). {_advise_on_search(persons)}"
    )
    if link:
        text += " Alternatively, the user can open the link, sign in and select the patient."
    else:
        text += " Alternatively, send list-persons to get the possible matches, and have the user select the patient."
    return f"{text} {_OTHER_STATES_NOTE}"


def _advise_on_search(persons: Sequence[ListedPerson]) -> str:
    """Tell the client which criteria would distinguish the possible patients."""
    exact_matches = [person for person in persons if person.is_exact]
    if not exact_matches:
        return "There is no exact match. Check the name and date of birth, and omit the ZIP code if the patient may have moved."
    if len(exact_matches) == 1:  # Another record has one of the other names, or the match fits several namesakes.
        return "Another record may be this patient's. If you sent several names, request each separately, without the ZIP code."
    helpful_criteria = []
    for field, criterion in _DISTINGUISHING_FIELDS.items():
        values = {getattr(person, field) for person in exact_matches}
        if len(values) > 1:
            helpful_criteria.append(criterion)
    if helpful_criteria:
        return f"To narrow the search, send {' and '.join(helpful_criteria)}."
    differing_labels: list[str] = []
    for person in exact_matches:
        if person.likeness:  # This person was compared with another, and ``differs`` names the fields that differ.
            differing_labels += map(attribute_label, person.differs or ())
    advice = "These patients have the same name and date of birth."
    if differing_labels:
        advice += f" Their records differ in {join_with_and(list(dict.fromkeys(differing_labels)))}."
    return advice


def _report_parameters(answer: HistoryAnswer, report: HistoryReport, source: str) -> list[Json]:
    """Return the Bundle and the outcome. If the history is incomplete, no issue has the status "complete" or "no-data"."""
    listed_persons = answer.persons
    notices = [text for text in list_notices(report) if text != _get_review_warning(answer)]
    warnings = [build_issue("incomplete", text) for text in _list_warnings(report, listed_persons)]
    late_warnings = [build_issue("incomplete", text) for text in _describe_late_pharmacies(report)]
    finding_outcome = "remark" if warnings or late_warnings else "complete"
    information = [build_issue("remark", text) for text in _list_remarks(report, listed_persons)]
    information += [build_issue(finding_outcome, text) for text in (*_list_findings(report), *notices)]
    scope = f"{describe_cutoff(report)} {_OTHER_STATES_NOTE}"
    if report.fills:
        issues = [*warnings, *_warn_about_review(answer), *information, build_issue("remark", scope), *late_warnings]
        return [_data_parameter(report, source), _outcome_parameter(issues)]
    # No pharmacy is late here, because a report's pharmacies are those of its fills.
    period = f"from {format_date(report.period.from_on)} to {format_date(report.period.to_on)}"
    no_fills = build_issue("remark" if warnings else "no-data", f"No fills were found {period}. {scope}")
    return [_outcome_parameter([*warnings, *_warn_about_review(answer), no_fills, *information])]


def _data_parameter(report: HistoryReport, source: str) -> Json:
    period: Json = {
        "url": f"{PDMP_DEFINITIONS}activity-period-extension",
        "valuePeriod": build_period(report.period.from_on, report.period.to_on),
    }
    return {"extension": [period], "name": "pdmp-history-data", "resource": BundleBuilder(report, source).bundle()}


def _describe_late_pharmacies(report: HistoryReport) -> Iterator[str]:
    for late in late_pharmacies(report):
        if reported_to := late.pharmacy.reported_to:
            yield f"Reporting by {late.pharmacy.name} is incomplete after {format_date(reported_to)}."


def _outcome_parameter(issues: list[Json]) -> Json:
    return {"name": "outcome", "resource": {"resourceType": "OperationOutcome", "issue": [*issues]}}


def _list_warnings(report: HistoryReport, listed_persons: Sequence[ListedPerson]) -> Iterator[str]:
    for caution in list_cautions(report, listed_persons):
        label = "Not assessed" if caution.code in ("unknown_drug", "unknown_dose") else "Applies to"
        yield _append_fill_references(caution, label, report)
    if undetermined_indicators := describe_undetermined(report):
        yield f"Unable to determine: {' '.join(undetermined_indicators)}"


def _list_remarks(report: HistoryReport, listed_persons: Sequence[ListedPerson]) -> Iterator[str]:
    """Yield what is not a warning: neutral facts, older missing days, and weak matches, which are named only on request."""
    yield from (_append_fill_references(fact, "Applies to", report) for fact in report.facts or ())
    yield from list_older_missing_days(report)
    for person in filter(is_weak_match, list_similar_persons(report, listed_persons)):
        text = "A similar record probably belongs to a different person and is not included."
        yield f"{text} {describe_comparison(person)}".rstrip()


def _append_fill_references(statement: Caution | Fact, label: str, report: HistoryReport) -> str:
    """Return a statement's text, followed by the drugs and the resource IDs of the fills that it is about."""
    products = []
    for fills in group_by_product(fill for fill in report.fills if fill.no in statement.fills):
        references = ", ".join(f"MedicationDispense-{fill.no}" for fill in fills)
        products.append(f"{drug_name(fills[0])} ({references})")
    return f"{statement.text} {label}: {', '.join(products)}." if products else statement.text


def _list_findings(report: HistoryReport) -> Iterator[str]:
    if report.fills and (mme := report.summary.active_mme):
        yield f"Active today: {'' if report.summary.mme_is_complete else 'at least '}{format_number(mme)} MME/day."
    if report.fills and (sentences := describe_not_reached(report)):
        yield f"Below threshold, based on these fills: {' '.join(sentences)}"


def _person_parameter(person: ListedPerson | Similar) -> Json:
    """Return a possible or similar patient, with the number by which the user can choose them."""
    address: list[JsonValue] = [{"city": person.town}] if person.town else []
    if isinstance(person, ListedPerson) and person.addresses:
        address = [omit_empty(text=person.addresses[0], city=person.town)]
    patient = omit_empty(resourceType="Patient", **describe_patient(person, person.gender), address=address)
    parts: list[JsonValue] = [{"name": "no", "valuePositiveInt": person.no}, {"name": "patient", "resource": patient}]
    if person.likeness:
        parts.append({"name": "likeness", "valueCode": person.likeness})
    parts += [{"name": "agrees", "valueString": field_label} for field_label in person.agrees or ()]
    parts += [{"name": "differs", "valueString": field_label} for field_label in person.differs or ()]
    return {"name": "person", "part": parts}
