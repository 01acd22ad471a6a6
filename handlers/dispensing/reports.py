"""Report on a submission: in the result of the answer, and by e-mail (rules 46, 47)."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any

from pydantic import JsonValue

from handlers.context import HandlerContext
from handlers.dispensing.apply_checks import CheckedSubmission
from handlers.dispensing.parsing import ReadSubmission
from handlers.dispensing.register_checks import Source
from handlers.outcomes import Done, Refuse
from handlers.program.dates import moment_text
from messages.asap.form_messages import words_of
from messages.asap.report import FileReport, Form, PharmacyCounts
from messages.asap.validation_errors import Fault, pharmacy_label, printable
from messages.asap.values import Pharmacy
from messages.dispensation import DispensationFileUploaded
from messages.message import normalise_address
from store.dispensing import dispensers, publishers
from store.dispensing.dispensations import Counts

_PHARMACIES_MAX = 5000
"""A notice cannot have more rows (notifier/template_variables.py). No submitter reports for more pharmacies."""


def result_of(report: FileReport, counts: Sequence[Counts]) -> dict[str, JsonValue]:
    """Return the report with the outcome of the records, in the stable shape for senders (rule 47)."""
    pharmacies: list[JsonValue] = []
    for number, block in enumerate(report.pharmacies):
        of = counts[number] if number < len(counts) else Counts()
        pharmacies.append({**block.as_json(), **of.by_name()})
    of_all: dict[str, JsonValue] = {}
    if report.form == "void" and counts:  # of a whole transaction, not of single pharmacies
        of_all = {"voided": counts[0].voided, "voids_not_found": counts[0].voids_not_found}
    return {**report.as_json(), "pharmacies": pharmacies, **of_all}


def number_of(pharmacy: Mapping[str, Any]) -> str:
    """Return the number under which the records of a pharmacy in a result are stored (rule 48)."""
    return str(pharmacy["dea"] or pharmacy["npi"] or pharmacy["ncpdp"])


def part_of_result(result: Mapping[str, Any], numbers: Collection[str]) -> dict[str, JsonValue]:
    """Return a stored result as the contact of some of its pharmacies got it by e-mail."""
    blocks = result["pharmacies"]
    own = [place for place, block in enumerate(blocks) if number_of(block) in numbers]
    if len(own) == len(blocks):
        return dict(result)
    pharmacies = tuple(PharmacyCounts(*(block[name] for name in PharmacyCounts.__slots__)) for block in blocks)
    faults = tuple(Fault(**fault, ending="") for fault in result["faults"])
    form: Form = "test" if result["verdict"] == "test" else "records"
    if form == "records" and not any(pharmacies[place].total for place in own):
        form = "zero_report"
    whole = FileReport(result["version"], result["transaction"], form, pharmacies, faults, result["faults_total"])
    wrong = {fault.pharmacy for fault in faults if fault.severity == "error"}
    zero_reports = sum(not blocks[place]["total"] and _label_of(blocks[place]) not in wrong for place in own)
    part = _report_on(whole, own, zero_reports=zero_reports)
    return part.as_json() | {"pharmacies": [blocks[place] for place in own]}


def faults_of_record(
    result: Mapping[str, Any], number: str, prescription: str, filled_on: str
) -> list[Mapping[str, Any]]:
    """Return the errors in a stored result that keep one record out: its own, and those of its pharmacy.

    The values are those of an open error, so ``number`` and ``filled_on`` are empty if they were themselves wrong.
    """
    labels = {_label_of(block) for block in result["pharmacies"] if number in ("", number_of(block))}
    errors = [fault for fault in result["faults"] if fault["severity"] == "error" and fault["pharmacy"] in labels]
    return [
        fault
        for fault in errors
        if fault["segment"] == "PHA"
        or (fault["prescription"] == printable(prescription) and filled_on in ("", fault["fill_date"]))
    ]


def _label_of(pharmacy: Mapping[str, Any]) -> str | None:
    return pharmacy_label(pharmacy["dea"], pharmacy["ncpdp"], pharmacy["npi"])


def done_or_refused(result: Mapping[str, Any]) -> Done:
    """Return the outcome that a report states, or raise it."""
    if result.get("status") == "refused":
        raise Refuse(result["code"], result["text"], is_kept=True, result=result)
    code = result.get("code")  # reports of earlier versions have neither status nor code
    return Done(result, status=result.get("status", "accepted"), code=code, text=result["text"] if code else None)


async def mail_reports(
    context: HandlerContext[Any, Any],
    read: ReadSubmission,
    after: CheckedSubmission,
    counts: Sequence[Counts],
    *,
    sources: Sequence[Source],
    file_name: str,
    contact: str = "",
) -> None:
    """E-mail the report on a submission: failed, the counts, or that zero reports were accepted (rules 46, 47)."""
    file = _file(context, file_name, after.report.transaction)
    for address, own in (await _addressees(context, sources, contact)).items():
        if _is_one_fill(context, after.report):
            context.notify("submission.fill_report", address, _fill(context, read, after.report, counts))
            continue
        confirmed = _confirmed(read, after, own)
        report = _report_on(after.report, own, zero_reports=len(confirmed))
        faults: dict[str, JsonValue] = {
            "faults_total": report.faults_total,
            "faults": _mailed_faults(report.faults, are_many=len(report.pharmacies) > 1),
        }
        if report.form == "failed":
            context.notify("submission.failed", address, file | faults)
            continue
        if report.form == "zero_report" and report.status == "accepted":
            context.notify("submission.zero_report", address, file | _some(confirmed))
            continue
        of = counts if report.form == "void" else [counts[place] for place in own]
        facts = file | faults | {"status": report.status, "text": report.text} | _mailed_counts(report, of)
        facts["zero_reports"] = confirmed[:_PHARMACIES_MAX]
        context.notify("submission.status_report", address, facts)


async def _addressees(
    context: HandlerContext[Any, Any], sources: Sequence[Source], uploader: str
) -> Mapping[str, Sequence[int]]:
    """Return who gets the report, and on which pharmacies: the sender on all, else each pharmacy's contacts on its own.

    A file that failed names no pharmacy. Its report goes to the contacts that all pharmacies of the sender share. What reaches
    nobody goes to the sender's contact. Without one, the administrators' digest lists the sender.
    """
    sender, everything, named = context.envelope.sender, range(len(sources)), context.programme.submitters
    if uploader:
        return {**_contacts(sources, but=uploader), uploader: everything}
    if address := named.get(sender):
        return {address: everything}
    found = _contacts(sources)
    if not sources:
        found = dict.fromkeys(await dispensers.contacts_of_submitter(context.tx, sender), everything)
    if not found and (address := await publishers.contact_of(context.tx, sender) or named.get("*")):
        return {address: everything}
    return found


def _contacts(sources: Sequence[Source], but: str = "") -> Mapping[str, Sequence[int]]:
    """Return the places of each contact's pharmacies."""
    found: dict[str, tuple[str, list[int]]] = {}
    for place, source in enumerate(sources):
        if source.known is not None and not source.is_foreign:
            for address in source.known.contacts:
                found.setdefault(normalise_address(address), (address, []))[1].append(place)
    found.pop(but, None)
    return dict(found.values())


