"""`pmp status`: show whether the site keeps up, the operator alerts, and what is waiting or has failed."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from datetime import datetime
from typing import Annotated

from cyclopts import Parameter

from frontends.cli.app import (
    EXIT_OK,
    AsJson,
    WrongUse,
    exit_code,
    load_site_settings,
    open_existing_store,
    store_to_change,
)
from frontends.cli.bulk_actions import build_decision
from frontends.cli.output import (
    format_stored_timestamp,
    format_table_time,
    print_json,
    print_line,
    print_table,
    print_wrapped,
)
from frontends.command_support.terminal import print_stderr
from handlers.operations import status_snapshot
from handlers.operations.alert_keys import build_server_exit_key
from handlers.operations.operator_alerts import OperatorAlert, format_capped_count, sanitize_kind
from handlers.operations.projection_status import ProjectionStatus, read_projection_status
from handlers.operations.status_snapshot import Snapshot
from handlers.program.dates import format_age, format_count
from handlers.program.roles import load_roles
from messages.errors import BrokerAway, Misconfigured, PmpError
from store.contract import Transaction
from store.operations import failures, overview
from store.operations.flow import sum_by_outcome
from store.operations.overview import FailureGroup, MessageTotals, OutboxCount, Status
from workers.broker import queue_depths
from workers.broker.queue_depths import Depth
from workers.broker.subscribers import Subscriber, try_listing_subscribers
from workers.factory import build_management_client, now
from workers.operator_tools import places
from workers.operator_tools.write_probe import WriteProbe
from workers.settings import Settings

_COUNTED_WORK_MAX = 4_000_000  # More than Connecticut's patients, and counted within seconds.
_STATE_LABELS = {
    "refused": "rejected",
    "due": "pending",
    "held": "on hold",
    "unknown": "unconfirmed",
    "claimed": "being sent",
    "handed_over": "being sent",
}
"""The console's words for the states of outgoing messages."""
_CHANNEL_NOUNS = {"mail": ("email", "emails"), "event": ("event", "events"), "answer": ("reply", "replies")}


async def status(
    *,
    everything: Annotated[
        bool, Parameter(name="--all", negative="", help="Also list empty queues, scheduled jobs and processes.")
    ] = False,
    retired: Annotated[
        str, Parameter(help="First clear the alert about this stopped server, because it was retired or renamed.")
    ] = "",
    why: Annotated[str, Parameter(help="The reason for --retired, which the audit trail records.")] = "",
    json: AsJson = False,
) -> int:
    """Show the current state of the system: operator alerts, failed messages, queues, subscribers and unsent messages.

    Exit code 69: RabbitMQ or its management API is unavailable. Exit code 78: one of them rejected the login. In both
    cases, the rest of the status is still shown.
    """
    if bool(retired) != bool(why):
        raise WrongUse("Specify both --retired and --why, or neither.")
    settings = load_site_settings()
    if retired:
        await _retire_server(settings, retired, why)
    current_time = now()

    async def read_status(tx: Transaction) -> tuple[Snapshot, ProjectionStatus, MessageTotals | None]:
        snapshot = await status_snapshot.take_snapshot(
            tx, settings.programme, current_time, load_roles(settings.roles_file)
        )
        projection = await read_projection_status(tx, settings.programme, limit=_COUNTED_WORK_MAX)
        message_totals = await overview.count_messages(tx) if json else None  # Only the JSON output has these counts.
        return snapshot, projection, message_totals

    async with open_existing_store(settings) as store:
        snapshot, projection, message_totals = await store.read(read_status)
        # A database that accepts no writes cannot store an alert about that, so the probe tries a write and adds one.
        snapshot = await WriteProbe(store).complete(snapshot)
    queues, error = await _read_available_depths(settings)
    subscribers = await try_listing_subscribers(build_management_client(settings)) if queues and not error else None
    assessment = places.assess(snapshot, places.BrokerCounts(queues, is_unreachable=error is not None and not queues))
    if json:
        assert message_totals is not None
        print_json(
            _build_status_json(snapshot, assessment, projection, queues)
            | _build_totals_json(message_totals, snapshot.status.causes)
            | {"subscribers": None if subscribers is None else _build_queues_json(subscribers)}
        )
    else:
        _print_summary(assessment, snapshot)
        _print_alerts(assessment, are_queues_checked=bool(queues))
        _print_work(snapshot.status, projection)
        _print_queues(assessment.queues, queues, include_empty=everything)
        if queues:
            _print_subscribers(subscribers)
        if everything:
            _print_sweeps_and_processes(snapshot.status)
    return EXIT_OK if error is None else exit_code(error)


async def _retire_server(settings: Settings, server: str, reason: str) -> None:
    """End the alert about a server's exit, which otherwise lasts until that server reports again."""
    decision = build_decision(settings, reason)
    component = build_server_exit_key(server).text

    async def end_failure(tx: Transaction) -> None:
        if not await failures.count(tx, component):
            raise WrongUse("No stopped server has this name. Copy the command from the alert in `pmp status`.")
        await failures.end(tx, component, decision.now())
        await decision.record(tx, "server retired", server)

    async with store_to_change(settings) as store:
        await store.write(end_failure)
    print_stderr(f"The alert about {server} was cleared.")


