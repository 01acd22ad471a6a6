"""`pmp health`: summarize the operator alerts in one line and an exit code, for Nagios and similar systems."""

from frontends.cli.app import AsJson, load_site_settings, open_existing_store
from frontends.cli.output import print_json, print_line
from handlers.operations import status_snapshot
from handlers.program.roles import load_roles
from messages.errors import PmpError, StoreFull
from store.engines.command_reads import unlimited_reads
from workers.factory import now
from workers.operator_tools.write_probe import WriteProbe

_OK, _WARNING, _CRITICAL, _UNKNOWN = range(4)
_STATE_NAMES = ("OK", "WARNING", "CRITICAL", "UNKNOWN")


async def health(*, json: AsJson = False) -> int:
    """Summarize the active operator alerts in one line, for Nagios and similar monitoring systems.

    The exit codes follow the Nagios convention: 0 OK, 1 warning (act today), 2 critical (act now), 3 unknown (the
    database is unavailable).
    """
    try:
        settings = load_site_settings()
        roles = load_roles(settings.roles_file)
        async with open_existing_store(settings) as store:
            # A monitoring system needs an answer, and asks again every minute.
            with unlimited_reads(is_unlimited=False):
                snapshot = await store.read(
                    lambda tx: status_snapshot.take_snapshot(tx, settings.programme, now(), roles)
                )
            snapshot = await WriteProbe(store).complete(snapshot)  # A database that takes no writes stores no alerts.
    except StoreFull as error:
        code = _CRITICAL
        text = str(error)
    except PmpError as error:
        code = _UNKNOWN
        text = str(error)
    else:
        alerts = snapshot.alerts
        code = _WARNING if alerts else _OK
        if any(alert.urgency == "now" for alert in alerts):
            code = _CRITICAL
        text = ". ".join(alert.text for alert in alerts) or "No active alerts"
    if json:
        print_json({"code": code, "state": _STATE_NAMES[code].lower(), "text": text})
    else:
        print_line(f"{_STATE_NAMES[code]}: {' '.join(text.split())}")
    return code
