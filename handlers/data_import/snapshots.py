"""Compare an extract of fills with earlier ones, and void the fills that it no longer contains (rule 130)."""

from handlers.context import HandlerContext
from handlers.outcomes import Done, Refuse
from handlers.registry import ReplyPolicy, handles
from messages.import_ import FinishedFills, ImportComparison, ImportFillsFinished, ImportWithdrawal
from store.data_import import snapshots


@handles(ImportComparison, reply=ReplyPolicy.read_only())
async def compare_fills(context: HandlerContext[ImportComparison]) -> Done:
    """Count one page of imported fills."""
    counts = await snapshots.compare_extract(context.tx, context.message, seq=context.seq)
    return Done(counts.as_json())


@handles(ImportFillsFinished)
async def finish_fills(context: HandlerContext[ImportFillsFinished]) -> Done:
    """Remember the rows that a run rejected, so that a later command does not void their fills."""
    return Done(FinishedFills(uncorrected=await snapshots.finish_run(context.tx, context.message)).as_json())


@handles(ImportWithdrawal)
async def withdraw_fills(context: HandlerContext[ImportWithdrawal]) -> Done:
    """Withdraw some fills of older extracts, and put their number into the audit trail (rule 60)."""
    message = context.message
    if message.extracted_at > context.received_at:
        raise Refuse("extract_in_future", "The extract time is in the future.", field="extracted_at")
    result = await snapshots.withdraw_missing(context.tx, message, now=context.now, seq=context.seq)
    audit_text = (
        f"{result.withdrawn} fills of {message.period} that the extract of {message.extracted_at.isoformat()} lacks"
    )
    return Done(result.as_json(), record=audit_text)
