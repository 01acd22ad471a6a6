"""Email the status report of a submission: choose each recipient's notice, and fill in its variables (rules 46, 47)."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from pydantic import JsonValue

from handlers.context import HandlerContext
from handlers.dispensing.checks.apply_checks import CheckedSubmission
from handlers.dispensing.checks.parsing import ParsedSubmission
from handlers.dispensing.checks.register_checks import PharmacyRegistration
from handlers.dispensing.feedback._missing_data import find_named_dispensers
from handlers.dispensing.feedback._report_parts import restrict_report
from handlers.dispensing.feedback.report_recipients import find_report_recipients
from handlers.dispensing.registry.contact_access import ContactAdvice
from handlers.program.dates import format_local_datetime
from messages.asap.form_messages import format_form_error
from messages.asap.report import FileReport, PharmacyCounts, needs_review
from messages.asap.validation_errors import Fault, sanitize_identifier, split_faults
from messages.asap.values import Pharmacy
from messages.dispensation import DispensationFileUploaded
from messages.message import normalize_address
from store.dispensing.dispensations import Counts
from store.dispensing.dispensers import Dispenser

_ROWS_MAX: Final = 5000
"""A notice cannot have more rows (notifier/template_variables.py). So many faults make an attachment of about 3 MB."""
type _Variables = dict[str, JsonValue]


async def mail_reports(
    context: HandlerContext[Any, Any],
    read: ParsedSubmission,
    checked: CheckedSubmission,
    counts: Sequence[Counts],
    *,
    sources: Sequence[PharmacyRegistration],
    file_name: str,
    contact: str = "",
) -> None:
    """Email each recipient their part of the report on the parsed submission ``read`` (rules 46, 47).

    ``counts`` says what became of each pharmacy's records, and ``sources`` has each one's entry in the register of
    dispensers. ``contact`` is the person who uploaded the file, if any.
    """
    named = await find_named_dispensers(context, read, contact) if read.salvaged else ()
    emails = _ReportEmails(context, read, checked, counts, sources, file_name, [*dict.fromkeys(filter(None, named))])
    recipients = await find_report_recipients(context, read, sources, uploader=contact)
    # A sender's address in the settings is no pharmacy's contact, so its files need no query.
    sender_address = context.programme.submitters.get(context.envelope.sender)
    advice = await ContactAdvice.load(context, [address for address in recipients if address != sender_address])
    for address, pharmacy_indexes in recipients.items():
        emails.send(address, pharmacy_indexes, advice)


@dataclass(frozen=True, slots=True)
class _ReportEmails:
    """What the emails about one submission are made from. ``counts`` and ``registrations`` have an item for each pharmacy."""

    context: HandlerContext[Any, Any]
    submission: ParsedSubmission
    checked: CheckedSubmission
    counts: Sequence[Counts]
    registrations: Sequence[PharmacyRegistration]
    file_name: str
    named: Sequence[Dispenser]
    """The registered pharmacies that a failed file names, if its sender may report for them."""

    def send(self, address: str, indexes: Sequence[int], advice: ContactAdvice) -> None:
        """Email the part of the report that is about the pharmacies with these indexes."""
        context, full_report = self.context, self.checked.report
        if _is_one_fill(context, full_report):
            fill = _describe_fill(context, self.submission, full_report, self.counts)
            context.notify("submission.fill_report", address, fill | self._count_unmatched(indexes))
            return

        file = _describe_file(context, self.file_name, full_report.transaction) | advice.variables_for(address)
        zero_reports = _list_zero_reports(self.submission, self.checked, indexes)
        rejected_voids = sum(self.checked.rejected_void_counts[index] for index in indexes)
        report = restrict_report(full_report, indexes, zero_reports=len(zero_reports), rejected_voids=rejected_voids)
        if report.form == "failed":
            context.notify(
                "submission.failed", address, file | _describe_faults(report) | self._name_pharmacies(address)
            )
        elif _is_plain_zero_report(report):
            context.notify("submission.zero_report", address, file | _limit_pharmacies(zero_reports))
        else:
            variables = file | _describe_faults(report) | self._describe_status(report, indexes)
            variables.setdefault("transaction", self.submission.control_number)  # A zero report may have no file.
            variables["zero_reports"] = zero_reports[:_ROWS_MAX]
            context.notify("submission.status_report", address, variables)

    def _name_pharmacies(self, address: str) -> _Variables:
        """Return the pharmacies of a failed file. A pharmacy's contact is told only of their own."""
        own = [one for one in self.named if normalize_address(address) in map(normalize_address, one.contacts)]
        is_sender = address == self.context.programme.submitters.get(self.context.envelope.sender)
        pharmacies = own if own and not is_sender else self.named
        return {"pharmacies": [one.name for one in pharmacies[:_ROWS_MAX]]} if pharmacies else {}

    def _describe_status(self, report: FileReport, indexes: Sequence[int]) -> _Variables:
        # A void has a single set of counts, for the whole transaction.
        own_counts = self.counts if report.form == "void" else [self.counts[index] for index in indexes]
        names = [_describe_name(self.registrations[index]) for index in indexes]
        return {
            "status": report.status,
            "text": report.text,
            **_describe_counts(report, own_counts, names),
            **_list_flags(report, self.checked),
            **self._count_unmatched(indexes),
        }

    def _count_unmatched(self, indexes: Sequence[int]) -> _Variables:
        count = sum(self.checked.unmatched_counts[index] for index in indexes)
        return {"unmatched_count": count} if count else {}


