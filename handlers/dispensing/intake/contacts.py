"""Accept files and zero reports from a pharmacy's contact, but only for that person's pharmacies (rules 42, 47, 61)."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping, Sequence
from datetime import date
from zlib import crc32

from handlers.context import AnyContext, HandlerContext, PrepareContext
from handlers.dispensing.checks.parsing import ParsedSubmission, build_check_rules, read_file
from handlers.dispensing.days.coverage import find_missing_periods
from handlers.dispensing.days.zero_days import find_zero_days
from handlers.dispensing.feedback.reports import get_pharmacy_number
from handlers.dispensing.intake.form_files import refuse_unless_all_apply
from handlers.dispensing.intake.submissions import defer_until_registered, store_submission
from handlers.outcomes import Done, Refuse
from handlers.program.dates import clip_periods, describe_periods
from handlers.registry import handles
from messages.asap.report import FileReport, PharmacyCounts
from messages.asap.validation_errors import show_number_or_describe
from messages.asap.values import Pharmacy, ZeroReport
from messages.dispensation import DispensationFileUploaded, DispensationZeroReported
from messages.message import normalize_address
from messages.values.date_display import format_date
from store.contract import format_db_timestamp
from store.dispensing import dispensations, dispensers, failed_files, reported_days, submissions
from store.dispensing.dispensers import Dispenser, OverdueDispenser, Period

_NUMBER_FIELDS = ("PHA01", "PHA02", "PHA03")  # The ASAP fields of the NPI, NCPDP and DEA numbers.


def prepare_file_uploaded(message: DispensationFileUploaded, context: PrepareContext) -> ParsedSubmission:
    """Read and check the file before any lock is taken."""
    policy = context.programme.policy
    # The portal generates a file from its web form. Such a file counts as created on receipt, whatever time its header states.
    return read_file(message.content, context.received_at, policy, is_made_now=bool(message.is_from_form))


@handles(DispensationFileUploaded, prepare=prepare_file_uploaded)
async def file_uploaded(context: HandlerContext[DispensationFileUploaded, ParsedSubmission]) -> Done:
    """Store a file like any other, unless it would touch a pharmacy that is not the contact's.

    No setting softens this check, and a file that fails it leaves no trace in another pharmacy's lists.
    """
    message = context.message
    submission = context.prepared
    contact = normalize_address(message.contact)
    own_pharmacies = await _load_own_pharmacies(context, contact)
    for pharmacy in submission.pharmacies:
        for fault in pharmacy.faults:
            if fault.severity == "error" and fault.field in _NUMBER_FIELDS:
                raise Refuse(
                    "not_your_pharmacy", f"{fault.message} No records in this file were accepted.", field="content"
                )
    numbers = {pharmacy.dispenser for pharmacy in submission.pharmacies}
    numbers |= await _find_voided_pharmacies(context, submission, contact)
    _refuse_other_pharmacies(numbers, own_pharmacies, "content")
    if message.is_from_form:
        # The portal generated this file from a web form, so it must take effect completely or not at all.
        await refuse_unless_all_apply(context, submission, file_name=message.file_name or "", contact=contact)
    return await store_submission(
        context, submission, file_name=message.file_name or "", body_bytes=len(message.content), contact=contact
    )


@handles(DispensationZeroReported)
async def zero_reported(context: HandlerContext[DispensationZeroReported]) -> Done:
    """Store that a pharmacy dispensed nothing on some days, like the zero report in a file (rule 42)."""
    message = context.message
    contact = normalize_address(message.contact or "")
    if contact:
        _refuse_other_pharmacies({message.dispenser}, await _load_own_pharmacies(context, contact), "dispenser")
    registered = await dispensers.get(context.tx, message.dispenser)
    if registered is None:
        # The message waits, and is retried when the dispenser is registered.
        raise defer_until_registered(message.dispenser)
    if message.to_on > context.received_on:
        raise Refuse("in_the_future", "The end date must be today or earlier.", field="to_on")
    return await store_submission(
        context,
        _build_zero_submission(context, registered, await _choose_periods(context, registered)),
        file_name="",
        body_bytes=len(context.envelope.body),
        contact=contact,
    )


async def _choose_periods(context: HandlerContext[DispensationZeroReported], dispenser: Dispenser) -> list[Period]:
    """Return the periods that a zero report covers. One from a form leaves out the days that have records."""
    message = context.message
    whole_period = [(message.from_on, message.to_on)]
    if not message.is_from_form and message.missing_periods is None:
        return whole_period
    (history,) = (await dispensers.lock_histories(context.tx, [dispenser.dispenser])).values()
    if message.missing_periods:
        return (await find_zero_days(context, history, context.received_on)).confirm(message.missing_periods)
    refusal = await _find_obstacle(context, history)
    if refusal is None:
        return whole_period
    if message.missing_periods is None:
        days = await find_zero_days(context, history, context.received_on)
        if periods := clip_periods(days.coverable, message.from_on, message.to_on):
            return periods
    raise refusal


async def _find_obstacle(context: HandlerContext[DispensationZeroReported], history: OverdueDispenser) -> Refuse | None:
    """Return why a zero report cannot be true for its whole period, or None."""
    from_on, to_on = context.message.from_on, context.message.to_on
    # A file without readable records may have been a zero report itself, which the form may replace.
    awaited = await failed_files.load_awaited_periods(context.tx, [history.dispenser], with_unreadable=False)
    rejected_days = {*history.rejected_days, *(day for day, _ in awaited[history.dispenser])}
    if day := max((day for day in rejected_days if from_on <= day <= to_on), default=None):
        text = (
            f"A prescription that you submitted for {format_date(day)} was rejected. "
            "Please correct it, or mark it as not dispensed first."
        )
    elif day := await _find_day_with_records(context, history):
        text = (
            f"You reported a prescription filled or sold on {format_date(day)}. "
            "Please choose dates on which nothing reportable was dispensed."
        )
    else:
        return None
    return Refuse("zero_report_refused", text, field="from_on" if day == from_on else "to_on")


async def _find_day_with_records(
    context: HandlerContext[DispensationZeroReported], history: OverdueDispenser
) -> date | None:
    """Return a day of a zero report that has an active record, unless that day is listed as missing."""
    tx, key = context.tx, history.dispenser
    from_on, to_on = context.message.from_on, context.message.to_on
    if filled_on := await dispensations.last_filled_on(tx, key, from_on, to_on):
        # An imported record does not report its day, so that day can still be missing.
        missing_periods = find_missing_periods(history, context.today, context.policy)
        if not any(filled_on in missing.days for missing in missing_periods):
            return filled_on
    # The other days with records are those on which a record was sold, and those whose records have been voided.
    fills = await reported_days.load_fills(tx, [(key, from_on, to_on)])
    for day in sorted(fills[key], reverse=True):
        if not await reported_days.has_voided_record(tx, key, day):
            return day
    return None


async def _load_own_pharmacies(context: AnyContext, contact: str) -> Mapping[str, Dispenser]:
    """Return the contact's pharmacies by each of their numbers."""
    pharmacies = await dispensers.load_by_contact(context.tx, contact)
    if not pharmacies:
        raise Refuse(
            "not_your_pharmacy",
            "This email address is not listed as the contact for any registered pharmacy.",
            field="contact",
        )
    return {number: pharmacy for pharmacy in pharmacies for number in pharmacy.numbers}