def _report_on(report: FileReport, own: Sequence[int], *, zero_reports: int) -> FileReport:
    """Return the report on some of its pharmacies only. Nobody may read about another pharmacy's prescriptions."""
    if len(own) == len(report.pharmacies):
        return report
    pharmacies = tuple(report.pharmacies[place] for place in own)
    named = {pharmacy_label(one.dea, one.ncpdp, one.npi) for one in pharmacies}
    faults = tuple(
        fault for fault in report.faults if fault.pharmacy in named or not (fault.pharmacy or fault.prescription)
    )
    total = report.faults_total - len(report.faults) + len(faults)
    # Without records, an error is one of the zero report.
    wrong = int(not any(one.total for one in pharmacies) and any(fault.severity == "error" for fault in faults))
    return replace(
        report, pharmacies=pharmacies, faults=faults, faults_total=total,
        zero_reports=zero_reports + wrong, zero_reports_in_error=wrong,
    )  # fmt: skip


def _file(context: HandlerContext[Any, Any], file_name: str, transaction: str | None) -> dict[str, JsonValue]:
    received = moment_text(context.received_at, context.policy)
    facts = {"received_at_text": received, "file_name": file_name, "transaction": transaction}
    return {name: value for name, value in facts.items() if value}


def _is_one_fill(context: HandlerContext[Any, Any], report: FileReport) -> bool:
    """Return whether a form made the file, of one record, or of a void and the record that replaces it."""
    is_from_form = isinstance(context.message, DispensationFileUploaded) and bool(context.message.is_from_form)
    totals = [block.total for block in report.pharmacies]
    return is_from_form and report.form in ("records", "failed") and totals in ([], [1], [2])


