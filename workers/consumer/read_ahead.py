"""Decode the next batch while the present one is committed. The event loop would only wait for the disk then.

Nothing is decided here. A message that was not read ahead, or could not be, is decoded when its batch begins.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar

from messages.envelope import Envelope
from messages.message import Message
from workers.broker.connection import to_envelope
from workers.broker.delivery_buffer import Delivered

_BODY_BYTES_MAX = 4096  # A single record. A whole batch of such bodies is decoded in milliseconds.

_current: ContextVar[ReadAhead | None] = ContextVar("read_ahead", default=None)


class ReadAhead:
    """Holds what is known of one consumer's present batch and of its next one.

    Objects are found by their identity, because senders and channels may use an id or a tag twice.
    """

    def __init__(self, waiting: Callable[[], Sequence[Delivered]]) -> None:
        self._waiting = waiting
        self._next: dict[int, tuple[Delivered, Envelope, Message]] = {}
        self._present: dict[int, Message] = {}

    @contextmanager
    def batch(self, batch: Sequence[Delivered]) -> Iterator[list[Envelope]]:
        """Provide the envelopes of a batch. This task's processor reads ahead while the block runs."""
        read, self._next = self._next, {}
        envelopes = []
        for one in batch:
            if known := read.get(id(one)):
                _, envelope, message = known
                self._present[id(envelope)] = message
            else:
                envelope = to_envelope(one)
            envelopes.append(envelope)
        token = _current.set(self)
        try:
            yield envelopes
        finally:
            _current.reset(token)
            self._present = {}

    def message_of(self, envelope: Envelope) -> Message | None:
        """Return the message of an envelope of the present batch, if it was read ahead."""
        return self._present.get(id(envelope))

    def read(self, decode: Callable[[Envelope], Message]) -> None:
        """Decode the waiting messages. A redelivered one may have ended the last process, so it waits for its own attempt."""
        for one in self._waiting():
            is_small = len(one.body) <= _BODY_BYTES_MAX and not one.properties.get("content_encoding")
            if is_small and not one.redelivered and id(one) not in self._next:
                envelope = to_envelope(one)
                with suppress(Exception):  # its own batch meets the error again, and reports it
                    self._next[id(one)] = one, envelope, decode(envelope)


def current() -> ReadAhead | None:
    """Return the one of this task's batch, if its consumer reads ahead."""
    return _current.get()


def decoded(envelope: Envelope) -> Message | None:
    """Return the message of an envelope of this task's batch, if it was read ahead."""
    ahead = current()
    return None if ahead is None else ahead.message_of(envelope)


def during_commit(decode: Callable[[Envelope], Message], batch_size: int) -> Callable[[], object]:
    """Return the call that starts the reading, from any thread. Until the commit, it would compete for the interpreter."""
    ahead, loop = current(), asyncio.get_running_loop()
    return lambda: ahead is not None and batch_size > 1 and loop.call_soon_threadsafe(ahead.read, decode)
