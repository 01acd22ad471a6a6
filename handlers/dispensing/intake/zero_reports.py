"""Accept a zero report that is sent as a message of its own, for example from a portal's form (rules 42, 61)."""

from collections.abc import Sequence
from datetime import date
from zlib import crc32

from handlers.context import HandlerContext
from handlers.dispensing.checks.parsing import ParsedSubmission, build_check_rules
from handlers.dispensing.days.coverage import find_missing_periods
from handlers.dispensing.days.zero_days import find_zero_days
from handlers.dispensing.intake.contacts import load_own_pharmacies, refuse_other_pharmacies
from handlers.dispensing.intake.submissions import defer_until_registered, store_submission
from handlers.dispensing.intake.voided_files import has_sale
from handlers.outcomes import Done, Refuse
from handlers.program.dates import clip_periods, describe_periods
from handlers.registry import handles
from messages.asap.report import FileReport, PharmacyCounts
from messages.asap.values import Pharmacy, ZeroReport
from messages.dispensation import DispensationZeroReported
from messages.message import normalize_address
from messages.values.date_display import format_date
from store.contract import format_db_timestamp
from store.dispensing import dispensations, dispenser_histories, dispensers, failed_files, reported_days
from store.dispensing.dispensers import Dispenser, DispenserHistory, Period

type _Context = HandlerContext[DispensationZeroReported]


@handles(DispensationZeroReported)
async def zero_reported(context: _Context) -> Done:
    """Store that a pharmacy dispensed nothing on some days, like the zero report in a file (rule 42)."""
    message = context.message
    contact = normalize_address(message.contact or "")
    if contact:
        refuse_other_pharmacies({message.dispenser}, await load_own_pharmacies(context, contact), "dispenser")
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


async def _choose_periods(context: _Context, dispenser: Dispenser) -> list[Period]:
    """Return the periods that a zero report covers.

    * A plain message covers its whole period, as the zero report in a file does.
    * One that lists ``missing_periods`` covers only those. With an empty list, it covers its whole period or is rejected.
    * One from a form, without a list, leaves out the days that have records.
    """
    message = context.message
    whole_period = [(message.from_on, message.to_on)]
    has_list = message.missing_periods is not None
    if not has_list and not message.is_from_form:
        return whole_period
    history = await dispenser_histories.lock_history(context.tx, dispenser.dispenser)
    if message.missing_periods:
        days = await find_zero_days(context, history, through=context.received_on)
        return days.confirm(message.missing_periods)
    if refusal := await _find_obstacle(context, dispenser, history):
        remaining_periods = [] if has_list else await _find_coverable_periods(context, history)
        if not remaining_periods:
            raise refusal
        return remaining_periods
    return whole_period


async def _find_coverable_periods(context: _Context, history: DispenserHistory) -> list[Period]:
    """Return the missing days within the zero report's period for which no records may still come."""
    days = await find_zero_days(context, history, through=context.received_on)
    return clip_periods(days.coverable, context.message.from_on, context.message.to_on)


async def _find_obstacle(context: _Context, dispenser: Dispenser, history: DispenserHistory) -> Refuse | None:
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
    elif day := await _find_day_filled(context, history) or await _find_day_sold(context, dispenser):
        text = (
            f"You reported a prescription filled or sold on {format_date(day)}. "
            "Please choose dates on which nothing reportable was dispensed."
        )
    else:
        return None
    return Refuse("zero_report_refused", text, field="from_on" if day == from_on else "to_on")


async def _find_day_filled(context: _Context, history: DispenserHistory) -> date | None:
    """Return the zero report's last day on which an active record was filled, unless that day is listed as missing."""
    message = context.message
    filled_on = await dispensations.last_filled_on(context.tx, history.dispenser, message.from_on, message.to_on)
    if filled_on is None:
        return None
    # An imported record does not report its day, so that day can still be missing.
    missing_periods = find_missing_periods(history, context.today, context.policy)
    return None if any(filled_on in missing.days for missing in missing_periods) else filled_on


async def _find_day_sold(context: _Context, dispenser: Dispenser) -> date | None:
    """Return the zero report's last day that records have reported, for example by a sale, unless all of them were voided."""
    tx, key = context.tx, dispenser.dispenser
    fills = await reported_days.load_fills(tx, [(key, context.message.from_on, context.message.to_on)])
    for day in sorted(fills[key], reverse=True):
        if await dispensations.last_filled_on(tx, key, day, day) or await has_sale(tx, dispenser, day):
            return day
    return None


def _build_zero_submission(context: _Context, registered: Dispenser, periods: Sequence[Period]) -> ParsedSubmission:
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
