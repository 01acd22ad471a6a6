"""The command line `pmp`. Each module is loaded only when one of its commands is called.

For example, an operator runs `pmp pause mail --why …`. ``main`` passes the arguments to ``run_command_line``, which looks up the
command in ``COMMANDS`` and imports ``operators/pause.py``. The library cyclopts derives the options and the help from that
function's signature and docstring. The function changes the database, prints the result and returns the exit code. An expected
error becomes one message and an exit code. A bug prints its stack frames, but no values, which could be patient data.

Words with a special meaning:

* ``WrongUse`` is a mistake in the command line, and a *notice* is a message on standard error.
* ``why`` is the operator's reason, which is recorded. ``most`` is a limit, and ``no`` is the number of a row.
* ``open_existing_store`` opens the database. ``store_to_change`` also puts the command's changes into the journal.
* In an option's ``Parameter``, an empty ``negative`` keeps cyclopts from adding a negated form such as --no-json.
* ``load_site_settings`` also takes the broker and the sealing key from a running `pmp up`. ``build_decision`` pairs the operator
  with the reason, for the audit trail. ``AsJson``, ``DryRun`` and ``ReasonOption`` are the shared options.

Read ``commands.py``, ``app.py`` and ``output.py`` first. The commands are grouped by who uses them:

* ``services/`` starts processes, and ``installers/`` sets up a site.
* ``operators/`` monitors and repairs a running site.
* ``program_staff/`` reads and maintains the program's data, and ``importing/`` brings it in from a previous system.
* ``senders/`` sends files and messages, as a pharmacy or a portal does.
"""

import atexit
import gc
import os
import signal
import sys
import textwrap
from collections.abc import Sequence

from frontends.cli.commands import CHECKS, COMMANDS, EXITS, GROUPS

_VERSION = "0.19.0"
"""The version in pyproject.toml. Reading it from the package's metadata would double the time of ``--version``."""
_GC_THRESHOLD = 50_000
"""With Python's default of 700, garbage collection during imports and at exit takes a third of a short command's time."""


def main(argv: Sequence[str] | None = None) -> int:
    """Run one command and return its exit code. ``--help`` and ``--version`` load no command, so they are fast."""
    arguments = list(sys.argv[1:] if argv is None else argv)
    if arguments in ([], ["--help"], ["-h"]):
        sys.stdout.write(_format_overview())
        return 0
    if arguments == ["--version"]:
        sys.stdout.write(f"{_VERSION}\n")
        return 0
    if argv is None:  # The process is ours. A program that calls this function keeps its own collector.
        gc.set_threshold(_GC_THRESHOLD)
        atexit.register(gc.freeze)  # Frozen objects are skipped by the collection at exit.
        if os.getpid() == 1:  # Linux ignores SIGTERM for a container's first process, unless that has a handler.
            signal.signal(signal.SIGTERM, lambda number, _frame: os._exit(128 + number))
    from frontends.cli.app import run_command_line  # noqa: PLC0415 - it would slow down --help

    return run_command_line(arguments)


def _format_overview() -> str:
    command_lines = []
    for heading, names in GROUPS.items():
        command_lines.append(f"{heading}:")
        for name in names:
            _import_path, summary = COMMANDS[name]
            command_lines.append(_format_list_item(name, width=14, text=summary))
        command_lines.append("")
    check_lines = [_format_list_item(name, width=14, text=question) for name, question in CHECKS.items()]
    exit_code_lines = [
        _format_list_item(str(code), width=5, text=f"{meaning} → {advice}" if advice else meaning)
        for code, (meaning, advice) in EXITS.items()
    ]
    return "\n".join(
        [
            "Usage: pmp COMMAND [OPTIONS]",
            "",
            "The back end of a prescription monitoring program.",
            "",
            *command_lines,
            "Which check to run:",
            *check_lines,
            "",
            "Run `pmp COMMAND --help` for details. Most commands support --json.",
            "",
            "Exit codes:",
            *exit_code_lines,
            "",
        ]
    )


def _format_list_item(name: str, width: int, text: str) -> str:
    """Return a line of a list, broken between words for 80 columns."""
    return textwrap.fill(text, 80, initial_indent=f"  {name:<{width}}", subsequent_indent=" " * (width + 2))