def _refuse_other_pharmacies(numbers: Collection[str], own: Mapping[str, Dispenser], field: str) -> None:
    """Refuse other numbers. The text is the same whether or not another pharmacy has the number."""
    if others := sorted(number for number in numbers if number not in own):
        text = (
            f"You are not listed as a contact for the pharmacy with the number {show_number_or_describe(others[0])}. "
            "No records were accepted."
        )
        raise Refuse("not_your_pharmacy", text, field=field)


async def _find_voided_pharmacies(context: AnyContext, read: ParsedSubmission, contact: str) -> set[str]:
    """Return the pharmacies of the transaction that a file withdraws as a whole. Their contact may have changed since."""
    if read.report.form != "void":
        return set()
    earlier = await submissions.find_processed(context.tx, context.envelope.sender, read.control_number, contact)
    if earlier is None:
        return set()
    return {get_pharmacy_number(pharmacy) for pharmacy in json.loads(earlier.report)["pharmacies"]}


def _build_zero_submission(
    context: HandlerContext[DispensationZeroReported], registered: Dispenser, periods: Sequence[Period]
) -> ParsedSubmission:
    """Return a zero report as a file's reader would. The same days give the same number, so a repetition changes nothing."""
    first, _ = periods[0]
    _, last = periods[-1]
    control_number = f"{registered.dispenser}-{first:%Y%m%d}-{last:%Y%m%d}"
    if len(periods) > 1:
        control_number += f"-{crc32(describe_periods(periods).encode()):08X}"
    numbers = {"dea": registered.dea, "ncpdp": registered.ncpdp, "npi": registered.npi}
    # The submission has one pharmacy and no records. There is no file, so it has no ASAP fields, lines, version or
    # transaction.
    counts = PharmacyCounts(**numbers, total=0, valid=0, with_warnings=0, with_errors=0)
    pharmacy = Pharmacy(
        index=0,
        line=0,
        **numbers,
        # Records are stored under the first number that a pharmacy has, in the order DEA, NPI, NCPDP.
        dispenser=registered.numbers[0],
        name=registered.name,
        fields=(),
        faults=(),
        is_valid=True,
    )
    return ParsedSubmission(
        report=FileReport(
            version=None,
            transaction=None,
            form="zero_report",
            pharmacies=(counts,),
            faults=(),
            faults_total=0,
            zero_reports=len(periods),
        ),
        control_number=control_number,
        created_at=format_db_timestamp(context.received_at),
        content_digest=control_number,
        # These are the validation settings that apply on the day of receipt.
        rules=build_check_rules(context.policy, context.received_on),
        pharmacies=(pharmacy,),
        zero_reports=tuple(
            ZeroReport(pharmacy=0, begins_on=begins_on.isoformat(), ends_on=ends_on.isoformat(), line=0, is_valid=True)
            for begins_on, ends_on in periods
        ),
        runs=(),
        errors=(),
    )
