"""Start the periodic health checks of a process. A check that finds a problem raises an operator alert."""

from collections.abc import Awaitable, Callable, Collection
from datetime import timedelta
from functools import partial

import structlog

from store.contract import is_postgres
from store.engines.frozen_sessions import FROZEN_CHECK_SECONDS
from workers.broker.intake import CHECK_SECONDS, IntakeCheck
from workers.broker.replicas import check_nodes, check_replicas
from workers.broker.subscribers import check_subscribers
from workers.factory import build_management_client
from workers.infrastructure.clock_check import ClockCheck
from workers.infrastructure.service_loop import run_until_stopped, wait_for_any
from workers.operator_tools.key_check import KeyCheck
from workers.recovery import ownership
from workers.recovery.journal_check import JournalCheck
from workers.scheduler.alert_emails import AlertEmails
from workers.startup.disk_check import check_disks
from workers.startup.process import Process

log = structlog.get_logger("pmp")


def build_clock_check(process: Process, roles: Collection[str]) -> ClockCheck:
    """Return the check that compares this process's clock with the database's."""
    # A relay leases outbox rows, so its clock must also agree with the database's to within the lease.
    lease = timedelta(seconds=process.settings.lease_seconds) if "relay" in roles else None
    return ClockCheck(process.failures, lease)


def start_checks(process: Process, roles: Collection[str], clock_check: ClockCheck | None = None) -> None:
    """Start the checks that belong to these roles (worker, relay and scheduler)."""
    settings = process.settings
    failures = process.failures
    if "worker" in roles:
        process.start(_check_intake(process))
        _start_recoverability_checks(process)
        if management := build_management_client(settings):
            process.serve("subscribers", partial(check_subscribers, management, failures), poll_seconds=CHECK_SECONDS)
    # This checks the configured encryption and audit keys against what the database needs.
    key_check = KeyCheck(settings, process.processor.programme.vault, failures)
    process.serve("keys", key_check.run_once, poll_seconds=CHECK_SECONDS)
    process.serve("disks", partial(check_disks, settings, roles, failures), poll_seconds=CHECK_SECONDS)
    clock_check = clock_check or build_clock_check(process, roles)
    # Only one process sends each round of alert emails. A relay that knows no operators would take the round, and send nothing.
    sends_alert_emails = "relay" in roles and bool(settings.operators_on_call)
    if sends_alert_emails:
        _start_alert_emails(process, clock_check)
    else:
        process.serve("clock", clock_check.run_once, poll_seconds=CHECK_SECONDS)
    if is_postgres(settings.store.get_secret_value()):
        process.serve("frozen sessions", partial(_end_frozen_sessions, process), poll_seconds=FROZEN_CHECK_SECONDS)


def _start_alert_emails(process: Process, clock_check: ClockCheck) -> None:
    """Start the alert emails, and a clock check that also sends one."""
    alert_emails = AlertEmails(process.build_scheduler(), clock_check)
    process.serve("clock", alert_emails.check_clock, poll_seconds=CHECK_SECONDS)
    # Until its first heartbeat is stored, this process would report itself as missing.
    process.start(_serve_after_interval(process, "alert emails", alert_emails.run_once))


async def _serve_after_interval(process: Process, name: str, run_once: Callable[[], Awaitable[int]]) -> None:
    await wait_for_any(process.stopping, seconds=CHECK_SECONDS)
    await run_until_stopped(
        name, run_once, stopping=process.stopping, failures=process.failures, poll_seconds=CHECK_SECONDS
    )


async def _end_frozen_sessions(process: Process) -> int:
    from store.engines.postgres import PostgresStore  # noqa: PLC0415 - a site on SQLite never loads the driver

    store = process.processor.store
    if isinstance(store, PostgresStore) and await store.end_frozen_sessions():
        log.warning("frozen_session_ended", next_step="Look for a process that is stopped or paused, and restart it.")
    return 0


async def monitor_host_ownership(process: Process, *, is_worker: bool) -> None:
    """Check periodically that RabbitMQ's virtual host belongs to this database, which a worker first claims.

    The check at startup is not enough, because the broker may have been unavailable then.
    """
    if url := process.settings.amqp_url.get_secret_value():
        claim = ownership.Ownership(process.processor.store, url)
        process.stack.push_async_callback(claim.aclose)
        if is_worker:
            await claim.claim()
        process.serve("ownership", claim.run_once, poll_seconds=CHECK_SECONDS)


async def _check_intake(process: Process) -> None:
    """Check periodically that RabbitMQ accepts messages and routes them to our queues."""
    settings = process.settings
    check = IntakeCheck(settings.amqp_url.get_secret_value(), build_management_client(settings), process.failures)
    try:
        await _serve_after_interval(process, "intake", check.run_once)  # The broker was just checked at startup.
    finally:
        await check.close()


def _start_recoverability_checks(process: Process) -> None:
    """Start the checks of what a recovery depends on: the journal of changes, and the broker's replicas."""
    journal_writer = process.journal
    check = JournalCheck(process.settings.amqp_url.get_secret_value(), journal_writer, process.failures)
    process.stack.push_async_callback(check.close)
    process.serve("journal check", check.run_once, poll_seconds=CHECK_SECONDS)
    if management := build_management_client(process.settings):
        process.serve("nodes", partial(check_nodes, management, process.failures), poll_seconds=CHECK_SECONDS)
        process.serve("replicas", partial(check_replicas, management, process.failures), poll_seconds=CHECK_SECONDS)
