"""`pmp sftp`: receive pharmacies' files by SFTP.

Uploads wait in the spool, a folder on this machine, until they are published to RabbitMQ. A client that uploads under a
temporary name completes the upload by renaming the file.
"""

import logging
from collections.abc import Sequence
from datetime import datetime
from pathlib import Path
from typing import Annotated

from cyclopts import Parameter

from frontends.cli.app import AsJson, load_site_settings, require_broker_url
from frontends.cli.output import print_json, print_line
from frontends.command_support.terminal import print_stderr
from frontends.local.sftp import require_sftp
from frontends.sftp.spool import SpoolEntry, list_entries
from handlers.program.dates import format_age
from messages.errors import Misconfigured
from workers import factory
from workers.infrastructure.process import run as run_to_end
from workers.infrastructure.process import tune_interpreter
from workers.settings import Settings
from workers.settings.warnings import list_ineffective_settings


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
    else:
        _serve(settings)


def _serve(settings: Settings) -> None:
    require_sftp()
    require_broker_url(settings)
    for warning in list_ineffective_settings(settings, factory.now()):
        print_stderr(f"warning: {warning}")
    from frontends.servers.sftp import run_sftp  # noqa: PLC0415 - it needs the optional SFTP library

    def on_ready(fingerprints: Sequence[str]) -> None:
        tune_interpreter()  # This adjusts garbage collection and thread switching, now that startup is over.
        print_stderr(f"Ready: SFTP at {settings.sftp_listen}. Host keys: {', '.join(fingerprints)}")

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
        print_json([_describe_upload(folder, upload, now) for upload in uploads])
        return
    for upload in uploads:
        state = "complete" if upload.is_complete else "not renamed"
        print_line(
            f"{_locate_data(folder, upload)}  {upload.owner.login}  {state}, waiting for {format_age(upload.stored_at, now)}"
        )
    if not uploads:
        print_line("No uploads are pending.")


def _describe_upload(folder: Path, upload: SpoolEntry, now: datetime) -> dict[str, object]:
    return {
        "file": str(_locate_data(folder, upload)),
        "login": upload.owner.login,
        "user": upload.owner.user,
        "size_bytes": upload.size_bytes,
        "stored_at": upload.stored_at.isoformat(),
        "is_complete": upload.is_complete,
        "is_late": upload.is_late(now),
    }


def _locate_data(folder: Path, upload: SpoolEntry) -> Path:
    return folder / f"{upload.id}.data"
