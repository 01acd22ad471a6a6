"""Build the status report of a submission, both for the reply to its sender and for emails (rules 46, 47).

One submission can cover several pharmacies, and a pharmacy's contact may only see the part about their own.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any

from pydantic import JsonValue

from handlers.context import Context, HandlerContext
from handlers.dispensing.apply_checks import CheckedSubmission
from handlers.dispensing.contact_access import ContactAdvice
from handlers.dispensing.parsing import ParsedSubmission
from handlers.dispensing.register_checks import PharmacyRegistration
from handlers.outcomes import Done, Refuse
from handlers.program.dates import format_local_datetime
from messages.asap.form_messages import format_form_error
from messages.asap.report import FileReport, Form, PharmacyCounts
from messages.asap.validation_errors import Fault, FaultList, pharmacy_label, sanitize_identifier
from messages.asap.values import Pharmacy
from messages.dispensation import DispensationFileUploaded
from messages.message import normalize_address
from store.dispensing import dispensers, publishers
from store.dispensing.dispensations import Counts

_PHARMACIES_MAX = 5000
"""A notice cannot have more rows (notifier/template_variables.py). No submitter reports for more pharmacies."""


def build_result(report: FileReport, counts: Sequence[Counts]) -> dict[str, JsonValue]:
    """Return the report with the outcome of the records, in the stable shape for senders (rule 47)."""
    pharmacies: list[JsonValue] = []
    for index, validation_counts in enumerate(report.pharmacies):
        storage_counts = counts[index] if index < len(counts) else Counts()
        pharmacies.append({**validation_counts.as_json(), **storage_counts.by_name()})
    void_counts: dict[str, JsonValue] = {}
    if report.form == "void" and counts:  # These counts are for the whole transaction, not for one pharmacy.
        void_counts = {"voided": counts[0].voided, "voids_not_found": counts[0].voids_not_found}
    return {**report.as_json(), "pharmacies": pharmacies, **void_counts}


def get_pharmacy_number(pharmacy: Mapping[str, Any]) -> str:
    """Return the number under which the records of a pharmacy in a result are stored (rule 48)."""
    return str(pharmacy["dea"] or pharmacy["npi"] or pharmacy["ncpdp"])


def restrict_result(result: Mapping[str, Any], numbers: Collection[str]) -> dict[str, JsonValue]:
    """Return a stored result as the contact of some of its pharmacies got it by email."""
    all_pharmacies = result["pharmacies"]
    own_indexes = [index for index, pharmacy in enumerate(all_pharmacies) if get_pharmacy_number(pharmacy) in numbers]
    if len(own_indexes) == len(all_pharmacies):
        return dict(result)
    own_pharmacies = [all_pharmacies[index] for index in own_indexes]

    form: Form
    if result["verdict"] == "test":
        form = "test"
    elif any(pharmacy["total"] for pharmacy in own_pharmacies):
        form = "records"
    else:
        form = "zero_report"
    counts = tuple(_read_pharmacy_counts(pharmacy) for pharmacy in all_pharmacies)
    # A stored ``message`` already includes its closing sentence, so ``ending`` is empty.
    faults = tuple(Fault(**fault, ending="") for fault in result["faults"])
    full_report = FileReport(
        version=result["version"],
        transaction=result["transaction"],
        form=form,
        pharmacies=counts,
        faults=faults,
        faults_total=result["faults_total"],
    )

    # A pharmacy with neither records nor errors has sent a valid zero report.
    labels_with_errors = {fault.pharmacy for fault in faults if fault.severity == "error"}
    zero_reports = sum(
        not pharmacy["total"] and _format_label(pharmacy) not in labels_with_errors for pharmacy in own_pharmacies
    )
    own_report = _restrict_report(full_report, own_indexes, zero_reports=zero_reports)
    return own_report.as_json() | {"pharmacies": own_pharmacies}


def _read_pharmacy_counts(pharmacy: Mapping[str, Any]) -> PharmacyCounts:
    return PharmacyCounts(*(pharmacy[name] for name in PharmacyCounts.__slots__))


def list_record_errors(
    result: Mapping[str, Any], number: str, prescription: str, filled_on: str
) -> list[Mapping[str, Any]]:
    """Return the errors in a stored result that keep one record out: its own, and those of its pharmacy.

    The values are those of an open error, so ``number`` and ``filled_on`` are empty if they were themselves wrong.
    """
    labels = {_format_label(block) for block in result["pharmacies"] if number in ("", get_pharmacy_number(block))}
    errors = [fault for fault in result["faults"] if fault["severity"] == "error" and fault["pharmacy"] in labels]
    return [
        fault
        for fault in errors
        if fault["segment"] == "PHA"
        or (fault["prescription"] == sanitize_identifier(prescription) and filled_on in ("", fault["fill_date"]))
    ]


def _format_label(pharmacy: Mapping[str, Any]) -> str | None:
    return pharmacy_label(pharmacy["dea"], pharmacy["ncpdp"], pharmacy["npi"])


def build_outcome(result: Mapping[str, Any]) -> Done:
    """Return the outcome that a report states, or raise it."""
    if result.get("status") == "refused":
        # ``is_kept`` commits the handler's writes despite the refusal.
        raise Refuse(result["code"], result["text"], is_kept=True, result=result)
    code = result.get("code")  # reports of earlier versions have neither status nor code
    return Done(result, status=result.get("status", "accepted"), code=code, text=result["text"] if code else None)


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
    """Email the report on a submission: failed, the counts, or that zero reports were accepted (rules 46, 47).

    ``read`` is the parsed submission, and ``checked`` is the same submission after the checks that need the database.
    ``counts`` says what became of each pharmacy's records, and ``sources`` has each one's entry in the register of
    dispensers. ``contact`` is the person who uploaded the file, if any.
    """
    full_report = checked.report
    recipients = await _find_recipients(context, sources, contact, _list_contacts(read, sources))
    # A sender's address in the settings is no pharmacy's contact, so its files need no query.
    sender_address = context.programme.submitters.get(context.envelope.sender)
    advice = await ContactAdvice.load(context, [address for address in recipients if address != sender_address])
    for address, pharmacy_indexes in recipients.items():
        unmatched_count = sum(checked.unmatched_counts[index] for index in pharmacy_indexes)
        unmatched: dict[str, JsonValue] = {"unmatched_count": unmatched_count} if unmatched_count else {}
        if _is_one_fill(context, full_report):
            context.notify(
                "submission.fill_report", address, _describe_fill(context, read, full_report, counts) | unmatched
            )
            continue
        file_variables = _describe_file(context, file_name, full_report.transaction) | advice.variables_for(address)
        zero_reports = _list_zero_reports(read, checked, pharmacy_indexes)
        report = _restrict_report(full_report, pharmacy_indexes, zero_reports=len(zero_reports))
        # The void of a file has no pharmacies of its own, but its faults may be about several.
        names_pharmacy = len(report.pharmacies) > 1 or report.form == "void"
        fault_variables: dict[str, JsonValue] = {
            "faults_total": report.faults_total,
            "faults": _describe_faults(report.faults, names_pharmacy=names_pharmacy),
        }
        if report.form == "failed":
            context.notify("submission.failed", address, file_variables | fault_variables)
        elif report.form == "zero_report" and report.status == "accepted":
            context.notify("submission.zero_report", address, file_variables | _limit_pharmacies(zero_reports))
        else:
            # A void has a single set of counts, for the whole transaction.
            own_counts = counts if report.form == "void" else [counts[index] for index in pharmacy_indexes]
            variables = file_variables | fault_variables | {"status": report.status, "text": report.text}
            names = [_describe_name(sources[index]) for index in pharmacy_indexes]
            variables |= _describe_counts(report, own_counts, names) | _list_flags(report, checked) | unmatched
            variables.setdefault(
                "transaction", read.control_number
            )  # A zero report without a file has only our number.
            variables["zero_reports"] = zero_reports[:_PHARMACIES_MAX]
            context.notify("submission.status_report", address, variables)


async def _find_recipients(
    context: HandlerContext[Any, Any],
    sources: Sequence[PharmacyRegistration],
    uploader: str,
    contacts: Sequence[Sequence[str]],
) -> Mapping[str, Sequence[int]]:
    """Return each address that gets the report, with the indexes of the pharmacies that it may see.

    An uploader, or the address configured for the sender, sees all pharmacies. A pharmacy's contacts see their own.
    A failed file names no pharmacy, so its report goes to the contacts that all of the sender's pharmacies share. The
    parts with no recipient go to the sender's contact. If nobody gets a report, the administrators' digest lists the sender.
    """
    sender = context.envelope.sender
    all_indexes = range(len(sources))
    configured_addresses = context.programme.submitters
    if uploader:
        return {**_group_by_contact(contacts, exclude=uploader), uploader: all_indexes}
    if address := configured_addresses.get(sender):
        return {address: all_indexes}
    if not sources:
        return dict.fromkeys(await find_failure_recipients(context, sender), all_indexes)
    recipients = dict(_group_by_contact(contacts))
    untold = [index for index, source in enumerate(sources) if not recipients or _is_untold(source, contacts[index])]
    if untold and (fallback := await find_sender_contact(context, sender)):
        spellings = {normalize_address(address): address for address in recipients}
        address = spellings.get(normalize_address(fallback), fallback)
        recipients[address] = sorted([*recipients.get(address, ()), *untold])
    return recipients


def _list_contacts(read: ParsedSubmission, sources: Sequence[PharmacyRegistration]) -> list[Sequence[str]]:
    """Return each pharmacy's contacts. They are not told of the records of a sender that is refused for it (rule 61)."""
    refuses_foreign = read.rules.severity("R21.submitter") == "error"
    return [
        source.known.contacts if source.known and not (source.is_foreign and refuses_foreign) else ()
        for source in sources
    ]