def _is_plain_zero_report(report: FileReport) -> bool:
    """Return whether the report is about accepted zero reports, and no stored fill contradicts them (check R36)."""
    is_contradicted = any(fault.check == "R36" for fault in report.all_faults)
    return report.form == "zero_report" and report.status == "accepted" and not is_contradicted


def _describe_file(context: HandlerContext[Any, Any], file_name: str, transaction: str | None) -> _Variables:
    """Return the template variables that identify the file, without empty ones."""
    received_at_text = format_local_datetime(context.received_at, context.policy)
    variables = {"received_at_text": received_at_text, "file_name": file_name, "transaction": transaction}
    return {name: value for name, value in variables.items() if value}


def _is_one_fill(context: HandlerContext[Any, Any], report: FileReport) -> bool:
    """Return whether the file comes from a portal form and holds one record, or a void and its replacement."""
    is_from_form = isinstance(context.message, DispensationFileUploaded) and bool(context.message.is_from_form)
    records_per_pharmacy = [block.total for block in report.pharmacies]  # A failed file may name no pharmacy.
    return is_from_form and report.form in ("records", "failed") and records_per_pharmacy in ([], [1], [2])


def _describe_fill(
    context: HandlerContext[Any, Any], submission: ParsedSubmission, report: FileReport, counts: Sequence[Counts]
) -> _Variables:
    """Return the template variables for a fill that was entered in a portal form. Its author never saw a file."""
    fill_counts = counts[0] if counts else Counts()
    # The advice has each distinct error or warning, in the wording of the portal's form.
    variables: _Variables = {
        "outcome": _choose_fill_outcome(report, fill_counts),
        "advice": list(dict.fromkeys(map(format_form_error, report.faults))),
        "entered_by": context.message.contact,
    }
    if report.needs_review:
        variables["needs_review"] = 1
    variables |= _describe_file(context, file_name="", transaction=None)
    prescriptions = [
        sanitize_identifier(content.prescription_number) for run in submission.runs for content in run.contents
    ]
    prescriptions += [fault.prescription for fault in report.faults if fault.prescription]
    if prescriptions:
        variables["prescription"] = prescriptions[-1]
    return variables


def mail_refused_fill(context: HandlerContext[Any, Any], contact: str, prescription: str, *, advice: str) -> None:
    """Tell the person who entered a fill in a portal form why it was refused before it could be checked."""
    variables: _Variables = {"outcome": "refused", "advice": [advice], "entered_by": contact}
    variables |= _describe_file(context, file_name="", transaction=None)
    context.notify("submission.fill_report", contact, variables | {"prescription": sanitize_identifier(prescription)})


def _choose_fill_outcome(report: FileReport, counts: Counts) -> str:
    if report.status != "accepted":
        return "refused"
    is_outdated = any(fault.check == "R33" for fault in report.faults)  # A newer message has changed the record.
    if not is_outdated:
        if counts.revised or (counts.stored and counts.voided):
            return "corrected"
        if counts.stored:
            return "stored"
        if counts.voided:
            return "withdrawn"
    return "unchanged"


