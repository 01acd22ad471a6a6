"""Turn the signals that ask a process to stop into an asyncio event."""

import asyncio
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

_STOP_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT)


@contextmanager
def stop_signals(stopping: asyncio.Event) -> Iterator[asyncio.Event]:
    """Set the event at SIGTERM or SIGINT while the block runs, and provide it."""
    loop = asyncio.get_running_loop()
    for stop_signal in _STOP_SIGNALS:
        loop.add_signal_handler(stop_signal, stopping.set)
    try:
        yield stopping
    finally:
        for stop_signal in _STOP_SIGNALS:
            loop.remove_signal_handler(stop_signal)
