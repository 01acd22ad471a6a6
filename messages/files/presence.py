"""Tell whether a file is there. The methods of ``Path`` also say no if its folder is closed or its disk fails.

Use these functions wherever absence deletes, skips or advises something. They raise ``OSError`` if the answer is unknown.
"""

import stat
from pathlib import Path


def exists(path: Path) -> bool:
    """Return whether the path leads to anything."""
    return _read_mode(path) != 0


def is_file(path: Path) -> bool:
    """Return whether the path leads to a regular file."""
    return stat.S_ISREG(_read_mode(path))


def is_dir(path: Path) -> bool:
    """Return whether the path leads to a folder."""
    return stat.S_ISDIR(_read_mode(path))


def _read_mode(path: Path) -> int:
    try:
        return path.stat().st_mode
    except FileNotFoundError, NotADirectoryError:
        return 0