def _fill(
    context: HandlerContext[Any, Any], read: ReadSubmission, report: FileReport, counts: Sequence[Counts]
) -> dict[str, JsonValue]:
    """Return what became of a fill from a form. Its author knows of no file."""
    of = counts[0] if counts else Counts()
    outcomes = {
        "refused": report.status != "accepted",
        "unchanged": any(fault.check == "R33" for fault in report.faults),
        "corrected": of.revised or (of.stored and of.voided),
        "stored": of.stored,
        "withdrawn": of.voided,
    }
    numbers = [printable(content.prescription_number) for run in read.runs for content in run.contents]
    numbers += [fault.prescription for fault in report.faults if fault.prescription]
    facts: dict[str, JsonValue] = {
        "outcome": next((outcome for outcome, applies in outcomes.items() if applies), "unchanged"),
        "advice": list(dict.fromkeys(map(words_of, report.faults))),
        "entered_by": context.message.contact,
    }
    return facts | _file(context, "", None) | ({"prescription": numbers[-1]} if numbers else {})


def _confirmed(read: ReadSubmission, after: CheckedSubmission, own: Sequence[int]) -> list[JsonValue]:
    """Return the zero reports that count, with pharmacy and period (rule 42)."""
    return [
        {**_identified(read.pharmacies[zero.pharmacy]), "begins_on": zero.begins_on, "ends_on": zero.ends_on}
        for zero in read.zero_reports
        if zero.pharmacy in own and zero.pharmacy not in after.barred
    ]


def _mailed_counts(report: FileReport, counts: Sequence[Counts]) -> dict[str, JsonValue]:
    """Return the outcome and the counts, in total and for each pharmacy with records."""
    if report.form == "void":
        (of,) = counts
        outcome = "void_unknown" if of.voids_not_found else "voided"
        return {"outcome": outcome, "voided": of.voided, "in_all": [], **_some([])}
    outcome = "test" if report.form == "test" else "processed"
    pharmacies: list[JsonValue] = []
    in_all: dict[str, int] = {}
    for block, of in zip(report.pharmacies, counts, strict=True):
        numbers = {
            "total": block.total,
            "without_errors": block.valid,
            "with_warnings": block.with_warnings,
            "with_errors": block.with_errors,
            **of.by_name(),
        }
        in_all = {name: in_all.get(name, 0) + number for name, number in numbers.items()}
        if block.total:
            pharmacies.append({**_identified(block), **numbers})
    return {
        "outcome": outcome,
        "in_all": [dict(in_all)] if pharmacies else [],
        **_some(pharmacies),
    }


def _identified(one: Pharmacy | PharmacyCounts) -> dict[str, JsonValue]:
    return {name: getattr(one, name) for name in ("dea", "ncpdp", "npi") if getattr(one, name)}


def _some(pharmacies: list[JsonValue]) -> dict[str, JsonValue]:
    """Return as many pharmacies as the facts of an e-mail may have, and their true number."""
    return {"pharmacies": pharmacies[:_PHARMACIES_MAX], "pharmacies_total": len(pharmacies)}


def _mailed_faults(faults: Sequence[Fault], *, are_many: bool) -> list[JsonValue]:
    """Return the faults for an e-mail, with their pharmacy if there are several. None names a patient (rule 47)."""
    required = ("check", "severity", "message", "for_vendor")
    optional = ("prescription", "segment", "field", "fill_date", "line", *(("pharmacy",) if are_many else ()))
    return [
        {name: getattr(fault, name) for name in required}
        | {name: value for name in optional if (value := getattr(fault, name))}
        for fault in faults
    ]


def label(dea: str, ncpdp: str, npi: str) -> str:
    """Return the numbers of a pharmacy as one text."""
    given = [f"{name} {value}" for name, value in (("DEA", dea), ("NCPDP", ncpdp), ("NPI", npi)) if value]
    return " · ".join(given) or "no identifier"
