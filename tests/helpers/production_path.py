"""Run one message or one scheduled job through the workers' own code, and return what it did.

A message gets its inbox row, its audit entry and its place in the order of decisions from the real ``OutcomeWriter``. Unlike
the processor, this lets exceptions reach the test, accepts any sender, and takes no decision lock, so that tests can cause races.
"""

from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import NamedTuple

from handlers.context import Context, PrepareContext, ProgramSettings
from handlers.outcomes import Outcome, Refuse
from handlers.registry import handlers
from handlers.sweeps import IntervalSweep, Sweep, run_in_pages
from messages.codec import Limits, decode
from messages.envelope import Envelope
from store.contract import Store, Transaction
from store.messaging import inbox, outbox
from store.messaging.outbox import OutgoingMessage
from tests.helpers.contexts import handler_context
from workers.consumer.attempt import Attempt, PreparedMessage
from workers.consumer.outcome_writer import OutcomeWriter
from workers.consumer.replies import Summary
from workers.consumer.unrecorded import is_unrecorded
from workers.scheduler.steps import Step, plan_steps


class Handled(NamedTuple):
    """The outcome of a message, and the emails, events and replies that it queued."""

    outcome: Outcome
    outgoing: list[OutgoingMessage]


class _ObservedWriter(OutcomeWriter):
    """The workers' handle step, which also remembers the handler's outcome."""

    async def _write_outcome(self, seq, item, outcome, changes=()):
        if isinstance(outcome, Outcome):
            self.outcome = outcome
        await super()._write_outcome(seq, item, outcome, changes)


async def handle_message(store: Store, programme: ProgramSettings, envelope: Envelope, now: datetime) -> Handled:
    """Prepare, handle and commit a new message. If it requests a reply, the outcome has that reply's result."""
    item = await _prepare(store, programme, envelope, now)
    handler = handlers()[envelope.kind]

    async def write(tx: Transaction) -> tuple[Outcome, list[OutgoingMessage], Summary]:
        if item.decision is None and is_unrecorded(envelope.kind):  # Such a message skips the writer in a worker, too.
            context = handler_context(tx, envelope, item.message, programme, seq=0, now=now, prepared=item.prepared)
            (outcome,) = await handler.handle_all([context])
            return outcome, context.outgoing, Summary()
        (seq,) = (await inbox.claim_all(tx, [envelope], now)).values()
        # Nothing here retries a deferred message, so later messages must not wait behind it.
        writer = _ObservedWriter(tx, programme, Attempt([envelope], now), now, anyone_waits=False)
        await writer.handle([(seq, item)])
        return writer.outcome, list(writer._outgoing), await writer.flush()

    outcome, outgoing, summary = await store.write(write)
    if summary.private_answers and outcome.result is None:
        ((context, _),) = summary.private_answers
        result = await store.read(lambda tx: handler.reply.build_result(replace(context, tx=tx)))
        outcome = replace(outcome, result=result)
    return Handled(outcome, outgoing)


async def _prepare(store: Store, programme: ProgramSettings, envelope: Envelope, now: datetime) -> PreparedMessage:
    message, handler = decode(envelope, Limits()), handlers()[envelope.kind]
    if handler.prepare is None:
        return PreparedMessage(envelope, message)
    snapshot = None if handler.read_first is None else await store.read(lambda tx: handler.read_first(tx, message))
    prepared = handler.prepare(message, PrepareContext(envelope, programme, now, now, snapshot))
    if isinstance(prepared, Refuse):
        return PreparedMessage(envelope, message, decision=prepared)
    return PreparedMessage(envelope, message, prepared)


async def run_sweep(
    store: Store, programme: ProgramSettings, sweep: Sweep | IntervalSweep, *, as_of: datetime, now: datetime
) -> list[OutgoingMessage]:
    """Let a job read first and write in steps, as the scheduler does. Return its new emails and events.

    The run itself is not recorded, so a test can repeat it for the same day.
    """

    async def write(tx: Transaction, step: Step) -> list[OutgoingMessage]:
        pages = run_in_pages(replace(sweep, run=step.apply), Context(tx=tx, programme=programme, now=step.now))
        return [message async for page in pages for message in page if await outbox.stage_all(tx, [message], now)]

    new_messages = []
    async for step in plan_steps(sweep, store, programme, as_of):
        new_messages += await store.write(partial(write, step=step))
        if step.error is not None:
            raise step.error
    return new_messages