def _list_flags(report: FileReport, checked: CheckedSubmission) -> _Variables:
    """Return the template variables that choose the email's first sentence."""
    flags = {
        "needs_review": report.needs_review,
        "was_rejected": checked.is_void_of_failed_file,
        "are_errors_closed": report.are_errors_closed,
    }
    return {name: 1 for name, is_set in flags.items() if is_set}


def _list_zero_reports(
    submission: ParsedSubmission, checked: CheckedSubmission, indexes: Sequence[int]
) -> list[JsonValue]:
    """Return the accepted zero reports of these pharmacies, each with its pharmacy and period (rule 42)."""
    rows: list[JsonValue] = []
    for zero_report in submission.zero_reports:
        if zero_report.pharmacy in indexes and zero_report.pharmacy not in checked.barred:
            identifiers = _list_identifiers(submission.pharmacies[zero_report.pharmacy])
            rows.append({**identifiers, "begins_on": zero_report.begins_on, "ends_on": zero_report.ends_on})
    return rows


def _describe_name(registration: PharmacyRegistration) -> dict[str, str]:
    """Return the registered name. The name in a file is not used, because a shifted field could hold a patient's."""
    return {"name": registration.known.name} if registration.known and not registration.is_foreign else {}


def _describe_counts(report: FileReport, counts: Sequence[Counts], names: Sequence[Mapping[str, str]]) -> _Variables:
    """Return the outcome and the counts, in total and for each pharmacy with records.

    The template variable ``in_all`` is a list with the row of totals. It is empty if there are no records.
    """
    if report.form == "void":
        (void_counts,) = counts
        outcome = "void_unknown" if void_counts.voids_not_found else "voided"
        return {"outcome": outcome, "voided": void_counts.voided, "in_all": [], **_limit_pharmacies([])}
    outcome = "test" if report.form == "test" else "processed"
    rows: list[JsonValue] = []
    totals: dict[str, int] = {}
    for pharmacy, storage_counts, name_variable in zip(report.pharmacies, counts, names, strict=True):
        row_counts = {
            "total": pharmacy.total,
            "without_errors": pharmacy.valid,
            "with_warnings": pharmacy.with_warnings,
            "with_errors": pharmacy.with_errors,
            **storage_counts.by_name(),
        }
        totals = {name: totals.get(name, 0) + count for name, count in row_counts.items()}
        if pharmacy.total:
            rows.append({**_list_identifiers(pharmacy), **row_counts, **name_variable})
    return {"outcome": outcome, "in_all": [dict(totals)] if rows else [], **_limit_pharmacies(rows)}


def _list_identifiers(pharmacy: Pharmacy | PharmacyCounts) -> _Variables:
    return {name: getattr(pharmacy, name) for name in ("dea", "ncpdp", "npi") if getattr(pharmacy, name)}


def _limit_pharmacies(pharmacies: list[JsonValue]) -> _Variables:
    """Return as many pharmacies as an email may list, and their full count."""
    return {"pharmacies": pharmacies[:_ROWS_MAX], "pharmacies_total": len(pharmacies)}


def _describe_faults(report: FileReport) -> _Variables:
    # The void of a file has no pharmacies of its own, but its faults may be about several.
    names_pharmacy = len(report.pharmacies) > 1 or report.form == "void"
    # The email shows the listed faults, beginning with those that matter most. Its attachment has the others too.
    shown = sorted(
        report.faults, key=lambda fault: (fault.is_closed, fault.severity == "warning", not needs_review(fault))
    )
    attached, _ = split_faults(report.unlisted, _ROWS_MAX - len(shown))
    rows: list[JsonValue] = [_describe_fault(fault, names_pharmacy=names_pharmacy) for fault in (*shown, *attached)]
    variables: _Variables = {"faults_total": report.faults_total, "faults": rows}
    return variables | {"faults_shown": len(shown)} if attached else variables


def _describe_fault(fault: Fault, *, names_pharmacy: bool) -> _Variables:
    """Return a fault as a row for an email. It names no patient (rule 47)."""
    row = {name: getattr(fault, name) for name in ("check", "severity", "for_vendor")}
    row["message"] = fault.email_message
    optional_fields = ["prescription", "segment", "field", "fill_date", "line"]
    if names_pharmacy:
        optional_fields.append("pharmacy")
    return row | {name: value for name in optional_fields if (value := getattr(fault, name))}
