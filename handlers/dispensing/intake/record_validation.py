"""Validate a single dispensation record without the database, for a sender who has not logged in (rule 45)."""

from pydantic import JsonValue

from handlers.dispensing.checks.json_records import RecordChecks, dispenser_findings, normalize_record
from handlers.dispensing.intake._record_replies import build_faults, build_reply, format_warning
from handlers.outcomes import Refuse
from messages.asap.severities import CheckRules
from messages.dispensation import DispensationRecordSubmitted
from messages.errors import Invalid


def validate_record(message: DispensationRecordSubmitted, rules: CheckRules) -> list[JsonValue]:
    """Return the record's warnings, or raise ``Invalid`` with the errors for which the workers would reject it."""
    record, checks = normalize_record(message), RecordChecks(rules)
    content = checks.content(record, original="", reported_at="")
    faults = build_faults(rules, [*dispenser_findings(record.dispenser), *checks.findings(record, content)], record)
    outcome = build_reply("stored", faults)
    if isinstance(outcome, Refuse):
        error = Invalid(outcome.text, field=outcome.field, faults=outcome.faults)
        error.code = outcome.code
        raise error
    return [format_warning(fault) for fault in faults]
