"""Run the simulation's commands from the Makefile: `make demo` and `make simulate`."""

import sys
from collections.abc import Awaitable, Callable

from cyclopts import App

from frontends.cli.app import exit_code
from frontends.command_support.terminal import print_stderr, sanitize_text
from frontends.local.site_file import forget_site_variables
from messages.errors import PmpError


def run(command: Callable[..., Awaitable[int]], name: str) -> None:
    """Run a command with the options of the command line, and end with its exit code. An error is one sentence."""
    forget_site_variables()
    app = App(name=name, help_format="plaintext", version_flags=())
    app.default(command)
    try:
        sys.exit(app(result_action="return_value"))
    except PmpError as error:
        print_stderr(sanitize_text(error))
        sys.exit(exit_code(error))
