"""Let an operator's command read for as long as it takes. Its reads have no time limit, but end when it is interrupted."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_is_unlimited = ContextVar("is_unlimited", default=False)


@contextmanager
def unlimited_reads(*, is_unlimited: bool = True) -> Iterator[None]:
    """Mark the read transactions of this task, and of the tasks that it creates."""
    was_unlimited = _is_unlimited.get()
    _is_unlimited.set(is_unlimited)
    try:
        yield
    finally:
        _is_unlimited.set(was_unlimited)


def are_reads_unlimited() -> bool:
    """Return whether this task's read transactions have no time limit."""
    return _is_unlimited.get()
