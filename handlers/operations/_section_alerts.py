"""Alert the operator about the sections that the Dashboard or the daily email could not show (rule 11)."""

from datetime import datetime, timedelta
from typing import Final

from handlers.operations.alert_keys import parse_alert_key
from handlers.operations.operator_alerts import OperatorAlert
from store.contract import Transaction
from store.operations import failures
from store.operations.failures import Failure

SECTION_UNAVAILABLE: Final = "section_unavailable"
_LIFETIME: Final = timedelta(days=3)
"""A failure must outlast the time until the next email, even if that is late."""


async def load_section_failures(tx: Transaction, now: datetime) -> list[Failure]:
    """Return the failures of the sections that have not worked since."""
    current = await failures.list_current(tx, after=now - _LIFETIME)
    return [failure for failure in current if parse_alert_key(failure.part).alert == SECTION_UNAVAILABLE]


async def find_section_alerts(tx: Transaction, now: datetime) -> list[OperatorAlert]:
    """Return an alert for the Dashboard and one for the email, if it lacked a section the last time."""
    return [
        OperatorAlert(
            SECTION_UNAVAILABLE,
            "today",
            f"The administrators' {parse_alert_key(failure.part).subject} is incomplete",
            failure.error,
            "pmp sweep administrators_digest --dry-run --show",
        )
        for failure in await load_section_failures(tx, now)
    ]