def _is_untold(source: PharmacyRegistration, contacts: Sequence[str]) -> bool:
    return source.is_unknown or (source.known is not None and not contacts)


async def find_sender_contact(context: Context, sender: str) -> str | None:
    """Return who gets those parts of a sender's reports that reach no pharmacy's contact."""
    return await publishers.load_contact(context.tx, sender) or context.programme.submitters.get("*")  # Any sender.


async def find_failure_recipients(context: Context, sender: str) -> Sequence[str]:
    """Return who gets the report on a failed file of a sender that has no address in the settings."""
    if shared_contacts := await dispensers.load_submitter_contacts(context.tx, sender, today=context.today):
        return shared_contacts
    address = await find_sender_contact(context, sender)
    return [address] if address else []


def _group_by_contact(addresses_by_index: Sequence[Sequence[str]], exclude: str = "") -> Mapping[str, Sequence[int]]:
    """Return the indexes of each contact's pharmacies. Of several spellings of an address, the first one is used."""
    contacts: dict[str, tuple[str, list[int]]] = {}
    for index, addresses in enumerate(addresses_by_index):
        for address in addresses:
            _, indexes = contacts.setdefault(normalize_address(address), (address, []))
            indexes.append(index)
    contacts.pop(exclude, None)
    return dict(contacts.values())