async def read_queue_depths(
    settings: Settings, *, has_journal: bool = False
) -> tuple[Sequence[Depth], PmpError | None]:
    """Return the counts of the queues. If RabbitMQ cannot be asked, print the error, and return it with no queues.

    A missing URL is an error only if the database has a journal, which shows that the site has a broker.
    """
    if not settings.amqp_url.get_secret_value():
        missing_url = Misconfigured("RabbitMQ is not configured (PMP_AMQP_URL).")
        print_stderr(f"The queues were not checked: {missing_url}")
        return (), missing_url if has_journal else None
    try:
        return await queue_depths.depths(settings.amqp_url.get_secret_value(), build_management_client(settings)), None
    except (BrokerAway, Misconfigured) as error:
        print_stderr(f"The queues were not checked: {error}")
        return (), error


async def _read_available_depths(settings: Settings) -> tuple[Sequence[Depth], PmpError | None]:
    """Do as ``read_queue_depths``. If only the management API has failed, return the other counts with its error."""
    url = settings.amqp_url.get_secret_value()
    if not (url and settings.management_url.get_secret_value()):
        return await read_queue_depths(settings)
    try:
        return await queue_depths.depths(url, build_management_client(settings)), None
    except (BrokerAway, Misconfigured) as error:
        queues: Sequence[Depth] = ()
        with suppress(BrokerAway, Misconfigured):
            queues = await queue_depths.depths(url, None)
        outcome = "Only the counts from the management API are missing" if queues else "The queues were not checked"
        print_stderr(f"{outcome}: {error}")
        return queues, error


def _print_summary(assessment: places.Assessment, snapshot: Snapshot) -> None:
    """Print whether the site keeps up, and each pause."""
    for sentence in assessment.sentences:
        print_wrapped(f"{sentence}.")
    for pause in snapshot.pauses:
        age = format_age(pause.since_at, snapshot.status.seen_at)
        print_wrapped(f"Paused: {pause.part}, by {pause.paused_by}, {age} ago. Reason: {pause.why}", rest="  ")
    print_line()


def _print_alerts(assessment: places.Assessment, *, are_queues_checked: bool) -> None:
    """Print one sentence on whether everything runs, and then each alert with the command that helps."""
    alerts = assessment.alerts
    summary = f"{format_count(len(alerts), 'alert')} need{'s' if len(alerts) == 1 else ''} attention"
    lacks_worker = any(queue.state == "stopped" for queue in assessment.queues)  # Its alert allows time for a restart.
    if lacks_worker or any(alert.urgency == "now" for alert in alerts):
        ending = f"and {summary}:" if alerts else "but there is no alert yet."
        print_line(f"The system is not fully operational, {ending}")
    elif not are_queues_checked:
        ending = f"{summary}:" if alerts else "there are no other alerts."
        print_line(f"The queues were not checked; {ending}")
    else:
        print_line(
            f"The system is running, but {summary}:" if alerts else "The system is running, with no active alerts."
        )
    for alert in alerts:
        print_wrapped(f"- {alert.text}. {alert.detail} → `{alert.command}`", rest="  ")
    print_line()


def _print_work(state: Status, projection: ProjectionStatus) -> None:
    if state.causes:
        _print_causes("Failed messages", state.causes, state.seen_at)
    if state.waiting:
        _print_causes("Deferred messages", state.waiting, state.seen_at)
    if state.backlog:
        _print_backlog(state)
    for sentence in projection.describe():
        print_wrapped(sentence)
    _print_traffic(state)


def _print_backlog(state: Status) -> None:
    rows = [
        (entry.sender, entry.queue, entry.count, format_age(entry.oldest_at, state.seen_at)) for entry in state.backlog
    ]
    print_table("Backlog: received, not processed yet", ["sender", "queue", "messages", "oldest"], rows)
    print_line()


def _print_traffic(state: Status) -> None:
    """Print the same numbers as the console's Overview, and how many outgoing messages are not sent yet."""
    outcomes = sum_by_outcome(state.passed)
    failed = format_count(outcomes.get("dead", 0), "failure")
    print_wrapped(
        f"Last 24 hours, as of the last heartbeat: {outcomes.get('done', 0):,} processed, "
        f"{outcomes.get('refused', 0):,} rejected, {failed} (including failed replays)."
    )
    dead_letters = format_count(sum(cause.count for cause in state.causes), "open dead letter")
    deferred = format_count(sum(cause.count for cause in state.waiting), "message")
    print_wrapped(f"Now: {dead_letters}, {deferred} waiting for a retry or another message.")
    unsent = [_describe_unsent(group, state.seen_at) for group in _merge_being_sent(state.outbox)]
    if count := len(state.recheck_replies):
        unsent.append(f"{format_capped_count(count)} rejected {'email' if count == 1 else 'emails'} to be retried")
    print_wrapped(f"Outbox: {'; '.join(unsent) or 'empty'}.")


