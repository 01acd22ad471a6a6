"""`pmp portal`: serve the website for applicants, users and administrators."""

import logging
from typing import Annotated

from cyclopts import Parameter

from frontends.cli.app import load_environment_settings, require_broker_url
from frontends.cli.output import print_json
from frontends.command_support.terminal import print_stderr
from frontends.local.site_file import with_running_site_settings
from frontends.portal.routing import sent_kinds
from frontends.servers.portal import run_portal
from workers.factory import now
from workers.infrastructure.process import run as run_to_end
from workers.infrastructure.process import tune_interpreter
from workers.settings.warnings import list_ineffective_settings


def portal(
    *,
    kinds: Annotated[
        bool,
        Parameter(negative="", help="Print the message types that the portal sends, for PMP_PUBLISHERS, and exit."),
    ] = False,
) -> None:
    """Serve the portal on PMP_PORTAL_LISTEN. Send SIGTERM to stop it.

    The portal requires a broker user, the public sealing key and a folder for temporary files, but no database.
    """
    if kinds:
        print_json(list(sent_kinds(has_ehr=bool(load_environment_settings().portal_ehrs))))
        return
    settings = with_running_site_settings(load_environment_settings(level=logging.INFO), is_portal=True)
    require_broker_url(settings)  # This raises an error if no broker is set.
    for warning in list_ineffective_settings(settings, now()):
        print_stderr(f"warning: {warning}")

    def on_ready() -> None:
        tune_interpreter()
        print_stderr(f"Ready: portal at {settings.portal_url}")

    run_to_end(run_portal(settings, on_ready=on_ready))
