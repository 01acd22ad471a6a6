"""The command line ``pmp``. Each module is loaded only when one of its commands is called."""

from __future__ import annotations

import atexit
import gc
import sys
import textwrap
from collections.abc import Sequence

from workers.cli.commands import COMMANDS, EXITS

_GC_THRESHOLD = 50_000
"""With Python's 700, the search for cycles during the imports and at the exit takes a third of a short command's time."""


def main(argv: Sequence[str] | None = None) -> int:
    """Run one command and return its exit code. ``--help`` and ``--version`` load no command, so they are fast."""
    arguments = list(sys.argv[1:] if argv is None else argv)
    if arguments in ([], ["--help"], ["-h"]):
        sys.stdout.write(_format_overview())
        return 0
    if arguments == ["--version"]:
        from importlib import metadata  # noqa: PLC0415 - it would slow down --help

        sys.stdout.write(metadata.version("pmp") + "\n")
        return 0
    if argv is None:  # The process is ours. A program that calls this function keeps its own collector.
        gc.set_threshold(_GC_THRESHOLD)
        atexit.register(gc.freeze)
    from workers.cli.app import call  # noqa: PLC0415 - see above

    return call(arguments)


def _format_overview() -> str:
    lines = [_format_list_item(name, 14, text) for name, (_, text) in COMMANDS.items()]
    return "\n".join(
        [
            "Usage: pmp COMMAND [OPTIONS]",
            "",
            "The back end of a prescription monitoring program.",
            "",
            *lines,
            "",
            "`pmp COMMAND --help` explains a command. Most commands have --json.",
            "",
            "Exit codes:",
            *(
                _format_list_item(str(code), 5, meaning + (f" → {act}" if act else ""))
                for code, (meaning, act) in EXITS.items()
            ),
            "",
        ]
    )


def _format_list_item(name: str, width: int, text: str) -> str:
    """Return a line of a list, broken between words for 80 columns."""
    return textwrap.fill(text, 80, initial_indent=f"  {name:<{width}}", subsequent_indent=" " * (width + 2))
