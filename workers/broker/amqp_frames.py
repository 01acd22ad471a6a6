"""Read deliveries from the broker's byte stream before aiormq does. All other frames go to aiormq as usual.

For each frame aiormq awaits three times and fills a queue. For each message it starts a task. This took a third of the time of a
small message. Here all deliveries of a chunk are read at once, without ``await``. The connection gets this reader from aiormq's
transport factory. The layouts are those of AMQP 0-9-1 (2.3.5 frames, 4.2.6 content, 1.8.3.13 basic.deliver).

This module also limits the memory that messages use. Of a body above its kind's limit only the size, the digest and the beginning
are kept.
"""

from __future__ import annotations

import asyncio
import hashlib
import struct
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import lru_cache
from typing import Any, SupportsIndex

from aiormq import TransportFactory
from pamqp import decode
from yarl import URL

from messages.envelope import BEGINNING_BYTES, Whole
from workers.broker.delivery_buffer import BodyBytesMax, Delivered, DeliveryBuffer

_FRAME = struct.Struct(">BHI").unpack_from  # type, channel, size
_DELIVER = (60).to_bytes(2, "big") * 2  # class basic, method deliver
_TAG = struct.Struct(">QB").unpack_from  # delivery tag, redelivered
_LONG, _SHORT = struct.Struct(">Q").unpack_from, struct.Struct(">H").unpack_from
_SIZE = struct.Struct(">I").unpack_from
_METHOD, _HEADER, _BODY, _BEAT = 1, 2, 3, 8
_KINDS = frozenset({_METHOD, _HEADER, _BODY, _BEAT})
_FRAME_END = 0xCE
_FRAME_BYTES_MIN = 8
_HEARTBEAT = bytes((_BEAT, 0, 0, 0, 0, 0, 0, _FRAME_END))
_HELD_BYTES = 2**16  # The same limit for unread bytes as in asyncio.
_BEAT_SECONDS = 1.0  # Without frames aiormq closes the connection after three heartbeats. Each takes at least a second.
_MILLISECONDS_FROM = 0xFFFFFFFF  # A higher number must be milliseconds, which some clients send.


Take = Callable[[Delivered], None]


@dataclass(slots=True)
class _Coming:
    """A delivery that has not completely arrived."""

    channel: int
    tag: int
    redelivered: bool
    routing_key: str
    properties: Mapping[str, Any] | None = None
    missing: int = 0
    parts: list[bytes] = field(default_factory=list)
    size: int = 0
    digest: hashlib.blake2b | None = None
    """The digest of a body that is too large. The body itself is not kept."""

    def add(self, part: bytes) -> None:
        """Add the next part of the body. Of a body that is too large, keep only the beginning."""
        self.missing -= len(part)
        if self.digest is None:
            self.parts.append(part)
            return
        self.digest.update(part)
        if not self.parts:
            self.parts.append(part[:BEGINNING_BYTES])

    def delivered(self) -> Delivered:
        """Return the complete message."""
        body = self.parts[0] if len(self.parts) == 1 else b"".join(self.parts)
        whole = None if self.digest is None else Whole(self.size, self.digest.hexdigest())
        return Delivered(self.tag, self.redelivered, self.routing_key, self.properties or {}, body, whole)


class DeliveryStream(asyncio.StreamReader):
    """The stream that aiormq reads. It leaves out the deliveries and passes them to ``take`` in their order."""

    def __init__(
        self,
        take: Take,
        *,
        limit: int,
        loop: asyncio.AbstractEventLoop,
        body_bytes_max: BodyBytesMax | None = None,
    ) -> None:
        super().__init__(limit=limit, loop=loop)
        self._take = take
        self._body_bytes_max = body_bytes_max
        self._clock = loop.time
        self._rest: list[bytes] = []
        self._rest_bytes, self._whole_bytes = 0, _FRAME_BYTES_MIN
        self._coming: _Coming | None = None
        self._is_broken = False
        self._beat_at = 0.0

    def feed_data(self, data: Iterable[SupportsIndex]) -> None:
        """Read the frames that have arrived. Keep an incomplete frame until its end arrives."""
        if self._is_broken:
            super().feed_data(data)
            return
        self._rest.append(bytes(data))
        self._rest_bytes += len(self._rest[-1])
        if self._rest_bytes < self._whole_bytes:
            return
        line = b"".join(self._rest)
        at, most, others = 0, len(line), []
        self._whole_bytes = _FRAME_BYTES_MIN
        while most - at >= _FRAME_BYTES_MIN:
            kind, channel, size = _FRAME(line, at)
            end = at + 8 + size
            if kind not in _KINDS or (end <= most and line[end - 1] != _FRAME_END):
                self._is_broken = True  # not a frame: aiormq reports the error
                others.append(line[at:])
                at = most
                break
            if end > most:
                self._whole_bytes = end - at
                break
            if not self._is_taken(kind, channel, line, at + 7, end - 1):
                others.append(line[at:end])
            at = end
        self._rest, self._rest_bytes = [line[at:]], most - at
        if others:
            super().feed_data(b"".join(others))
        elif at:
            self._beat()

    def feed_eof(self) -> None:
        """End the stream. aiormq reports an incomplete frame."""
        if self._rest_bytes:
            super().feed_data(b"".join(self._rest))
            self._rest, self._rest_bytes = [], 0
        super().feed_eof()

    def _beat(self) -> None:
        """Send aiormq a heartbeat. It does not see the deliveries, so it could think that the connection is lost."""
        now = self._clock()
        if now - self._beat_at >= _BEAT_SECONDS:
            self._beat_at = now
            super().feed_data(_HEARTBEAT)

    def _is_taken(self, kind: int, channel: int, line: bytes, at: int, end: int) -> bool:
        """Read a frame of a delivery. Return False for any other frame."""
        if kind == _METHOD and line[at : at + 4] == _DELIVER:
            self._coming = _begun(channel, line, at + 4)
            return True
        coming = self._coming
        if coming is None or coming.channel != channel:
            return False
        if kind == _HEADER:
            coming.missing = coming.size = _LONG(line, at + 4)[0]
            coming.properties = properties_of(line[at + 12 : end])
            if coming.size > BEGINNING_BYTES and self._is_too_large(coming):
                coming.digest = hashlib.blake2b(digest_size=16)
        elif kind == _BODY and coming.properties is not None:
            coming.add(line[at:end])
        else:
            self._coming = None  # the broker closes the channel and will deliver the message again
            return False
        if coming.missing <= 0:
            self._coming = None
            self._take(coming.delivered())
        return True

    def _is_too_large(self, coming: _Coming) -> bool:
        most = self._body_bytes_max
        return most is not None and coming.size > most(coming.properties or {}, coming.routing_key)


