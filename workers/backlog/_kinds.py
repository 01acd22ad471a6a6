"""Group the kinds of messages that the intake treats specially."""

from functools import cache
from typing import Final

from handlers.registry import handlers
from messages.message import has_encrypted_reply, kinds, sealed_fields
from workers.broker.topology import DEDICATED_QUEUES, FILES

BULK_KINDS: Final = frozenset({*DEDICATED_QUEUES[FILES], "dispensation.records_submitted"})
"""The kinds that carry many records: files and lists."""
RECORD_KINDS: Final = BULK_KINDS | {"dispensation.record_submitted"}


@cache
def list_storable_kinds() -> frozenset[str]:
    """Return the kinds of pharmacy submissions. Queries and messages with secrets never wait in the backlog (rules 38, 111)."""
    return frozenset(
        kind
        for kind, model in kinds().items()
        if model.family == "dispensation"
        and not (handlers()[kind].reply.is_read_only or has_encrypted_reply(kind) or sealed_fields(model))
    )
