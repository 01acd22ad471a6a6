"""Let an administrator close open errors that will get no correction (rules 42, 47)."""

from __future__ import annotations

from handlers.context import HandlerContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.program.dates import describe_periods
from handlers.registry import handles
from messages.dispenser import DispenserErrorsClosed, ErrorsOfFile
from store.dispensing import reporting_gaps, submissions

_Context = HandlerContext[DispenserErrorsClosed]


@handles(DispenserErrorsClosed)
async def _errors_closed(context: _Context) -> Done:
    """End the reminders of these errors. A correction that comes later is still stored."""
    close = _record_nothing_dispensed if context.message.nothing_dispensed else _end_reminders
    closed = 0
    for errors in context.message.errors:
        closed += await close(context, errors)
    if not closed:
        raise Refuse("no_open_errors", "These errors have already been corrected or dismissed.", field="errors")
    return DONE


async def _end_reminders(context: _Context, errors: ErrorsOfFile) -> int:
    """Close open errors, and return how many there were. Missing days stay in patient reports."""
    return await submissions.close_uncorrected(
        context.tx,
        errors.file,
        errors.number,
        administrator=_name_administrator(context),
        reason=context.message.reason,
        now=context.now,
        problem=errors.problem,
    )


async def _record_nothing_dispensed(context: _Context, errors: ErrorsOfFile) -> int:
    """Cover missing days with zero reports on the pharmacy's behalf, and return the number of gaps.

    A gap is a period that a pharmacy has not reported, and a zero report states that it dispensed nothing. ``errors.file`` is
    the sequence number of the submission that skipped those days, and ``errors.number`` is the pharmacy's number in it.
    """
    gaps = await reporting_gaps.load_for_error(context.tx, errors.file, errors.number)
    for gap in gaps:
        await submissions.insert_zero_report(
            context.tx,
            gap.dispenser,
            period_from=gap.missing_from.isoformat(),
            period_to=gap.missing_to.isoformat(),
            received_at=context.received_at,
            seq=context.seq,
        )
    if gaps:
        # With no gap remaining, this also closes their open error.
        await reporting_gaps.replace_gaps(context.tx, gaps, (), sender="", today=context.today, now=context.now)
        dates = describe_periods(gap.period for gap in gaps)
        # This records who closed the error and why. All of these gaps belong to one open error.
        await submissions.insert_closing(
            context.tx,
            errors.file,
            errors.number,
            errors=1,
            administrator=_name_administrator(context),
            reason=f"Nothing was dispensed: {dates}. {context.message.reason}",
            now=context.now,
        )
    return len(gaps)


def _name_administrator(context: _Context) -> str:
    return context.message.administrator or context.envelope.sender
