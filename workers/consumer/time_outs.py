"""Count a timeout of the database as a failure of the message that ran alone."""

import structlog

from messages.errors import StoreTooSlow
from workers.consumer.attempt import Attempt, decide_after_failure
from workers.consumer.processor import Processor
from workers.infrastructure.logs import find_code_location, find_statement

log = structlog.get_logger("pmp.process")


class StatementTimeout(Exception):
    """A statement of one message took too long. Operators and the sender read this name."""


async def process_or_record_timeout(processor: Processor, attempt: Attempt) -> None:
    """Process one message. If it takes too long, it is tried again later, and at the end it is a dead letter.

    Raises:
        StoreAway: the database cannot even store the failure. So this is an outage, and no attempt is counted.
    """
    try:
        await processor.process(attempt)
    except StoreTooSlow as error:
        (envelope,) = attempt.envelopes
        failure = StatementTimeout().with_traceback(error.__traceback__)
        decision = decide_after_failure(failure, attempt, processor.clock(), processor.programme.policy)
        await processor.store_decision(attempt, decision)
        log.error(
            "message_too_slow",
            kind=envelope.kind,
            message_id=envelope.message_id,
            sender=envelope.sender,
            location=find_code_location(error),
            statement=find_statement(error),
            reason=str(error),
        )
