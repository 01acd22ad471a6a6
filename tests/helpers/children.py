"""Look at processes that a process of a test has started."""

from contextlib import suppress
from pathlib import Path


def children_of(pid):
    """Return the ids of the living processes with this parent."""
    return [int(folder.name) for folder in Path("/proc").glob("[0-9]*") if _parent_of(folder.name) == pid]


def is_alive(pid):
    return _parent_of(pid) is not None


def _parent_of(pid):
    with suppress(OSError):
        state, parent, *_ = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        return None if state == "Z" else int(parent)
    return None
