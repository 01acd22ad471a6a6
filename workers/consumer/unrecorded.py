"""Handle the kinds that a portal sends before every page. They get no row in the inbox, the outbox or the audit trail.

It does no harm if such a message is handled twice or loses its reply. Only one that fails takes the usual path.
"""

from collections.abc import Sequence
from datetime import datetime

from handlers.context import HandlerContext, ProgramSettings
from handlers.outcomes import Defer, Done
from handlers.registry import handlers
from store.contract import Transaction
from workers.consumer import answers
from workers.consumer.attempt import PreparedMessage
from workers.consumer.replies import Summary
from workers.consumer.sources import Source
from workers.infrastructure.failure_log import Rejection


def is_unrecorded(kind: str) -> bool:
    """Return whether messages of this kind leave no record."""
    return kind in handlers() and not handlers()[kind].reply.is_recorded


def split_unrecorded(
    messages: Sequence[PreparedMessage], source: Source
) -> tuple[list[PreparedMessage], list[PreparedMessage]]:
    """Return the messages that enter the inbox, and those that skip it."""
    recorded: list[PreparedMessage] = []
    unrecorded: list[PreparedMessage] = []
    for message in messages:
        # A message cannot skip the inbox if it already has a row there, as a retried one does, or if it was already refused or
        # has failed (``decision``).
        if source.is_first_outcome and message.decision is None and is_unrecorded(message.envelope.kind):
            unrecorded.append(message)
        else:
            recorded.append(message)
    return recorded, unrecorded


async def handle_unrecorded(
    tx: Transaction, item: PreparedMessage, programme: ProgramSettings, now: datetime, summary: Summary
) -> None:
    """Run the handler of one message, and add its reply to the summary, which is sent after the commit."""
    envelope = item.envelope
    assert item.message is not None
    context = HandlerContext(
        tx=tx,
        programme=programme,
        now=now,
        message=item.message,
        prepared=item.prepared,  # This is the result of the handler's work before the transaction.
        envelope=envelope,
        seq=0,  # The message has no row in the inbox.
        received_at=now,
    )
    (outcome,) = await handlers()[envelope.kind].handle_all([context])
    # ``Defer`` asks to wait for something, and ``outgoing`` has the emails and events that the handler wants to send.
    if isinstance(outcome, Defer) or context.outgoing:
        raise RuntimeError(f"{envelope.kind} leaves no record, so it can neither wait nor send anything.")
    if isinstance(outcome, Done):
        state = "done"
        reply = answers.accepted(envelope, outcome)
    else:
        state = "refused"
        reply = answers.rejected(envelope, "refused", outcome)
        summary.rejections.append(Rejection("message_rejected", envelope, outcome.code))
    summary.outcomes.append((envelope.kind, state))
    if envelope.reply_to:
        summary.unrecorded_answers.append((envelope, reply))
