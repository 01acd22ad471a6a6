"""Print the workers' replies, including the status reports of files (rules 46, 47)."""

import json as jsonlib
from collections.abc import Mapping

from frontends.cli.output import (
    display_zone,
    format_stored_date,
    print_line,
    print_table,
    print_wrapped,
)
from messages.answer import Answer
from messages.values.date_display import format_datetime

Report = Mapping[str, object]
"""A status report, or one of its rows, as JSON."""


def print_reply(name: str, answer: Answer) -> None:
    """Print the workers' reply to the file or message ``name``, and what to do next."""
    if answer.result is not None and "pharmacies" in answer.result:  # The reply to a single record has no report.
        print_status_report(name, answer.result)
        return
    text = f" {answer.text}" if answer.text else ""
    code = f" ({answer.code})" if answer.code else ""
    result = f" {jsonlib.dumps(answer.result)}" if answer.result else ""
    print_wrapped(f"{name}: {replace_underscores(answer.status)}.{text}{code}{result}")
    for error in answer.faults:
        print_wrapped(f"{error.field}: {error.text} ({error.code})", indent="  ", rest="    ")
    if answer.until is not None:
        print_line(
            f"  The message is deferred until {format_datetime(answer.until, display_zone.get())} at the latest. Run "
            f"`pmp trace {answer.message_id}` for details."
        )
    if answer.status == "failed":
        print_line("An operator needs to review this message. See `pmp dead-letters list`.")


def print_status_report(name: str, report: Report) -> None:
    """Print a file's status report: the status, the counts for each pharmacy, and the validation errors."""
    pharmacies = _get_report_rows(report, "pharmacies")
    source = (
        f"ASAP {report['version']}, transaction {report['transaction']}" if report["version"] else "no ASAP version"
    )
    status = replace_underscores(report.get("status", "accepted"))
    print_wrapped(f"{name}: {status}. {report.get('text', '')} ({source})")
    if "voided" in report:
        print_line(f"  records voided: {report['voided']}, transactions not found: {report['voids_not_found']}")
    if pharmacies:
        keys = list(pharmacies[0])
        titles = [replace_underscores(key) for key in keys]
        print_table("Records by pharmacy", titles, [[pharmacy[key] for key in keys] for pharmacy in pharmacies])
    _print_validation_errors(report, with_pharmacy=len(pharmacies) > 1)


def _print_validation_errors(report: Report, *, with_pharmacy: bool) -> None:
    """Print the errors for the pharmacy's staff, and then again in technical terms for its software vendor."""
    errors = _get_report_rows(report, "faults")
    for error in errors:
        location = _describe_location(error, with_pharmacy=with_pharmacy)
        print_wrapped(f"{error['check']} {error['severity']}{location}: {error['message']}", indent="  ", rest="    ")
    total = report.get("faults_total")
    if isinstance(total, int) and total > len(errors):
        print_line(f"  … and {total - len(errors)} more.")
    if errors:
        print_line("For the software vendor:")
    for error in errors:
        print_line(f"  {error['check']} {error.get('for_vendor', '')}")


def _describe_location(error: Report, *, with_pharmacy: bool) -> str:
    location = ""
    if with_pharmacy and error.get("pharmacy"):
        location += f", {error['pharmacy']}"
    if error.get("prescription"):
        location += f", prescription {error['prescription']}"
        if error.get("fill_date"):
            location += f", filled {format_stored_date(str(error['fill_date']))}"
    return location


def _get_report_rows(report: Report, name: str) -> list[Report]:
    value = report.get(name)
    return [row for row in value if isinstance(row, Mapping)] if isinstance(value, list | tuple) else []


def replace_underscores(name: object) -> str:
    """Return a status or a key as words."""
    return str(name).replace("_", " ")
