"""Recognize the office's reports, which can take seconds, and share their queues with clinicians' searches and lists."""

from typing import Final

from handlers.registry import handlers
from handlers.secrets import Vault
from handlers.secrets.stored_bodies import open_body
from messages.codec import Limits, decode
from messages.history import HistoryActivityRequested, HistoryPatientAudited, HistoryReportCollected, HistoryUserAudited
from messages.list import ListRequested
from workers.broker.connection import get_kind, to_envelope
from workers.broker.delivery_buffer import Delivered

QUEUES_WITH_SLOW_REQUESTS: Final = frozenset({"pmp.history", "pmp.list"})
"""Neither queue has an order, so a quick request may overtake a slow one."""
_SLOW_KINDS: Final = frozenset(
    model.kind
    for model in (HistoryActivityRequested, HistoryPatientAudited, HistoryReportCollected, HistoryUserAudited)
)
"""These read the fills or searches of a long period. An investigator's report can be that of a whole pharmacy."""
_LIST_LIMITS: Final = Limits(json_bytes_max=16 * 1024)
"""A request for a list has a few hundred bytes. This one is decoded in the event loop, and then waits in memory."""


def is_slow_request(delivered: Delivered, vault: Vault) -> bool:
    """Return whether the message may take so long that others must not wait for it."""
    kind = get_kind(delivered.properties, delivered.routing_key)
    if kind != ListRequested.kind:
        return kind in _SLOW_KINDS
    try:
        request = decode(open_body(to_envelope(delivered), vault), _LIST_LIMITS)
        return handlers()[kind].reply.is_slow(request)
    except Exception:  # noqa: BLE001 - The processor decodes the message again, and refuses or isolates a bad one.
        return False
