"""Decide which stored failures of services, consumers, scheduled jobs and bulk processes are still true.

Only the process that stored a failure can end it. So a failure counts only while that process runs, unless the process that
replaces it fails too, or one process after another does (a crash loop).
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from handlers.operations.alert_keys import COMPONENT_FAILS, AlertKey, parse_alert_key
from store.operations.failures import Failure
from store.operations.flow import Process

HEARTBEAT_TIMEOUT: Final = timedelta(minutes=2)
"""Processes write a heartbeat every 30 seconds. After four missed ones they count as gone."""
_RETRY_INTERVAL_MAX: Final = timedelta(minutes=6)
"""A failing component is tried again at least every five minutes, and the attempt itself takes time."""
_LASTING_MIN: Final = timedelta(minutes=4)
"""When a component's alert fires after five minutes, its last retry was at least this long after its first failure."""
_RESTART_MAX: Final = timedelta(minutes=5)
"""A restart or an upgrade takes less time than this."""
_CRASH_LOOP_PROCESSES_MIN: Final = 3
"""Two processes in a row can be an operator who restarts twice."""
_CRASH_LOOP_DURATION_MIN: Final = timedelta(minutes=3)
"""From the last failure in the first process to the first failure in the newest one."""


def is_confirmed(failure: Failure, now: datetime, relay_delay: timedelta) -> bool:
    """Return whether a health check has failed twice in a row and recently, or a server has exited.

    The next report of a portal or an SFTP server may have been waiting for a worker for ``relay_delay``.
    """
    key = parse_alert_key(failure.part)
    silence_max = HEARTBEAT_TIMEOUT + relay_delay if key.is_relayed else HEARTBEAT_TIMEOUT
    is_repeating = failure.failures > 1 and now - failure.last_at <= silence_max
    return is_repeating or key.is_server_exit


def select_current(failures: Sequence[Failure], processes: Sequence[Process], now: datetime) -> list[Failure]:
    """Return the failures without those of components whose process has ended. Add one failure for each crash loop."""
    processes_by_machine = {process.machine: process for process in processes}
    current = []
    failures_of_ended_processes: dict[AlertKey, list[Failure]] = defaultdict(list)
    for failure in failures:
        key = parse_alert_key(failure.part)
        belongs_to_process = key.alert == COMPONENT_FAILS and bool(key.machine)
        if belongs_to_process and _has_ended(processes_by_machine.get(key.machine), failure, now):
            failures_of_ended_processes[replace(key, machine=key.host)].append(failure)
        else:
            current.append(failure)
    current = [_continue_earlier(failure, failures_of_ended_processes) for failure in current]
    for key, ended in failures_of_ended_processes.items():
        if crash_loop := _find_crash_loop(key, ended, now):
            current.append(crash_loop)
    return current


def _continue_earlier(failure: Failure, ended_by_key: Mapping[AlertKey, Sequence[Failure]]) -> Failure:
    """Date a failure back if its component had been failing for long before the restart, so that the alert has no gap."""
    key = parse_alert_key(failure.part)
    start_times = [failure.since_at]
    for earlier in ended_by_key.get(replace(key, machine=key.host), ()):
        was_lasting = earlier.last_at - earlier.since_at >= _LASTING_MIN
        if was_lasting and failure.since_at - earlier.last_at <= _RETRY_INTERVAL_MAX + _RESTART_MAX:
            start_times.append(earlier.since_at)
    return replace(failure, since_at=min(start_times))


def _has_ended(process: Process | None, failure: Failure, now: datetime) -> bool:
    """Return whether the process that stored the failure is gone. ``process`` is None if it has written no heartbeat."""
    if process is not None and process.is_stopped:
        return True
    last_seen_at = failure.since_at if process is None else process.seen_at  # The time of its last heartbeat.
    if now - last_seen_at <= HEARTBEAT_TIMEOUT:
        return False
    # The heartbeat itself may be what fails. Then the repeated failure shows that the process runs.
    fails_without_heartbeat = failure.last_at - last_seen_at > HEARTBEAT_TIMEOUT
    return not (fails_without_heartbeat and now - failure.last_at <= _RETRY_INTERVAL_MAX)


def _find_crash_loop(key: AlertKey, failures: Sequence[Failure], now: datetime) -> Failure | None:
    """Return one failure for a component that has failed in one process after another, up to now."""
    series: list[Failure] = []
    next_failure_at = now
    for failure in sorted(failures, key=lambda failure: failure.last_at, reverse=True):
        if next_failure_at - failure.last_at > _RETRY_INTERVAL_MAX:
            break
        series.append(failure)
        next_failure_at = min(next_failure_at, failure.since_at)
    if len(series) < _CRASH_LOOP_PROCESSES_MIN:
        return None
    newest = series[0]
    # A series that is over within minutes, or processes that failed side by side, were repaired by the restart.
    if newest.since_at - series[-1].last_at < _CRASH_LOOP_DURATION_MIN:
        return None
    return Failure(
        part=key.text,
        error=f"{newest.error.removesuffix('.')} (in {len(series)} consecutive processes)",
        failures=sum(failure.failures for failure in series),
        since_at=min(failure.since_at for failure in series),
        last_at=newest.last_at,
    )
