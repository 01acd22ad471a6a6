"""Buffer deliveries, and spill their bodies to disk above a memory limit. AMQP's prefetch limits only the number of messages."""

import asyncio
import errno
import os
import tempfile
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from typing import IO, Any, NamedTuple, override

from messages.envelope import OriginalBody

_SMALL_BYTES = 4096  # Smaller bodies stay in memory. 500 of them take 2 MB.
_SLOT_BYTES = 2**28  # More than any body. The unused part takes no disk space.


class Delivered(NamedTuple):
    """One message as RabbitMQ sent it. Properties that the sender left out are missing."""

    tag: int
    redelivered: bool
    routing_key: str
    properties: Mapping[str, Any]
    body: bytes
    whole: OriginalBody | None = None
    """Size and digest of a body that was too large. Then ``body`` has only its beginning."""


type BodyBytesMax = Callable[[Mapping[str, Any], str], int]
"""Returns the size of the largest body to keep, from the message's properties and routing key."""


class DeliveryBuffer(asyncio.Queue[Delivered]):
    """Holds the deliveries of one connection from their arrival to their acknowledgment.

    The bodies in memory total at most ``held_bytes_max`` plus one body. Additional bodies wait in fixed-size slots of a sparse
    temporary file. The connection cannot stop reading instead, because RabbitMQ would close it after 30 seconds.
    """

    _queue: deque[Delivered]

    def __init__(self, held_bytes_max: int, body_bytes_max: BodyBytesMax | None = None) -> None:
        super().__init__()
        self.body_bytes_max = body_bytes_max
        self._held_bytes = 0
        self._held_bytes_max = held_bytes_max
        self._file: IO[bytes] | None = None
        self._on_disk: dict[int, tuple[int, int]] = {}
        """The slot in the file and the size, by delivery tag."""
        self._slots_free: list[int] = []
        self._is_closed = False
        self.taken = 0
        """How many deliveries have arrived."""
        self.redelivered = 0
        """How many of them RabbitMQ had delivered before."""
        self.released = 0
        """How many deliveries have been acknowledged."""
        self.crashed = asyncio.Event()
        """Set when RabbitMQ ends the connection with an internal error (``workers.broker.connection.DeliveryFailed``)."""

    def take(self, delivery: Delivered) -> None:
        """Add a delivery."""
        if self._is_closed:
            return
        if self._held_bytes > self._held_bytes_max and len(delivery.body) > _SMALL_BYTES:
            with suppress(OSError):  # the disk is full, so the body stays in memory
                self._spill_to_disk(delivery)
                delivery = delivery._replace(body=b"")
        self._held_bytes += len(delivery.body)
        self.taken += 1
        self.redelivered += delivery.redelivered
        self.put_nowait(delivery)

    def release(self, batch: Iterable[Delivered]) -> None:
        """Remove acknowledged messages."""
        for delivery in batch:
            self._held_bytes -= len(delivery.body)
            self.released += 1
            self.task_done()

    def close(self) -> None:
        """Close the file and ignore further deliveries. The broker delivers them again."""
        self._is_closed = True
        if self._file is not None:
            self._file.close()

    @override
    def _get(self) -> Delivered:
        """Return the next message with its body. ``get`` and ``get_nowait`` call this."""
        delivery: Delivered = super()._get()
        if delivery.tag not in self._on_disk:
            return delivery
        assert self._file is not None
        slot, size = self._on_disk.pop(delivery.tag)
        self._slots_free.append(slot)
        self._held_bytes += size
        return delivery._replace(body=os.pread(self._file.fileno(), size, slot * _SLOT_BYTES))

    def _spill_to_disk(self, delivery: Delivered) -> None:
        if self._file is None:
            self._file = tempfile.TemporaryFile(buffering=0)  # noqa: SIM115 - stays open as long as the connection
        slot = self._slots_free[-1] if self._slots_free else len(self._on_disk)
        bytes_written = os.pwrite(self._file.fileno(), delivery.body, slot * _SLOT_BYTES)
        if bytes_written < len(delivery.body):
            raise OSError(errno.ENOSPC, "The data was only partially written.")
        if self._slots_free:  # The slot is taken only now, so that it stays free after a failed write.
            self._slots_free.pop()
        self._on_disk[delivery.tag] = slot, len(delivery.body)
