"""What only programs for earlier releases need. They reach it through ``messages/_moved.py``; no module here imports it."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import ParamSpec, TypeVar

from starlette.responses import Response

from messages.errors import Malformed
from messages.files.gunzip import GZIP_START, gunzip
from store._legacy import in_background, is_bulk
from store.contract import Row
from workers.cli.senders.watch import _STATE
from workers.cli.senders.watched_folder import SETTLED_SECONDS, WatchedFolder
from workers.command_support.files import prefix_errors_with_path, read_file_bytes
from workers.consumer.processor import Processor
from workers.consumer.queue_consumer import QueueConsumer
from workers.fhir.question import Person
from workers.infrastructure.process import Watchdog
from workers.settings import Settings
from workers.startup.consumers import RECORDS_QUEUE, ConsumerBuilder
from workers.web.console import safe_text, search
from workers.web.console.request_context import ConsoleContext
from workers.web.console.safe_text import SafeText


def consumers_of(settings: Settings, processor: Processor, watchdog: Watchdog) -> list[QueueConsumer]:
    """Return a consumer for each queue, also for dead letters of the broker and for unrouted messages."""
    build = ConsumerBuilder(settings, processor, watchdog)
    others = [consumer for consumer in build.interactive(wake_backlog=lambda: None) if consumer.queue != RECORDS_QUEUE]
    return [*build.bulk(), build.build_submission_consumer(RECORDS_QUEUE, build.turns(RECORDS_QUEUE)), *others]


def new_files(folder: Path, now: float) -> Iterator[Path]:
    """Yield the files whose content has no report. A single look must trust their times to skip those being written."""
    for version in WatchedFolder(folder, _STATE, settled_seconds=0).look(now).new:
        if not 0 <= now - version.file.stat().st_mtime < SETTLED_SECONDS:
            yield version.file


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


Owner = Patient = Person
"""The names of release 0.1.0."""


def read_unpacked(file: Path, *, bytes_max: int) -> bytes:
    """Return the bytes of the file, unpacked if it is gzipped.

    Raises:
        Malformed: it cannot be read, is broken gzip, or unpacks to more than ``bytes_max``.
    """
    raw = read_file_bytes(file)
    if not raw.startswith(GZIP_START):
        return raw
    with prefix_errors_with_path(file):
        unpacked = gunzip(raw, bytes_max)
    if len(unpacked) > bytes_max:
        raise Malformed(f"{file} is larger than {bytes_max} bytes when unpacked.")
    return unpacked


def state_of(row: Row) -> Mapping[str, SafeText]:
    """Return the state of a message as a colour with a shape and a word."""
    return safe_text.state(row["state"])


async def messages_page(visit: ConsoleContext) -> Response:
    """List the newest messages, or those that the filters select."""
    return await search.list_page(visit)
