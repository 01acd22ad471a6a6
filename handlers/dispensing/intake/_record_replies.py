"""Build the reply to a dispensation record that was sent in a message of its own (rule 47)."""

from collections.abc import Sequence
from functools import cache

from pydantic import JsonValue

from handlers.dispensing.checks.json_records import (
    get_dispenser_numbers,
)
from handlers.outcomes import Done, Outcome, Refuse
from messages.asap.severities import CheckRules
from messages.asap.validation_errors import ErrorCollector, Fault, Finding, Subject, pharmacy_label
from messages.dispensation import DispensationRecordSubmitted
from messages.errors import FieldFault
from messages.record_layout import translate_to_json_names


def build_faults(
    rules: CheckRules, findings: Sequence[Finding], record: DispensationRecordSubmitted
) -> Sequence[Fault]:
    """Turn a record's findings into errors and warnings that use the JSON field names. Most records have none."""
    if not findings:
        return ()
    dea, npi, ncpdp = get_dispenser_numbers(record.dispenser)
    ledger = ErrorCollector(rules)
    pharmacy = pharmacy_label(dea, ncpdp, npi)
    subject: Subject = "void" if record.status == "void" else "record"
    # ``note`` applies the program's severities, and returns None for a check that is turned off. A JSON message has no line
    # number.
    noted = [ledger.note(finding, line=0, pharmacy=pharmacy, of=subject) for finding in findings]
    return [translate_to_json_names(fault) for fault in noted if fault is not None]


def build_reply(verdict: str, faults: Sequence[Fault]) -> Outcome:
    """Refuse a record if it has an error. Otherwise return its verdict, with any warnings."""
    if not faults:
        return _build_plain_reply(verdict)
    if errors := [fault for fault in faults if fault.severity == "error"]:
        return _build_refusal(errors)
    return Done({"verdict": verdict, "warnings": [format_warning(fault) for fault in faults]})


@cache
def _build_plain_reply(verdict: str) -> Done:
    return Done({"verdict": verdict})


def _build_refusal(errors: Sequence[Fault]) -> Refuse:
    """Refuse a record for the first of its errors, and list them all."""
    first = errors[0]
    faults = (
        FieldFault(field=error.field or "", code=error.check, text=f"{error.email_message} ({error.for_vendor})")
        for error in errors
    )
    return Refuse(first.check, first.email_message, field=first.field, faults=tuple(faults))


def format_warning(fault: Fault) -> JsonValue:
    return {
        "check": fault.check,
        "check_id": fault.check_id,
        "field": fault.field,
        "text": fault.message,
        "for_vendor": fault.for_vendor,
    }
