"""Find the urgent alerts of which the operators on call must know, each with its reasons and its sources.

A *source* is the server, disk, clock, job or component that fails. For example, two full disks are one alert, ``disk_full``,
with two sources.
"""

from __future__ import annotations

import textwrap
from collections.abc import Collection, Sequence
from datetime import timedelta
from typing import Final, NamedTuple

from handlers.context import Context
from handlers.operations import alert_checks
from handlers.operations._site_startup import list_settled_roles
from handlers.operations.operator_alerts import OperatorAlert, list_running_roles
from handlers.operations.status_snapshot import Snapshot
from handlers.program.policy import Policy
from handlers.program.schedule import INTERVAL_MINUTES
from store.operations import alarms, paused

_REASON_CHARS_MAX: Final = 10_000
"""An email with a longer text would not be sent. A recovery's findings can list any number of message IDs."""
_MORE: Final = " and more, which `pmp status` shows."
_STALL_DETECTION_MAX: Final = timedelta(minutes=3)
"""A resumed queue is found to be still stalled after up to five checks, 20 seconds apart, or abandoned after two minutes."""


class UrgentAlert(NamedTuple):
    """All urgent alerts with one name, which share an email."""

    name: str
    reasons: Sequence[str]
    sources: set[str]


async def list_urgent_alerts(context: Context, snapshot: Snapshot, emailed_names: Collection[str]) -> list[UrgentAlert]:
    """Return the urgent alerts in the order of their names, including the emailed ones that a pause or a wait only hides."""
    alerts = [alert for alert in snapshot.needs if alert.urgency == "now" and not _blocks_own_email(alert)]
    names = {alert.name for alert in alerts}
    sources_by_name = _list_sources(snapshot, context.policy)
    for name in emailed_names:
        if hidden_sources := await _list_hidden_sources(context, snapshot, name):
            names.add(name)
            sources_by_name[name] = sources_by_name.get(name, set()) | hidden_sources
    return [UrgentAlert(name, list_reasons(alerts, name), sources_by_name.get(name, set())) for name in sorted(names)]


def list_reasons(alerts: Sequence[OperatorAlert], name: str) -> list[str]:
    """Return a paragraph for each alert with this name."""
    reasons = [f"{alert.text}. {alert.detail}" for alert in alerts if alert.name == name]
    return [textwrap.shorten(reason, _REASON_CHARS_MAX, placeholder=_MORE) for reason in reasons]


def _blocks_own_email(alert: OperatorAlert) -> bool:
    """Return whether this is a pause whose email could go out only after it has ended."""
    return alert.name == "paused" and alert.about in alert_checks.ALERT_EMAIL_COMPONENTS


def _list_sources(snapshot: Snapshot, policy: Policy) -> dict[str, set[str]]:
    """Return what is failing, by the name of its alert."""
    last_check = snapshot.status.proof
    return {
        **alert_checks.list_sources(snapshot.status),
        # Overdue registrations can last for months, and must not hide that a new list is on hold.
        "licenses_unconfirmed": _list_license_stages(snapshot),
        "nobody_consumes": alert_checks.list_abandoned_queues(snapshot.status, snapshot.pauses),
        # The email about an overdue integrity check must not hide the errors that the check then finds.
        "proof_failed": {"errors" if last_check and last_check.faults else "overdue"},
        "sweep_missed": _list_overdue_sources(snapshot, policy),
        # These two are the relay's services, under the names by which an operator pauses them.
        "events_stand_still": {"publish"},
        "retries_overdue": {"waiting"},
    }


def _list_license_stages(snapshot: Snapshot) -> set[str]:
    return {alert.about for alert in snapshot.needs if alert.name == "licenses_unconfirmed"}


def _list_overdue_sources(snapshot: Snapshot, policy: Policy) -> set[str]:
    """Return the overdue jobs. A missing scheduler or worker makes one job after another overdue, so these do not count then."""
    status = snapshot.status
    late_jobs = set(alert_checks.list_late_sweeps(status, snapshot.pauses, policy)) - snapshot.waiting_jobs.keys()
    if "scheduler" not in list_running_roles(status):
        is_longer_than_restart = any(job in INTERVAL_MINUTES for job in late_jobs)
        return {"scheduler"} if is_longer_than_restart else set()
    return late_jobs if {"scheduler", "worker"} <= list_settled_roles(status) else set()


async def _list_hidden_sources(context: Context, snapshot: Snapshot, name: str) -> frozenset[str]:
    """Return the emailed sources of an alert that a pause or a wait may hide, although nothing was repaired."""
    emailed_sources = await alarms.load_sources(context.tx, name) or frozenset()
    if name == "sweep_missed":
        return emailed_sources & alert_checks.list_unfinished_sweeps(snapshot.status, context.policy)
    if name == "licenses_unconfirmed" and "held" in _list_license_stages(snapshot):
        return emailed_sources  # Overdue registrations are not checked while a list is on hold.
    unchecked = {pause.part for pause in snapshot.pauses}
    if name == "nobody_consumes":
        unchecked = alert_checks.list_unchecked_queues(snapshot.status, snapshot.pauses)
    if name in ("nobody_consumes", "queue_stalled"):
        unchecked |= {queue for queue in emailed_sources if await _was_just_resumed(context, queue)}
    return emailed_sources & unchecked


async def _was_just_resumed(context: Context, queue: str) -> bool:
    resumed_at = await paused.find_last_resume(context.tx, queue)
    return resumed_at is not None and abs(context.now - resumed_at) <= _STALL_DETECTION_MAX
