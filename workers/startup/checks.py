"""Start the regular checks of a process. What they find becomes operator alerts."""

from __future__ import annotations

from collections.abc import Collection
from datetime import timedelta
from functools import partial

from workers.broker.intake import CHECK_SECONDS, IntakeCheck
from workers.broker.replicas import check_nodes, check_replicas
from workers.factory import management_of
from workers.infrastructure.clock_check import ClockCheck
from workers.infrastructure.service_loop import run_until_stopped, wait_for_any
from workers.operator_tools.key_check import KeyCheck
from workers.recovery import ownership
from workers.recovery.journal_check import JournalCheck
from workers.startup.disk_check import check_disks
from workers.startup.process import Process


def start_checks(process: Process, roles: Collection[str]) -> None:
    """Start the checks that these roles make."""
    settings, failures = process.settings, process.failures
    if "worker" in roles:
        process.start(_check_intake(process))
        _check_recoverability(process)
    keys = KeyCheck(settings, process.processor.programme.vault, failures)
    process.serve("keys", keys.run_once, poll_seconds=CHECK_SECONDS)
    process.serve("disks", partial(check_disks, settings, roles, failures), poll_seconds=CHECK_SECONDS)
    lease = timedelta(seconds=settings.lease_seconds) if "relay" in roles else None
    process.serve("clock", ClockCheck(failures, lease).run_once, poll_seconds=CHECK_SECONDS)


async def keep_host(process: Process, *, is_worker: bool) -> None:
    """Check again and again that the virtual host is this store's. The broker may have been away when the store was opened."""
    if url := process.settings.amqp_url.get_secret_value():
        claim = ownership.Ownership(process.processor.store, url)
        process.stack.push_async_callback(claim.aclose)
        if is_worker:
            await claim.claim()
        process.serve("ownership", claim.run_once, poll_seconds=CHECK_SECONDS)


async def _check_intake(process: Process) -> None:
    settings, stopping, failures = process.settings, process.stopping, process.failures
    await wait_for_any(stopping, seconds=CHECK_SECONDS)  # the start has just examined the broker
    check = IntakeCheck(settings.amqp_url.get_secret_value(), management_of(settings), failures)
    try:
        await run_until_stopped(
            "intake", check.run_once, stopping=stopping, failures=failures, poll_seconds=CHECK_SECONDS
        )
    finally:
        await check.close()


def _check_recoverability(process: Process) -> None:
    check = JournalCheck(process.settings.amqp_url.get_secret_value(), process.notes, process.failures)
    process.stack.push_async_callback(check.close)
    if process.notes.is_on is not False:
        process.serve("journal check", check.run_once, poll_seconds=CHECK_SECONDS)
    if management := management_of(process.settings):
        process.serve("nodes", partial(check_nodes, management, process.failures), poll_seconds=CHECK_SECONDS)
        process.serve("replicas", partial(check_replicas, management, process.failures), poll_seconds=CHECK_SECONDS)
