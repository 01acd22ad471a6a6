"""The commands that start processes: `pmp up`, `run`, `worker`, `relay`, `scheduler` and `web`."""

import logging
import sys
from typing import Annotated

from cyclopts import Parameter

from frontends.cli.app import (
    load_environment_settings,
    load_site_settings,
    require_broker_url,
    warn_about_settings,
)
from frontends.cli.output import print_line
from frontends.command_support.terminal import print_stderr
from frontends.local.site_file import forget_site_variables
from frontends.servers.web import web_services
from workers.bootstrap import ROLES, Role
from workers.bootstrap import run as run_roles
from workers.infrastructure.priority import lower_priority
from workers.infrastructure.process import run as run_to_end
from workers.infrastructure.process import tune_interpreter
from workers.settings.required import refuse_missing_keys, refuse_missing_transport, with_local_transport
from workers.startup.bulk_process import BULK_COMMAND


async def up(
    *,
    no_samples: Annotated[
        bool,
        Parameter(
            negative="", help="Never add sample users, a sample pharmacy or example drugs. Use this for real data."
        ),
    ] = False,
) -> None:
    """Start the complete system on this machine. Press Ctrl-C to stop it.

    If PMP_AMQP_URL is not set, a local RabbitMQ is also started. A new local development site creates its keys in the
    .local folder.

    On a terminal, only warnings and errors are logged. For the full log, redirect standard error to a file.
    """
    from frontends.local import up as local_site  # noqa: PLC0415 - only this command needs a private RabbitMQ

    forget_site_variables()
    quiet = sys.stderr.isatty()  # Routine log lines would bury the addresses and passwords that the user needs.
    settings = with_local_transport(load_environment_settings(level=logging.WARNING if quiet else logging.INFO))
    refuse_missing_transport(settings)
    settings = await local_site.prepare_store_keys(settings)
    warn_about_settings(settings)
    tune_interpreter()
    await local_site.up(settings, _print_and_flush, no_samples=no_samples, quiet=quiet)


def _print_and_flush(line: str) -> None:
    """Print a line without delay, because a script may wait for "Ready" in a file or a pipe."""
    print_line(line)
    sys.stdout.flush()


def run() -> None:
    """Run the worker, relay, scheduler and web server in one process. SIGTERM stops it after it finishes its current work."""
    _start_roles(*ROLES)


def worker() -> None:
    """Process messages from RabbitMQ. SIGTERM stops the worker after it finishes its current work."""
    _start_roles("worker")


def relay() -> None:
    """Send emails, events and replies, and retry deferred messages. Send SIGTERM to stop the relay."""
    _start_roles("relay")


def scheduler() -> None:
    """Run the scheduled jobs. Each run happens only once, even with several schedulers. Send SIGTERM to stop the scheduler."""
    _start_roles("scheduler")


def web() -> None:
    """Serve the HTTP API, FHIR, the console and site-wide metrics. Send SIGTERM to stop the server."""
    _start_roles("web")


def _start_roles(*roles: Role) -> None:
    settings = load_site_settings(level=logging.INFO)
    if {"worker", "relay"} & set(roles):  # the others need no broker
        require_broker_url(settings)
    warn_about_settings(settings)
    refuse_missing_keys(settings)
    if "relay" in roles:
        refuse_missing_transport(settings)

    # ``tune_interpreter`` adjusts garbage collection and thread switching for a long-running process.
    def on_ready() -> None:
        tune_interpreter()
        if roles == ("scheduler",):  # All its work is bulk work, so it needs no second process.
            lower_priority()
        print_stderr(f"Ready: {', '.join(roles)}.")

    # ``BULK_COMMAND`` starts a second process for bulk work.
    run_to_end(run_roles(settings, roles, web_services=web_services, on_ready=on_ready, bulk_command=BULK_COMMAND))
