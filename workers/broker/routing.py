"""Find the confirmed messages that reach no work queue, because a queue or a binding is missing.

RabbitMQ sends a message to pmp.unrouted only if no queue at all gets it. The journal is bound with the keys of all work queues,
so on a site with a journal such a message counts as routed, and only `pmp recover` brings it back.
"""

from collections.abc import Set
from dataclasses import replace
from typing import Final

from aio_pika.exceptions import ChannelNotFoundEntity

from workers.broker.topology import INBOUND, JOURNAL, Binding, Plan

_NO_SUCH_QUEUE: Final = "NOT_FOUND - no queue"
"""RabbitMQ uses the same reply code for a queue that exists but is unavailable, so only the text tells them apart."""


def is_queue_missing(refusal: Exception | None) -> bool:
    """Return whether RabbitMQ refused a passive declaration because the queue does not exist."""
    return isinstance(refusal, ChannelNotFoundEntity) and _NO_SUCH_QUEUE in str(refusal)


def list_missing_bindings(plan: Plan, actual: Set[Binding]) -> list[Binding]:
    """Return the planned bindings that the broker lacks. A deleted queue has lost all of its bindings."""
    return [binding for binding in plan.bindings if binding not in actual]


def list_journal_only_bindings(plan: Plan, actual: Set[Binding]) -> list[Binding]:
    """Return the missing bindings whose messages the journal gets, which keeps them from pmp.unrouted."""
    missing = list_missing_bindings(plan, actual)
    return [binding for binding in missing if binding.exchange == INBOUND and replace(binding, queue=JOURNAL) in actual]
