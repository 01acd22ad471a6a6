"""Start the periodic health checks of a process. A check that finds a problem raises an operator alert."""

from __future__ import annotations

from collections.abc import Collection
from datetime import timedelta
from functools import partial

import structlog

from store.contract import is_postgres
from store.engines.frozen_sessions import FROZEN_CHECK_SECONDS
from workers.broker.intake import CHECK_SECONDS, IntakeCheck
from workers.broker.replicas import check_nodes, check_replicas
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
        _check_recoverability(process)
    # This checks the configured encryption and audit keys against what the database needs.
    key_check = KeyCheck(settings, process.processor.programme.vault, failures)
    process.serve("keys", key_check.run_once, poll_seconds=CHECK_SECONDS)
    process.serve("disks", partial(check_disks, settings, roles, failures), poll_seconds=CHECK_SECONDS)
    clock_check = clock_check or build_clock_check(process, roles)
    # A relay that knows no operators must not take the job's slots from a scheduler that does.
    if "relay" in roles and settings.operators_on_call:
        _start_alert_emails(process, clock_check)
    else:
        process.serve("clock", clock_check.run_once, poll_seconds=CHECK_SECONDS)
    if is_postgres(settings.store.get_secret_value()):
        process.serve("frozen sessions", partial(_end_frozen_sessions, process), poll_seconds=FROZEN_CHECK_SECONDS)


def _start_alert_emails(process: Process, clock_check: ClockCheck) -> None:
    alert_emails = AlertEmails(process.build_scheduler(), clock_check)
    process.serve("clock", alert_emails.check_clock, poll_seconds=CHECK_SECONDS)

    async def run() -> None:
        # Until its first heartbeat is stored, this process would report itself as missing.
        await wait_for_any(process.stopping, seconds=CHECK_SECONDS)
        await run_until_stopped(
            "alert emails",
            alert_emails.run_once,
            stopping=process.stopping,
            failures=process.failures,
            poll_seconds=CHECK_SECONDS,
        )

    process.start(run())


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
    stopping = process.stopping
    failures = process.failures
    await wait_for_any(stopping, seconds=CHECK_SECONDS)  # The broker was just checked at startup.
    check = IntakeCheck(settings.amqp_url.get_secret_value(), build_management_client(settings), failures)
    try:
        await run_until_stopped(
            "intake", check.run_once, stopping=stopping, failures=failures, poll_seconds=CHECK_SECONDS
        )
    finally:
        await check.close()


def _check_recoverability(process: Process) -> None:
    """Check periodically what recovery from a failure depends on: the journal of changes, and the broker's replicas."""
    journal_writer = process.notes  # It publishes a change record to the journal for each commit.
    check = JournalCheck(process.settings.amqp_url.get_secret_value(), journal_writer, process.failures)
    process.stack.push_async_callback(check.close)
    if journal_writer.is_on is not False:  # None means that it is not known yet whether the broker has a journal.
        process.serve("journal check", check.run_once, poll_seconds=CHECK_SECONDS)
    if management := build_management_client(process.settings):
        process.serve("nodes", partial(check_nodes, management, process.failures), poll_seconds=CHECK_SECONDS)
        process.serve("replicas", partial(check_replicas, management, process.failures), poll_seconds=CHECK_SECONDS)