def _merge_being_sent(groups: Sequence[OutboxCount]) -> list[OutboxCount]:
    """Add up the states that have the same label."""
    merged: dict[tuple[str, str], OutboxCount] = {}
    for group in groups:
        key = group.channel, _STATE_LABELS.get(group.state, group.state)
        merged[key] = replace(group, count=group.count + merged[key].count) if key in merged else group
    return list(merged.values())


def _describe_unsent(group: OutboxCount, seen_at: datetime) -> str:
    singular, plural = _CHANNEL_NOUNS[group.channel]
    messages = f"{format_capped_count(group.count)} {singular if group.count == 1 else plural}"
    if group.state == "due" and group.oldest_at is not None and group.oldest_at > seen_at:
        return f"{messages} scheduled (next: {format_table_time(group.oldest_at, seconds=False)})"
    later = f" ({group.scheduled:,} of them scheduled for later)" if group.scheduled else ""
    return f"{messages} {_STATE_LABELS.get(group.state, group.state)}{later}"


def _print_queues(queues: Sequence[places.Place], depths: Sequence[Depth], *, include_empty: bool) -> None:
    consumers = {depth.name: depth.consumers for depth in depths}
    rows = [
        (queue.name, queue.format_count(), consumers[queue.name], queue.state, queue.format_wait())
        for queue in queues
        if queue.name in consumers and (include_empty or queue.count != 0)
    ]
    if rows:
        print_table("Queues", ["queue", "messages", "workers", "state", "longest wait"], rows)
    elif depths:
        print_line(f"Queues: all {len(depths)} are empty.")


def _print_subscribers(subscribers: Sequence[Subscriber] | None) -> None:
    if subscribers is None:
        print_line("Subscribers: unknown without RabbitMQ's management API (PMP_MANAGEMENT_URL).")
    elif subscribers:
        rows = [
            (
                queue.name,
                *("unknown" if n is None else n for n in (queue.depth, queue.consumers)),
                " ".join(queue.patterns),
            )
            for queue in subscribers
        ]
        print_table("Subscribers", ["queue", "waiting events", "readers", "patterns"], rows)


def _print_sweeps_and_processes(state: Status) -> None:
    sweeps = [
        (run.sweep, format_stored_timestamp(run.for_date), f"{format_age(run.ran_at, state.seen_at)} ago")
        for run in state.sweeps
    ]
    print_table("Scheduled jobs", ["job", "scheduled for", "last run"], sweeps)
    processes = [
        (process.machine, " ".join(process.roles), process.version, f"{format_age(process.seen_at, state.seen_at)} ago")
        for process in state.processes
    ]
    print_table("Processes", ["process", "roles", "version", "last heartbeat"], processes)


def _print_causes(title: str, causes: Sequence[FailureGroup], current_time: datetime) -> None:
    rows = [
        (
            sanitize_kind(cause.kind),
            cause.count,
            format_age(cause.oldest_at, current_time),
            cause.place,
            f"{cause.text} ({cause.code})",
        )
        for cause in causes
    ]
    print_table(title, ["type", "count", "oldest", "location", "reason"], rows)
    print_line()


def _build_status_json(
    snapshot: Snapshot, assessment: places.Assessment, projection: ProjectionStatus, queues: Sequence[Depth]
) -> dict[str, object]:
    state = snapshot.status
    return {
        "needs": [_build_alert_json(alert) for alert in assessment.alerts],
        "queues": _build_queues_json(queues),
        "last_day": sum_by_outcome(state.passed),
        "outbox": state.outbox,
        "waiting": state.waiting,
        "failures": state.causes,
        "sweeps": state.sweeps,
        "troubles": state.troubles,
        "processes": state.processes,
        "backlog": state.backlog,
        "summary": assessment.sentences,
        "places": [_build_place_json(place) for place in (*assessment.stages, *assessment.queues)],
        "pauses": snapshot.pauses,
        "rebuild_percent": projection.rebuild_percent,
        "catch_up": projection.history,
        "new_work": projection.new_work,
    }


def _build_place_json(place: places.Place) -> dict[str, object]:
    document = asdict(place)
    wait = document.pop("wait")
    return document | {"wait_seconds": None if wait is None else int(wait.total_seconds())}


def _build_totals_json(totals: MessageTotals, causes: Sequence[FailureGroup]) -> dict[str, object]:
    return {
        "inbox": totals.inbox,
        "deferred": asdict(totals.deferred) | {"next_due_at": totals.next_due_at},
        "dead_letters": {**totals.dead_letters, "groups": causes},
    }


def _build_alert_json(alert: OperatorAlert) -> dict[str, object]:
    """Leave out the sources, which serve only the emails."""
    return {name: value for name, value in asdict(alert).items() if name != "sources"}


def _build_queues_json(queues: Sequence[Depth]) -> list[dict[str, object]]:
    return [{"name": queue.name, "depth": queue.depth, "consumers": queue.consumers} for queue in queues]