def _restrict_report(report: FileReport, indexes: Sequence[int], *, zero_reports: int) -> FileReport:
    """Return the report for some of its pharmacies only. Nobody may read about another pharmacy's prescriptions."""
    if len(indexes) == len(report.pharmacies):
        return report
    pharmacies = tuple(report.pharmacies[index] for index in indexes)
    labels = [pharmacy_label(pharmacy.dea, pharmacy.ncpdp, pharmacy.npi) for pharmacy in pharmacies]
    report = _restrict_faults(report, dict.fromkeys(labels))
    has_records = any(pharmacy.total for pharmacy in pharmacies)
    has_errors = any(fault.severity == "error" for fault in report.faults)
    # If there are no records, an error must belong to a zero report.
    rejected_zero_reports = 1 if has_errors and not has_records else 0
    return replace(
        report,
        pharmacies=pharmacies,
        zero_reports=zero_reports + rejected_zero_reports,
        zero_reports_in_error=rejected_zero_reports,
    )


def _restrict_faults(report: FileReport, labels: Collection[str | None]) -> FileReport:
    """Keep the faults of these pharmacies and of the whole file, and give the room of the others to their unlisted ones."""
    own = [fault for fault in report.faults if fault.pharmacy in labels or not (fault.pharmacy or fault.prescription)]
    unlisted = {label: report.unlisted[label] for label in labels if label in report.unlisted}
    fault_list = FaultList(len(report.faults), own)
    total = len(own)
    for kept, counts in unlisted.values():
        total += sum(counts.values())
        for fault in kept:
            fault_list.add(fault)
    if not report.unlisted:  # A stored report does not say whose the unlisted faults are.
        total += report.faults_total - len(report.faults)
    return replace(report, faults=fault_list.faults, faults_total=total, unlisted=unlisted)


