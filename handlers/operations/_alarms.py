"""Email the operators on call when an urgent alert fires, when it gets a new source, and when it is resolved.

An *alarm* is the stored record that they have been told of an alert, and of which sources. For example, a full disk begins
the alarm ``disk_full``. A second full disk causes a second email, and a third email follows when both have room again. Several
processes run this at once, so only the one whose write changes the alarm sends the email. The relay sends no email at all if
the alert is resolved before the first has been sent.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from functools import partial
from typing import Final, Literal

from pydantic import JsonValue

from handlers.context import Context
from handlers.operations import alert_checks
from handlers.operations._site_startup import SOLVED_BY_STARTING, STARTUP_GRACE, find_grace_end, list_awaiting_checks
from handlers.operations._urgent_alerts import UrgentAlert, list_reasons, list_urgent_alerts
from handlers.operations.alert_help import HELP
from handlers.operations.status_snapshot import take_snapshot
from handlers.sweeps import change
from store.operations import alarms, overview

_CLOCK_WRONG: Final = "clock_wrong"


async def update_alarms(context: Context) -> None:
    """Begin, extend and end the alarms, so that they match the urgent alerts."""
    # This comes first, so that an alarm which another process begins in the meantime is not taken for resolved.
    emailed_names = await alarms.list_emailed(context.tx)
    snapshot = await take_snapshot(
        context.tx,
        context.policy,
        context.now,
        context.programme.roles,
        slow_alerts=(),
        running_job="operators_on_call",
    )
    urgent_alerts = await list_urgent_alerts(context, snapshot, emailed_names)
    awaiting_checks = list_awaiting_checks(snapshot.status)
    grace_ends_at = find_grace_end(snapshot.status, context.now)

    for alert in urgent_alerts:
        due_at = grace_ends_at if alert.name in SOLVED_BY_STARTING else None
        if alert.name not in emailed_names:
            await change(context, partial(_begin_alarm, alert=alert, due_at=due_at))
        elif alert.sources and due_at is None:  # A further source waits for the site to start too.
            is_awaiting_checks = alert.name in awaiting_checks
            if is_awaiting_checks and await alarms.load_sources(context.tx, alert.name) is None:
                continue  # An earlier release's email also covers the machines that have yet to report again.
            # Machines whose clocks differ also disagree on which reports about clocks are recent.
            has_all_sources = not is_awaiting_checks and alert.name != _CLOCK_WRONG
            await _follow_sources(context, alert, has_all_sources=has_all_sources)

    if snapshot.is_resuming:
        return  # Such a snapshot omits some alerts, so a missing one need not be resolved.
    resolved_names = emailed_names - {alert.name for alert in urgent_alerts} - awaiting_checks
    for name in sorted(resolved_names):
        # An email that still waits for the site to start is canceled, because the other alert says what is wrong.
        if name in snapshot.unresolved_names and not await _is_first_email_waiting(context, name):
            continue
        await change(context, partial(_end_alarm, name=name, reasons=list_reasons(snapshot.needs, name)))


async def update_clock_alarm(context: Context) -> None:
    """Begin or extend only the alarm about wrong clocks."""
    status = await overview.status(context.tx, context.now)
    reasons = list_reasons(alert_checks.check_clocks(status, context.policy), _CLOCK_WRONG)
    if not reasons:
        return
    alert = UrgentAlert(_CLOCK_WRONG, reasons, alert_checks.list_sources(status)[_CLOCK_WRONG])
    if alert.name in await alarms.list_emailed(context.tx):
        await _follow_sources(context, alert, has_all_sources=False)
    else:
        await change(context, partial(_begin_alarm, alert=alert, due_at=None))


async def _begin_alarm(context: Context, alert: UrgentAlert, due_at: datetime | None) -> None:
    """Send the first email, at once or at ``due_at``, when the site should have finished starting."""
    if await alarms.begin(context.tx, alert.name, context.now):
        if due_at is None:  # During a start, most sources disappear by themselves, so they are stored later.
            await alarms.set_sources(context.tx, alert.name, alert.sources)
        _email_operators(context, alert.name, "now", alert.reasons, due_at)


async def _follow_sources(context: Context, alert: UrgentAlert, *, has_all_sources: bool) -> None:
    """Email an alert again if it has a new source. Forget the repaired sources only if the alert has all current ones."""
    if await _is_first_email_waiting(context, alert.name):
        return
    emailed = await alarms.load_sources(context.tx, alert.name)
    has_new_source = emailed is not None and not alert.sources <= emailed  # An email without stored sources covers all.
    remembered = frozenset(alert.sources if has_all_sources else alert.sources.union(emailed or ()))

    async def remember(writer: Context) -> None:
        if await alarms.set_sources(writer.tx, alert.name, remembered) and has_new_source:
            _email_operators(writer, alert.name, "now", alert.reasons)

    if remembered != emailed:
        await change(context, remember)


async def _is_first_email_waiting(context: Context, name: str) -> bool:
    """Return whether the first email about an alert may still be waiting for the site to start."""
    if name not in SOLVED_BY_STARTING or await alarms.load_sources(context.tx, name) is not None:
        return False
    return await alarms.has_begun_after(context.tx, name, context.now - STARTUP_GRACE)


async def _end_alarm(context: Context, name: str, reasons: Sequence[str]) -> None:
    """Tell the operators that an alert is resolved, or only no longer urgent if it still has reasons."""
    if await alarms.end(context.tx, name):
        _email_operators(context, name, "over", reasons)


def _email_operators(
    context: Context, name: str, state: Literal["now", "over"], reasons: Sequence[str], due_at: datetime | None = None
) -> None:
    alert_help = HELP[name]
    payload: dict[str, JsonValue] = {
        "state": state,
        "title": alert_help.title,
        "reasons": list(reasons),
        "steps": [step.replace("`", "") for step in alert_help.steps],
    }
    for operator in context.programme.operators_on_call:
        context.notify(
            "administrators.need",
            operator,
            payload,
            occasion=f"{name}:{state}:{context.now.isoformat()}",
            due_at=due_at,
        )
