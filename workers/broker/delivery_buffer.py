"""Hold deliveries, and write their bodies to the disk when there are too many bytes: AMQP's prefetch counts messages only."""

from __future__ import annotations

import asyncio
import errno
import os
import tempfile
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from itertools import islice
from typing import IO, Any, NamedTuple

from messages.envelope import Whole

_SMALL_BYTES = 4096  # Smaller bodies stay in memory. 500 of them take 2 MB.
_SLOT_BYTES = 2**28  # More than any body. The unused part takes no disk space.


class Delivered(NamedTuple):
    """One message as RabbitMQ sent it. Properties that the sender left out are missing."""

    tag: int
    redelivered: bool
    routing_key: str
    properties: Mapping[str, Any]
    body: bytes
    whole: Whole | None = None
    """Size and digest of a body that was too large. Then ``body`` has only its beginning."""


BodyBytesMax = Callable[[Mapping[str, Any], str], int]
"""Returns the size of the largest body to keep, from the message's properties and routing key."""


class DeliveryBuffer(asyncio.Queue[Delivered]):
    """Holds the deliveries of one connection from their arrival to their acknowledgement.

    The bodies in memory have at most ``held_bytes_max``, and one body more. Further bodies wait in an unnamed file, which ends
    with the process. The connection cannot pause instead, because RabbitMQ closes it after 30 seconds.
    """

    _queue: deque[Delivered]

    def __init__(self, held_bytes_max: int, body_bytes_max: BodyBytesMax | None = None) -> None:
        super().__init__()
        self.body_bytes_max = body_bytes_max
        self._held_bytes, self._held_bytes_max = 0, held_bytes_max
        self._file: IO[bytes] | None = None
        self._on_disk: dict[int, tuple[int, int]] = {}
        """The slot in the file and the size, by delivery tag."""
        self._slots_free: list[int] = []
        self._is_closed = False
        self.taken = self.released = 0
        """How many deliveries have arrived, and how many of them are acknowledged."""

    def take(self, one: Delivered) -> None:
        """Add a delivery."""
        if self._is_closed:
            return
        if self._held_bytes > self._held_bytes_max and len(one.body) > _SMALL_BYTES:
            with suppress(OSError):  # the disk is full, so the body stays in memory
                self._write(one)
                one = one._replace(body=b"")
        self._held_bytes += len(one.body)
        self.taken += 1
        self.put_nowait(one)

    def peek(self, most: int) -> list[Delivered]:
        """Return those of the next so many messages whose bodies are in memory. They stay in the buffer."""
        return [one for one in islice(self._queue, most) if one.tag not in self._on_disk]

    def release(self, batch: Iterable[Delivered]) -> None:
        """Remove acknowledged messages."""
        for one in batch:
            self._held_bytes -= len(one.body)
            self.released += 1
            self.task_done()

    def close(self) -> None:
        """Close the file and ignore further deliveries. The broker delivers them again."""
        self._is_closed = True
        if self._file is not None:
            self._file.close()

    def _get(self) -> Delivered:
        """Return the next message with its body. ``get`` and ``get_nowait`` call this."""
        one: Delivered = super()._get()
        if one.tag not in self._on_disk:
            return one
        assert self._file is not None
        slot, size = self._on_disk.pop(one.tag)
        self._slots_free.append(slot)
        self._held_bytes += size
        return one._replace(body=os.pread(self._file.fileno(), size, slot * _SLOT_BYTES))

    def _write(self, one: Delivered) -> None:
        if self._file is None:
            self._file = tempfile.TemporaryFile(buffering=0)  # noqa: SIM115 - stays open as long as the connection
        slot = self._slots_free[-1] if self._slots_free else len(self._on_disk)
        if os.pwrite(self._file.fileno(), one.body, slot * _SLOT_BYTES) < len(one.body):
            raise OSError(errno.ENOSPC, "Only a part was written.")
        del self._slots_free[-1:]  # only now: a slot that could not be written stays free
        self._on_disk[one.tag] = slot, len(one.body)
