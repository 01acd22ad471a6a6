"""`pmp sftp`: receive pharmacies' files by SFTP.

Uploads wait in the spool, a folder on this machine, until they are published to RabbitMQ. A client that uploads under a
temporary name completes the upload by renaming the file.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import Annotated

from cyclopts import Parameter

from handlers.program.dates import format_age
from messages.errors import Misconfigured
from workers import factory
from workers.cli.app import AsJson, load_site_settings, require_broker_url
from workers.cli.output import print_json, print_line
from workers.command_support.terminal import print_notice
from workers.factory import now
from workers.infrastructure.process import run as run_to_end
from workers.infrastructure.process import tune_interpreter
from workers.local.sftp import require_sftp
from workers.settings import Settings
from workers.settings.warnings import list_ineffective_settings
from workers.sftp.spool import list_entries


def sftp(
    *,
    waiting: Annotated[
        bool, Parameter(negative="", help="List the uploads that have not been sent to RabbitMQ yet, and exit.")
    ] = False,
    json: AsJson = False,
) -> None:
    """Serve SFTP for pharmacy gateways on PMP_SFTP_LISTEN. Send SIGTERM to stop the server.

    The server requires a broker user and a spool folder, but no database.
    """
    settings = load_site_settings(level=logging.INFO)
    if waiting:
        _print_waiting_uploads(settings, as_json=json)
        return
    require_sftp()  # This raises an error if the optional SFTP library is not installed.
    require_broker_url(settings)  # This raises an error if no broker is set.
    for warning in list_ineffective_settings(settings, now()):
        print_notice(f"warning: {warning}")
    from workers.startup.sftp_role import run_sftp  # noqa: PLC0415 - it needs that library

    def on_ready(fingerprints: Sequence[str]) -> None:
        tune_interpreter()  # This adjusts garbage collection and thread switching, now that startup is over.
        print_notice(f"Ready: SFTP at {settings.sftp_listen}. Host keys: {', '.join(fingerprints)}")

    run_to_end(run_sftp(settings, on_ready=on_ready))


def _print_waiting_uploads(settings: Settings, *, as_json: bool) -> None:
    """Print the uploads without their clients' file names, which may have patient data."""
    folder = settings.sftp_spool
    now = factory.now()
    try:
        uploads = list_entries(folder)
    except OSError as error:
        raise Misconfigured(f"The folder {folder} (PMP_SFTP_SPOOL) cannot be read: {error.strerror}.") from None
    if as_json:
        print_json(
            [
                {
                    "file": str(folder / f"{upload.id}.data"),
                    "login": upload.owner.login,
                    "user": upload.owner.user,
                    "size_bytes": upload.size_bytes,
                    "stored_at": upload.stored_at.isoformat(),
                    "is_complete": upload.is_complete,
                    "is_late": upload.is_late(now),
                }
                for upload in uploads
            ]
        )
        return
    for upload in uploads:
        state = "complete" if upload.is_complete else "not renamed"
        print_line(
            f"{folder / upload.id}.data  {upload.owner.login}  {state}, waiting for {format_age(upload.stored_at, now)}"
        )
    if not uploads:
        print_line("No uploads are pending.")
