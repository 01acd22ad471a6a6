"""Make text safe for a terminal, wrap it, and print notices on standard error."""

import re
import shutil
import sys
import textwrap


def sanitize_text(text: object) -> str:
    """Return text that is safe for a terminal: without the control characters that a message may contain."""
    normalized = str(text).replace("\u00a0", " ").replace("\u2007", " ")  # spaces that keep words together on a page
    return "".join(character if character.isprintable() or character == "\n" else "�" for character in normalized)


def print_stderr(line: str) -> None:
    """Print a notice for the user on standard error, so that it stays out of the output that programs read."""
    if sys.stderr.isatty():
        lines = wrap_text(line, shutil.get_terminal_size().columns, may_overflow=True)
    else:
        lines = [sanitize_text(line)]
    sys.stderr.writelines(f"{wrapped_line}\n" for wrapped_line in lines)


def wrap_text(text: str, width: int, *, first: str = "", rest: str = "", may_overflow: bool = False) -> list[str]:
    """Wrap text between words, but not inside a command in backticks, because people copy it.

    ``first`` and ``rest`` are the indents of the first line and of the other lines. A command or word that is longer
    than a line is broken, unless ``may_overflow`` gives it a line of its own.
    """
    protected = re.sub("`[^`]*`", lambda command: command[0].replace(" ", "\0"), sanitize_text(text))
    lines = textwrap.wrap(
        protected,
        width,
        initial_indent=first,
        subsequent_indent=rest,
        break_on_hyphens=False,
        break_long_words=not may_overflow,
    )
    return [line.replace("\0", " ") for line in lines]
