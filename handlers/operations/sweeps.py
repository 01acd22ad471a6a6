"""The administrators' daily e-mail: what waits, what is late and what needs a decision (rule 11)."""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import datetime, time, timedelta
from functools import partial
from math import ceil

from pydantic import JsonValue

from handlers.context import Context
from handlers.digest import DigestContext, keep_rows, sections
from handlers.operations import operator_alerts
from handlers.operations.alert_help import HELP
from handlers.rights.administrators import administrators_to_tell
from handlers.sweeps import ChoreSweep, change, daily, every
from store.messaging import sealings
from store.operations import alarms, retention, sweep_runs


@daily("07:00", is_for_staff=True)
async def administrators_digest(context: Context) -> AsyncIterator[None]:
    """E-mail the administrators what waits for them, what is late and what failed (rule 11)."""
    parts: list[JsonValue] = []
    waiting = to_do = 0
    tx, today = context.tx, context.today
    last_on = await sweep_runs.last_before(tx, "administrators_digest", today)
    digest = DigestContext(tx=tx, programme=context.programme, now=context.now, last_on=last_on)
    for section in sections():
        found = await section.find(digest)
        if section.is_slow:
            await change(context, partial(keep_rows, section=section, found=found))
        waiting += found.number
        if found.rows:
            more = [f"and {found.left_out} more"] if found.left_out else []
            rows: list[JsonValue] = [*found.rows, *more]
            title = f"{section.title} ({found.number})" if found.number else section.title
            ids: list[JsonValue] = [[entry.reference, entry.by] for entry in found.entries]
            part: dict[str, JsonValue] = {"title": title, "to_do": section.to_do, "page": section.page or None}
            parts.append(part | {"rows": rows, "ids": ids} | ({"about": section.about} if section.about else {}))
            to_do += found.number if section.needs_you else 0
    if waiting:
        facts: dict[str, JsonValue] = {"date": today.isoformat(), "to_do": to_do, "sections": parts}
        for administrator in await administrators_to_tell(context):
            context.notify("administrators.digest", administrator, facts)
    yield


_PAGE = 500


async def _sent(context: Context) -> int:
    """Delete the texts of old e-mails, events and answers."""
    return await retention.forget_sent(context.tx, _midnight(context, context.policy.outbox_days), page=_PAGE)


async def _messages(context: Context) -> int:
    """Delete old messages from the inbox, except their sender and time (rule 50)."""
    return await retention.forget_messages(context.tx, _midnight(context, context.policy.inbox_days), page=_PAGE)


async def _refused(context: Context) -> int:
    """Delete old refused messages."""
    return await retention.forget_refused(context.tx, _midnight(context, context.policy.refused_days), page=_PAGE)


async def _sealings(context: Context) -> int:
    """Delete how old HTTP requests were sealed. The inbox no longer recognizes their messages."""
    return await sealings.forget(context.tx, _midnight(context, context.policy.inbox_days), page=_PAGE)


async def _reports(context: Context) -> int:
    """Erase stored history reports after their retention period (rule 112)."""
    days = ceil(context.policy.report_years * 365.25)
    return await retention.erase_reports(context.tx, _midnight(context, days), page=_PAGE)


def _midnight(context: Context, days_ago: int) -> datetime:
    return context.policy.day_begins(context.today - timedelta(days=days_ago))


RETENTION = ChoreSweep("retention", time(3, 30), (_sent, _refused, _messages, _sealings, _reports))


# What needs a person at once is e-mailed to the operators on call: once when it begins, and once when it is over. The relay
# sends neither if it is over before the first one has left.

_STARTING = timedelta(minutes=5)
_SOLVED_BY_STARTING = frozenset(
    {"nobody_consumes", "sweep_missed", "retries_overdue", "mail_stands_still", "events_stand_still"}
)


@every(minutes=1, is_for_staff=True)
async def operators_on_call(context: Context) -> AsyncIterator[None]:
    """E-mail the operators on call what needs them at once."""
    people = context.programme.operators_on_call
    if people:
        seen = await operator_alerts.look(context.tx, context.policy, context.now)
        urgent = [need for need in seen.needs if need.urgency == "now"]
        names, told = {need.name for need in urgent}, await alarms.told(context.tx)
        is_starting = not any(
            "scheduler" in one.roles
            and one.started_at + _STARTING <= context.now <= one.seen_at + operator_alerts.SILENT
            for one in seen.status.processes
        )
        for name in sorted(names - told):
            reasons: list[JsonValue] = [f"{need.text}. {need.detail}" for need in urgent if need.name == name]
            can_wait = is_starting and name in _SOLVED_BY_STARTING
            due_at = context.now + _STARTING if can_wait else None
            await change(context, partial(_begin_alarm, name=name, reasons=reasons, due_at=due_at))
        for name in sorted(told - names):
            await change(context, partial(_end_alarm, name=name))
    yield


async def _begin_alarm(context: Context, name: str, reasons: list[JsonValue], due_at: datetime | None) -> None:
    if await alarms.begin(context.tx, name, context.now):
        _tell(context, name, "now", reasons, due_at)


async def _end_alarm(context: Context, name: str) -> None:
    if await alarms.end(context.tx, name):
        _tell(context, name, "over", [])


def _tell(context: Context, name: str, state: str, reasons: list[JsonValue], due_at: datetime | None = None) -> None:
    help_ = HELP[name]
    steps: list[JsonValue] = [step.replace("`", "") for step in help_.steps]
    facts: dict[str, JsonValue] = {"state": state, "title": help_.title, "reasons": reasons, "steps": steps}
    for person in context.programme.operators_on_call:
        context.notify(
            "administrators.need", person, facts, occasion=f"{name}:{state}:{context.now.isoformat()}", due_at=due_at
        )
