"""`pmp sftp`: take pharmacies' files by SFTP."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import Annotated

from cyclopts import Parameter

from handlers.program.dates import age
from messages.errors import Misconfigured
from workers import factory
from workers.cli.app import AsJson, broker_url, site_settings
from workers.cli.output import hint, print_json, say
from workers.infrastructure.process import run as run_to_end
from workers.infrastructure.process import tune_interpreter
from workers.local.sftp import need_sftp
from workers.settings import Settings
from workers.sftp.spool import entries_in


def sftp(
    *,
    waiting: Annotated[bool, Parameter(negative="", help="Only list the uploads that are not sent yet.")] = False,
    json: AsJson = False,
) -> None:
    """Serve SFTP for pharmacy gateways on PMP_SFTP_LISTEN. SIGTERM stops it.

    It needs a broker user and a folder for its spool, but no database.
    """
    settings = site_settings(level=logging.INFO)
    if waiting:
        _show_waiting(settings, as_json=json)
        return
    need_sftp()
    broker_url(settings)
    from workers.startup.sftp_role import run_sftp  # noqa: PLC0415 - it needs the extra

    def ready(fingerprints: Sequence[str]) -> None:
        tune_interpreter()
        hint(f"Ready: SFTP at {settings.sftp_listen}. Host keys: {', '.join(fingerprints)}")

    run_to_end(run_sftp(settings, on_ready=ready))


def _show_waiting(settings: Settings, *, as_json: bool) -> None:
    """Print the uploads without their clients' file names, which may have patient data."""
    folder, now = settings.sftp_spool, factory.now()
    try:
        entries = entries_in(folder)
    except OSError as error:
        raise Misconfigured(f"The folder {folder} (PMP_SFTP_SPOOL) cannot be read: {error.strerror}.") from None
    if as_json:
        print_json(
            [
                {
                    "file": str(folder / f"{entry.id}.data"),
                    "login": entry.owner.login,
                    "user": entry.owner.user,
                    "size_bytes": entry.size_bytes,
                    "stored_at": entry.stored_at.isoformat(),
                    "is_complete": entry.is_complete,
                    "is_late": entry.is_late(now),
                }
                for entry in entries
            ]
        )
        return
    for entry in entries:
        state = "complete" if entry.is_complete else "not renamed"
        say(f"{folder / entry.id}.data  {entry.owner.login}  {state}, waiting for {age(entry.stored_at, now)}")
    if not entries:
        say("No upload waits.")
