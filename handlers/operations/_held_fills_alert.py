"""Tell the operator whenever patient reports warn of a submission that we failed to process (rule 90)."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime
from typing import Final

from handlers.operations.operator_alerts import OperatorAlert
from store.contract import Transaction
from store.messaging import held_messages
from store.operations.waiting import USUAL_WAIT_MAX

_EFFECT: Final = "Patient reports warn that fills from the sender's pharmacies may be missing."


async def add_held_fills(tx: Transaction, alerts: list[OperatorAlert], now: datetime) -> list[OperatorAlert]:
    """Make the alert that names the cause urgent, or add one if there is none."""
    failure = await held_messages.find_warned_failure(tx, retried_since=now - USUAL_WAIT_MAX)
    if failure is None:
        return alerts
    candidates = [alert for alert in alerts if (alert.name, alert.about) == ("many_failures", failure.cause)]
    if failure.is_dead_letter:
        candidates += [alert for alert in alerts if alert.name == "failures"]
    else:
        same_cause = {("retries_overdue", ""), ("paused", "waiting"), ("failures", failure.cause)}
        candidates += [alert for alert in alerts if (alert.name, alert.about) in same_cause]
    if not candidates:
        text = f"A failed submission is waiting for its next attempt ({failure.code})"
        detail = f"{_EFFECT} Check why it failed, and that retries are not paused."
        return [*alerts, OperatorAlert("failures", "now", text, detail, "pmp status")]
    cause = candidates[0]
    urgent = replace(cause, urgency="now", detail=f"{cause.detail} {_EFFECT}")
    return [urgent if alert is cause else alert for alert in alerts]
