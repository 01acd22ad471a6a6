"""The threads that prepare messages before their transaction."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from typing import ParamSpec, TypeVar

from store.background import in_background
from store.precedence import is_bulk

Parameters = ParamSpec("Parameters")
Result = TypeVar("Result")

_THREADS = 2  # For each kind of work. Hashing a password needs much memory, and so does parsing a file.


class PreparingThreads(ThreadPoolExecutor):
    """Bulk work has threads of its own, so a password never waits for a file's thread."""

    def __init__(self) -> None:
        super().__init__(_THREADS, thread_name_prefix="prepare")
        self._bulk = ThreadPoolExecutor(_THREADS, thread_name_prefix="prepare-bulk")

    def submit(
        self, function: Callable[Parameters, Result], /, *arguments: Parameters.args, **named: Parameters.kwargs
    ) -> Future[Result]:
        """Run the function in a thread for the calling task's kind of work."""
        if is_bulk():
            return self._bulk.submit(in_background, partial(function, *arguments, **named))
        return super().submit(function, *arguments, **named)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """End all threads."""
        self._bulk.shutdown(wait, cancel_futures=cancel_futures)
        super().shutdown(wait, cancel_futures=cancel_futures)