def _begun(channel: int, line: bytes, at: int) -> _Coming:
    at += 1 + line[at]  # the consumer tag: a connection has one consumer
    tag, redelivered = _TAG(line, at)
    at += 9
    at += 1 + line[at]  # the exchange
    return _Coming(channel, tag, bool(redelivered & 1), _short_text(line, at)[0])


def _short_text(data: bytes, at: int) -> tuple[str, int]:
    end = at + 1 + data[at]
    # Bytes that are not UTF-8 are escaped, so that different ids stay different.
    return data[at + 1 : end].decode("utf-8", "backslashreplace"), end


def _table(data: bytes, at: int) -> tuple[Mapping[str, Any], int]:
    end = at + 4 + _SIZE(data, at)[0]
    try:
        return decode.field_table(data[at:end])[1], end
    except (ValueError, OverflowError, OSError, RecursionError):
        return {}, end  # unknown types, impossible dates or too many nested tables


def _moment(data: bytes, at: int) -> tuple[datetime | None, int]:
    return _moment_of(_LONG(data, at)[0]), at + 8


@lru_cache(maxsize=64)  # many messages are sent in the same second
def _moment_of(seconds: float) -> datetime | None:
    if seconds > _MILLISECONDS_FROM:
        seconds /= 1000.0
    try:
        return datetime.fromtimestamp(seconds, UTC)
    except (ValueError, OverflowError, OSError):
        return None


def _octet(data: bytes, at: int) -> tuple[int, int]:
    return data[at], at + 1


_Read = Callable[[bytes, int], tuple[Any, int]]
# The order is that of their flags, from bit 15 down (AMQP 0-9-1, class basic).
_PROPERTIES: tuple[tuple[str, _Read], ...] = (
    ("content_type", _short_text), ("content_encoding", _short_text), ("headers", _table), ("delivery_mode", _octet),
    ("priority", _octet), ("correlation_id", _short_text), ("reply_to", _short_text), ("expiration", _short_text),
    ("message_id", _short_text), ("timestamp", _moment), ("type", _short_text), ("user_id", _short_text),
    ("app_id", _short_text), ("cluster_id", _short_text),
)  # fmt: skip


@lru_cache(maxsize=64)  # publishers use few different sets of properties
def _sent(flags: int) -> tuple[tuple[str, _Read], ...]:
    return tuple(named for place, named in enumerate(_PROPERTIES) if flags >> (15 - place) & 1)


def properties_of(data: bytes) -> Mapping[str, Any]:
    """Return the properties of a content header. This never fails: of an incomplete header the complete ones are returned."""
    found: dict[str, Any] = {}
    try:
        flags, at = _SHORT(data, 0)[0], 2
        more = flags
        while more & 1:  # further flags, which no version uses
            more, at = _SHORT(data, at)[0], at + 2
        for name, read in _sent(flags):
            found[name], at = read(data, at)
    except (IndexError, struct.error):
        pass
    return found


class BufferedTransport(TransportFactory):
    """Creates the transport of a connection whose deliveries go to a buffer."""

    def __init__(self, intake: DeliveryBuffer) -> None:
        self._intake = intake

    async def create(self, url: URL, **kwargs: Any) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Connect as ``asyncio.open_connection`` does, but with ``DeliveryStream`` as reader."""
        context = kwargs.pop("ssl_context_provider")
        ssl = await context.get_context() if url.scheme == "amqps" else None
        assert url.host is not None
        assert url.port is not None
        loop = asyncio.get_running_loop()
        intake = self._intake
        line = DeliveryStream(intake.take, limit=_HELD_BYTES, loop=loop, body_bytes_max=intake.body_bytes_max)
        protocol = asyncio.StreamReaderProtocol(line, loop=loop)
        transport, _ = await loop.create_connection(lambda: protocol, url.host, url.port, ssl=ssl, **kwargs)
        return line, asyncio.StreamWriter(transport, protocol, line, loop)
