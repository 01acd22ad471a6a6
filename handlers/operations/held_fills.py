"""Decide which failed submissions keep fills out of patient reports, and whose reports they concern (rule 90)."""

from collections.abc import Collection, Mapping
from datetime import datetime
from typing import Final, NamedTuple

from handlers.context import Context
from handlers.rights.held import may_send
from handlers.secrets.held_messages import get_file, list_owner_keys
from handlers.secrets.stored_bodies import open_body
from messages.asap.reader import FileReader
from messages.asap.severities import CheckRules
from messages.codec import Limits, decode
from messages.dispensation import DispensationZeroReported
from messages.envelope import Envelope
from messages.errors import Permanent
from messages.message import kinds
from store.contract import Transaction
from store.dispensing.dispensers import Dispenser
from store.messaging import held_messages
from store.messaging.held_messages import Hold
from store.operations.waiting import USUAL_WAIT_MAX

_OUR_FAILURES: Final = frozenset(
    {
        "body_sealed",
        "conflict",
        "delivery_limit",
        "ends_the_process",
        "handler_failed",
        "not_reconciled",
        "not_routed",
        "removed_from_queue",
        "replayed",
    }
)
"""The error codes for which we are to blame, and not the sender."""
_UNREADABLE_CODES: Final = frozenset({"body_sealed", "body_too_large"})
"""These errors say only that we could not read a body here. Any other shows that it is invalid."""
_ARCHIVE_SIGNATURES: Final = (b"PK", b"\x1f\x8b")
_READ_BYTES_MAX: Final = 256 * 1024
"""This fits the zero reports of a thousand pharmacies. A larger submission is not read, because its size may be why it failed."""


class HeldFills(NamedTuple):
    """What the held submissions mean for one report."""

    since: datetime | None
    """When the oldest was received."""
    doubtful_numbers: Collection[str]
    """The pharmacies of which the reader must be warned."""


async def find_held_fills(tx: Transaction, register: Mapping[str, Dispenser], now: datetime) -> HeldFills:
    """Return what we hold from the registered submitters and contacts of these pharmacies, which are keyed by number."""
    owners = {number: list_owner_keys(entry.submitters, entry.contacts) for number, entry in register.items()}
    oldest = await held_messages.list_oldest_holds(tx, {key for keys in owners.values() for key in keys})
    doubtful = {held.owner_key for held in oldest if held.hold == "failed" or now - held.received_at > USUAL_WAIT_MAX}
    return HeldFills(
        since=min((held.received_at for held in oldest), default=None),
        doubtful_numbers={number for number, keys in owners.items() if doubtful.intersection(keys)},
    )


async def classify_hold(context: Context, envelope: Envelope, code: str, *, is_dead_letter: bool) -> Hold:
    """Return how we hold the fills of a message that has failed or waits with this error code."""
    if code not in _OUR_FAILURES or not _carries_fills(envelope.kind):
        return "none"
    if not await may_send(context, envelope) or not _may_contain_fills(context, envelope):
        return "none"
    was_dead_letter = code == "replayed"  # An operator has replayed it, but it has not been processed yet.
    return "failed" if is_dead_letter or was_dead_letter else "retry"


def _carries_fills(kind: str) -> bool:
    """Return whether this kind of message is a pharmacy's submission, other than a zero report."""
    model = kinds().get(kind)
    return model is not None and model.after_failover == "submission" and model is not DispensationZeroReported


def _may_contain_fills(context: Context, envelope: Envelope) -> bool:
    """Return False for an invalid message, a test file, the void of a file, and a file with only zero reports."""
    if envelope.size > _READ_BYTES_MAX:
        return True
    try:
        file = get_file(decode(open_body(envelope, context.programme.vault), Limits()))
        if file is None:  # A valid message that is not a file consists of its records.
            return True
        return _file_may_have_fills(context, file)
    except Permanent as error:
        return error.code in _UNREADABLE_CODES
    except Exception:  # noqa: BLE001 - This may be the very bug for which the message is held.
        return True


def _file_may_have_fills(context: Context, file: bytes) -> bool:
    reader = FileReader(file, CheckRules(context.today, body_bytes_max=_READ_BYTES_MAX))
    if reader.header is None:  # Only our small limit may have kept it from being read.
        return len(file) > _READ_BYTES_MAX or file.startswith(_ARCHIVE_SIGNATURES)
    if reader.header.is_test or reader.header.voids:
        return False
    return reader.failed or any(reader.chunks())
