"""Keep slow reads, such as those of scheduled jobs, from delaying messages. On SQLite they get their own connection."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_reads_long = ContextVar("reads_long", default=False)


@contextmanager
def long_reads(is_long: bool = True) -> Iterator[None]:
    """Mark the reads of this task, and of the tasks that it creates."""
    token = _reads_long.set(is_long)
    try:
        yield
    finally:
        _reads_long.reset(token)


def is_long_reader() -> bool:
    """Return whether the reads of this task may take long."""
    return _reads_long.get()
