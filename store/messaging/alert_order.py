"""Keep back e-mails to the operators on call that are no longer true.

Of the e-mails about one need to one person, only the newest is sent. "Solved" is sent only if the last one that left
was an alert.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from datetime import datetime, timedelta

from store.contract import Transaction
from store.messaging.outbox import LeasedMessage, SendingOutcome

_KEY = re.compile(r"(?P<need>administrators\.need:\w+:)(?P<state>now|over):")
_ON_ITS_WAY = frozenset({"claimed", "handed_over", "unknown"})
_WAIT = timedelta(seconds=10)


async def untrue_alerts(tx: Transaction, leased: Sequence[LeasedMessage], now: datetime) -> list[SendingOutcome]:
    """Return the results for the leased alerts that are not sent now: discarded, or due later."""
    numbers = {one.no for one in leased}
    outcomes = [
        await _outcome(tx, one, key, numbers, now) for one in leased if (key := _KEY.match(one.key or "")) is not None
    ]
    return [one for one in outcomes if one is not None]


async def _outcome(
    tx: Transaction, mail: LeasedMessage, key: re.Match[str], leased: Collection[int], now: datetime
) -> SendingOutcome | None:
    rows = await tx.rows("outbox.alerts_to", destination=mail.destination, pattern=f"{key['need']}%")
    if any(row["no"] > mail.no for row in rows):
        return SendingOutcome(mail.no, "discarded", mail.attempts, now, "not sent: it is no longer true")
    last = next((row for row in rows if row["no"] not in leased), None)
    if last is not None and last["state"] in _ON_ITS_WAY:
        return SendingOutcome(mail.no, "due", mail.attempts, now + _WAIT, "delayed: the e-mail before it is on its way")
    told = next((row["key"] for row in rows if row["state"] in ("sent", "held")), "")
    if key["state"] == "over" and not told.startswith(f"{key['need']}now:"):
        return SendingOutcome(mail.no, "discarded", mail.attempts, now, "not sent: its alert was not sent")
    return None
