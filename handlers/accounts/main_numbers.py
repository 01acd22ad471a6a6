"""Decide when an account keeps its main number, although a message or an approval names another (rules 20, 21).

A status belongs to its number, so replacing the number could end a sanction that nobody has lifted.
"""

from datetime import datetime

from handlers.context import AnyContext, HandlerContext
from handlers.outcomes import Refuse
from messages.credential import SANCTIONS, CredentialChanged
from store.accounts import credentials, known_numbers, main_numbers
from store.accounts.credentials import UNDATED, CredentialStatus, Kind, StoredStatus
from store.accounts.main_numbers import MainNumber
from store.contract import Transaction


def get_reported_at(context: HandlerContext[CredentialChanged]) -> datetime:
    """Return the time of a message's status. It is no later than its receipt, however long the message has waited since."""
    return min(context.message.as_of or context.received_at, context.received_at)


async def is_assignment_outdated(context: AnyContext, account_id: str, status: CredentialStatus) -> bool:
    """Return whether the account's main number was confirmed after this status, or is under a sanction of any date."""
    main_number = await main_numbers.get(context.tx, account_id, status.kind)
    if main_number is not None and (main_number.confirmed_as_of or UNDATED) > status.as_of:
        return True
    return await _lock_sanction(context.tx, status.kind, main_number) is not None


async def is_ended_former_number(context: AnyContext, account_id: str, status: CredentialStatus) -> bool:
    """Return whether one of the account's other numbers has lapsed. A sanctioned one must still replace the main number."""
    has_lapsed = status.status not in SANCTIONS and status.lapses_on <= context.today
    return has_lapsed and await known_numbers.is_noted(context.tx, account_id, status.kind, status.number)


async def check_no_later_sanction(context: AnyContext, account_id: str, kind: Kind) -> None:
    """Refuse the approval of another number if a sanction of the current one was received after that approval."""
    main_number = await main_numbers.get(context.tx, account_id, kind)
    sanction = await _lock_sanction(context.tx, kind, main_number)
    if sanction is not None and sanction.seq > context.seq:
        text = (
            "Please review this request again. After it was approved, we received a report that the number "
            f"it would replace is {sanction.status.status}."
        )
        raise Refuse("superseded", text, field="change_id", superseded_by=sanction.seq)


async def _lock_sanction(tx: Transaction, kind: Kind, main_number: MainNumber | None) -> StoredStatus | None:
    """Return the status of the account's main number, if that is a sanction."""
    if main_number is None:
        return None
    stored_by_key = await credentials.lock_all(tx, kind, [main_number.match_key], main_number.scope)
    stored = stored_by_key.get(main_number.match_key)
    return stored if stored is not None and stored.status.status in SANCTIONS else None
