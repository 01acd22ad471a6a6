"""Decode the next batch while the current one commits, when the event loop would otherwise only wait for the disk.

This is only a cache. A message that is missing from it is decoded when its own batch begins. It works in three steps:

1. The consumer of pharmacy submissions, and only that one, processes each batch inside ``ReadAhead.batch``. A context variable
   makes the cache available to the processor, so the layers in between need not pass it along.
2. At the end of its transaction, the processor calls the function from ``during_commit``, which decodes the waiting deliveries.
3. In the next batch, the processor finds those messages with ``decoded``.

A ``Delivered`` is a raw AMQP delivery, an ``Envelope`` has its sanitized properties and undecoded body, and a ``Message`` is
the decoded and validated body.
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

_BODY_BYTES_MAX = 4096  # This fits a single record. A whole batch of such bodies is decoded in milliseconds.

_current: ContextVar[ReadAhead | None] = ContextVar("read_ahead", default=None)


class ReadAhead:
    """The decoded messages of one consumer's current batch and of its next one.

    Objects are looked up by identity, because a sender may reuse a message id and a new channel reuses delivery tags.

    Args:
        waiting: returns the deliveries that will form the next batch, without removing them from the consumer's buffer.
    """

    def __init__(self, waiting: Callable[[], Sequence[Delivered]]) -> None:
        self._peek_next_batch = waiting
        self._next_batch: dict[int, tuple[Delivered, Envelope, Message]] = {}
        """The key is the ``id`` of the delivery. Holding the delivery itself keeps Python from reusing that ``id``."""
        self._current_batch: dict[int, Message] = {}
        """The key is the ``id`` of the envelope."""

    @contextmanager
    def batch(self, batch: Sequence[Delivered]) -> Iterator[list[Envelope]]:
        """Provide the envelopes of a batch. This task's processor reads ahead while the block runs."""
        already_decoded = self._next_batch
        self._next_batch = {}
        envelopes = []
        for delivery in batch:
            if cached := already_decoded.get(id(delivery)):
                _, envelope, message = cached
                self._current_batch[id(envelope)] = message
            else:
                envelope = to_envelope(delivery)
            envelopes.append(envelope)
        token = _current.set(self)
        try:
            yield envelopes
        finally:
            _current.reset(token)
            self._current_batch = {}

    def get_message(self, envelope: Envelope) -> Message | None:
        """Return the message of an envelope in the current batch, if it was read ahead."""
        return self._current_batch.get(id(envelope))

    def read(self, decode: Callable[[Envelope], Message]) -> None:
        """Decode the waiting deliveries. Skip redelivered ones, because they may have crashed the previous process."""
        for delivery in self._peek_next_batch():
            is_small = len(delivery.body) <= _BODY_BYTES_MAX and not delivery.properties.get("content_encoding")
            if not is_small or delivery.redelivered or id(delivery) in self._next_batch:
                continue
            envelope = to_envelope(delivery)
            with suppress(Exception):  # The message's own batch gets the same error and reports it.
                self._next_batch[id(delivery)] = (delivery, envelope, decode(envelope))


def current() -> ReadAhead | None:
    """Return the cache of the batch that this task is processing, or None if its consumer does not read ahead."""
    return _current.get()


def decoded(envelope: Envelope) -> Message | None:
    """Return the message of an envelope of this task's batch, if it was read ahead."""
    cache = current()
    return None if cache is None else cache.get_message(envelope)


def during_commit(decode: Callable[[Envelope], Message], batch_size: int) -> Callable[[], object]:
    """Return a function that starts reading ahead on the event loop. It may be called from any thread.

    Call it as the last step of the transaction. Any earlier, decoding would compete with the handlers for the interpreter.
    """
    cache = current()
    loop = asyncio.get_running_loop()

    def start_reading() -> None:
        if cache is not None and batch_size > 1:
            loop.call_soon_threadsafe(cache.read, decode)

    return start_reading
