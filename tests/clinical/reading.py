"""Read a report as its users do."""

import json
import re

from frontends.fhir.response import build_parameters_response
from frontends.patient_report.page import report_page, report_summary
from messages.history_report import HistoryAnswer
from tests.helpers.records import NOW

MME, OVERLAP, MANY = "daily_mme", "opioid_with_benzodiazepine", "prescribers_and_dispensers"


def assessed(report, rule):
    """Return the result of an indicator and its highest value."""
    (one,) = (one for one in report.assessments if one.rule == rule)
    assert any(indicator.rule == rule for indicator in report.indicators or ()) == (one.result == "reached")
    return one.result, one.highest


def today(report):
    """Return today's MME, which must be complete."""
    assert report.summary.mme_is_complete
    return report.summary.active_mme


def in_order(report):
    """Return the fills in the order in which they were reported."""
    return sorted(report.fills, key=lambda fill: (fill.prescription_number, fill.filled_on))


def supplies(report):
    """Return the first and the last day of each fill, counted from today."""
    return [((one.starts_on - NOW.date()).days, (one.ends_on - NOW.date()).days) for one in in_order(report)]


def cautions(report):
    return {one.code for one in report.cautions}


def as_fhir(report):
    answer = HistoryAnswer(message_id="m", request_id="r", outcome="complete", report=report)
    return json.dumps(build_parameters_response(answer, "https://pmp.example.org"))


def says(report, pattern):
    """Return whether the page, the text or FHIR has these words."""
    forms = (re.sub(r"<[^>]+>", "", report_page(report)), report_summary(report), as_fhir(report))
    return any(re.search(pattern, " ".join(form.split()), re.IGNORECASE) for form in forms)


def assert_no_all_clear(report):
    """No form of the report gives a maximum of the MME, or says that there is no opioid (rule 93)."""
    assert assessed(report, MME)[0] != "not_reached"
    assert not says(report, r"\bno opioid\b|peak dose was [\d.,]+ MME")
    assert report.cautions
    for caution in report.cautions:
        assert json.dumps(caution.text)[1:-1] in as_fhir(report)
