"""Replace the advice to start a process where that would not help, because something that the process needs is failing."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from handlers.operations.alert_checks._failures import list_confirmed_failures, list_failing_subjects
from handlers.operations.alert_keys import BULK_PROCESS, parse_alert_key
from handlers.operations.operator_alerts import OperatorAlert
from store.operations.failures import Failure
from store.operations.overview import Status

_EFFECTS_OF_BULK_FAILURE: Final = frozenset({"nobody_consumes", "sweep_missed"})
"""These fire before the bulk process has failed for long enough to get an alert of its own."""
_BULK_ADVICE: Final = "The bulk process, which handles files, imports and scheduled jobs, keeps failing."
_BROKER_ADVICE: Final = "RabbitMQ is unavailable, so restore it first. Running workers then reconnect automatically."


def name_root_causes(alerts: list[OperatorAlert], status: Status) -> list[OperatorAlert]:
    """Return the same alerts, with the real cause in those that follow from a failing bulk process or broker."""
    if failure := _find_bulk_failure(status):
        alerts = [_name_bulk_failure(alert, failure) for alert in alerts]
    is_broker_down = "broker" in list_failing_subjects(status, "intake_blocked")
    return name_broker_outage(alerts) if is_broker_down else alerts


def _find_bulk_failure(status: Status) -> Failure | None:
    confirmed = list_confirmed_failures(status)
    return next((failure for failure in confirmed if parse_alert_key(failure.part).subject == BULK_PROCESS), None)


def _name_bulk_failure(alert: OperatorAlert, failure: Failure) -> OperatorAlert:
    if alert.name not in _EFFECTS_OF_BULK_FAILURE:
        return alert
    return replace(alert, detail=f"{_BULK_ADVICE} {failure.error}", command="pmp status")


def name_broker_outage(alerts: Sequence[OperatorAlert]) -> list[OperatorAlert]:
    """Replace the advice to start a worker, which does not help while RabbitMQ is down."""
    return [replace(alert, detail=_BROKER_ADVICE) if _asks_for_worker(alert) else alert for alert in alerts]


def _asks_for_worker(alert: OperatorAlert) -> bool:
    return alert.name == "nobody_consumes" or alert.command == "pmp worker"