def _describe_file(context: HandlerContext[Any, Any], file_name: str, transaction: str | None) -> dict[str, JsonValue]:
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
    context: HandlerContext[Any, Any], read: ParsedSubmission, report: FileReport, counts: Sequence[Counts]
) -> dict[str, JsonValue]:
    """Return the template variables for a fill that was entered in a portal form. Its author never saw a file."""
    fill_counts = counts[0] if counts else Counts()
    # The advice has each distinct error or warning, in the wording of the portal's form.
    variables: dict[str, JsonValue] = {
        "outcome": _choose_fill_outcome(report, fill_counts),
        "advice": list(dict.fromkeys(map(format_form_error, report.faults))),
        "entered_by": context.message.contact,
    }
    if report.needs_review:
        variables["needs_review"] = 1
    variables |= _describe_file(context, file_name="", transaction=None)
    prescriptions = [sanitize_identifier(content.prescription_number) for run in read.runs for content in run.contents]
    prescriptions += [fault.prescription for fault in report.faults if fault.prescription]
    if prescriptions:
        variables["prescription"] = prescriptions[-1]
    return variables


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


def _list_flags(report: FileReport, checked: CheckedSubmission) -> dict[str, JsonValue]:
    """Return the template variables that choose the email's first sentence."""
    flags = {"needs_review": report.needs_review, "was_rejected": checked.is_void_of_failed_file}
    return {name: 1 for name, is_set in flags.items() if is_set}


def _list_zero_reports(read: ParsedSubmission, checked: CheckedSubmission, indexes: Sequence[int]) -> list[JsonValue]:
    """Return the accepted zero reports of these pharmacies, each with its pharmacy and period (rule 42)."""
    rows: list[JsonValue] = []
    for zero_report in read.zero_reports:
        # ``barred`` has the indexes of the pharmacies that the register does not allow to report in this file.
        if zero_report.pharmacy in indexes and zero_report.pharmacy not in checked.barred:
            identifiers = _list_identifiers(read.pharmacies[zero_report.pharmacy])
            rows.append({**identifiers, "begins_on": zero_report.begins_on, "ends_on": zero_report.ends_on})
    return rows


def _describe_name(source: PharmacyRegistration) -> dict[str, str]:
    """Return the registered name. The name in a file is not used, because a shifted field could hold a patient's."""
    return {"name": source.known.name} if source.known and not source.is_foreign else {}


def _describe_counts(
    report: FileReport, counts: Sequence[Counts], names: Sequence[Mapping[str, str]]
) -> dict[str, JsonValue]:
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


def _list_identifiers(pharmacy: Pharmacy | PharmacyCounts) -> dict[str, JsonValue]:
    return {name: getattr(pharmacy, name) for name in ("dea", "ncpdp", "npi") if getattr(pharmacy, name)}


def _limit_pharmacies(pharmacies: list[JsonValue]) -> dict[str, JsonValue]:
    """Return as many pharmacies as an email may list, and their full count."""
    return {"pharmacies": pharmacies[:_PHARMACIES_MAX], "pharmacies_total": len(pharmacies)}


def _describe_faults(faults: Sequence[Fault], *, names_pharmacy: bool) -> list[JsonValue]:
    """Return the faults as rows for an email. No row names a patient (rule 47)."""
    required_fields = ("check", "severity", "message", "for_vendor")
    optional_fields = ["prescription", "segment", "field", "fill_date", "line"]
    if names_pharmacy:
        optional_fields.append("pharmacy")
    rows: list[JsonValue] = []
    for fault in faults:
        row = {name: getattr(fault, name) for name in required_fields}
        for name in optional_fields:
            if value := getattr(fault, name):
                row[name] = value
        rows.append(row)
    return rows


def format_pharmacy_numbers(dea: str, ncpdp: str, npi: str) -> str:
    """Return the numbers of a pharmacy as one text."""
    identifiers = [f"{name} {value}" for name, value in (("DEA", dea), ("NCPDP", ncpdp), ("NPI", npi)) if value]
    return " · ".join(identifiers) or "no identifier"
