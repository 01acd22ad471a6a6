"""Decide which e-mails may be sent now.

An address that is marked gets no e-mail. No recipient gets more e-mails in an hour than the limit. E-mails over the limit are
sent later, in their order. Urgent notices are always sent, and before all others.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from messages.message import normalise_address
from store.contract import Transaction, as_moment, as_text
from store.messaging import bounces, outbox
from store.messaging.alert_order import untrue_alerts
from store.messaging.outbox import LeasedMessage, SendingOutcome

_HOUR = timedelta(hours=1)
_LEASES_MAX = 10
"""If no e-mail of a lease may be sent, we lease more at once. So many e-mails to one recipient do not delay the others."""


@dataclass(frozen=True, slots=True)
class RecipientRules:
    """The limit of e-mails to one recipient in an hour, and the notices that are too urgent for any limit."""

    per_hour: int = 30
    urgent: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class _Recent:
    """The e-mails of one notice that a recipient got in the last hour."""

    number: int
    oldest_at: datetime


async def lease_mails(
    tx: Transaction,
    rules: RecipientRules,
    *,
    now: datetime,
    leased_until: datetime,
    leased_by: str,
    most: int,
    first: Collection[str] = (),
) -> list[LeasedMessage]:
    """Reserve the e-mails that are due and may be sent. The same transaction refuses or delays the others.

    Urgent notices, and those named in ``first``, are reserved before all others.
    """
    names = rules.urgent.union(first)
    for _ in range(_LEASES_MAX):
        leased = await outbox.lease_named(tx, names, now=now, leased_until=leased_until, leased_by=leased_by, most=most)
        if room := most - len(leased):
            leased += await outbox.lease(tx, "mail", now=now, leased_until=leased_until, leased_by=leased_by, most=room)
        by_number = {one.no: one for one in await _kept_back(tx, rules, leased, now)}
        by_number |= {one.no: one for one in await untrue_alerts(tx, leased, now)}
        kept_back = list(by_number.values())
        await outbox.settle_all(tx, kept_back, leased_by, now)
        if len(kept_back) < len(leased) or not leased:
            return sorted((one for one in leased if one.no not in by_number), key=lambda one: one.no)
    return []


async def _kept_back(
    tx: Transaction, rules: RecipientRules, leased: Sequence[LeasedMessage], now: datetime
) -> list[SendingOutcome]:
    """Return the results for e-mails that may not be sent now: refused, or due later."""
    limited = [(normalise_address(mail.destination), mail) for mail in leased if mail.name not in rules.urgent]
    if not limited:
        return []
    recipients = {recipient for recipient, _ in limited}
    marked = await bounces.marked_among(tx, recipients)
    recent = await _recent_mails(tx, recipients - marked, now)
    numbers = Counter({key: one.number for key, one in recent.items()})
    # These numbers include the leased e-mails. The loop counts them one by one.
    numbers.subtract((normalise_address(mail.destination), mail.name) for mail in leased)
    kept_back: list[SendingOutcome] = []
    for recipient, mail in limited:
        if recipient in marked:
            reason = "not sent: earlier e-mails to this address came back"
            kept_back.append(SendingOutcome(mail.no, "refused", mail.attempts, now, reason))
            continue
        key = recipient, mail.name
        hours = numbers[key] // rules.per_hour
        numbers[key] += 1
        if hours:
            reason = f"delayed: {rules.per_hour} e-mails of one notice an hour to one recipient"
            due_at = recent[key].oldest_at + hours * _HOUR
            kept_back.append(SendingOutcome(mail.no, "due", mail.attempts, due_at, reason))
    return kept_back


async def _recent_mails(tx: Transaction, recipients: set[str], now: datetime) -> dict[tuple[str, str], _Recent]:
    rows = await tx.rows("outbox.sent_lately", keys=json.dumps(sorted(recipients)), since=as_text(now - _HOUR))
    return {
        (row["recipient"], row["name"]): _Recent(
            int(row["number"]), as_moment(row["oldest_at"]) if row["oldest_at"] else now
        )
        for row in rows
    }
