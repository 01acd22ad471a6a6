"""The line is cut as AMQP says, wherever the network cut it before."""

import asyncio
import time
from collections.abc import Iterable
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

import pytest
from aiormq import SSLContextProvider
from aiormq.abc import SSLCerts
from hypothesis import given
from hypothesis import strategies as st
from pamqp import commands as spec
from pamqp.body import ContentBody
from pamqp.frame import FrameTypes, marshal
from pamqp.header import ContentHeader
from pamqp.heartbeat import Heartbeat
from yarl import URL

from messages.envelope import BEGINNING_BYTES
from tests.helpers.mail_sink import certificate
from tests.helpers.memory import grows_at_most
from tests.helpers.raw_properties import RawProperties, nested, seconds, sized, table
from workers.broker.amqp_frames import BufferedTransport, Delivered, DeliveryBuffer, DeliveryStream, parse_properties
from workers.broker.connection import to_envelope

HEARTBEAT = Heartbeat().marshal()
SENT = spec.Basic.Properties(
    message_id="m1", message_type="ticket.opened", content_type="application/json", user_id="portal", app_id="app",
    reply_to="answers", correlation_id="c1", delivery_mode=2, headers={"file_name": "a.dat", "deep": {"n": 1}},
    timestamp=datetime(2026, 3, 1, 12, tzinfo=UTC),
)  # fmt: skip


def delivery(tag: int, *bodies: bytes, channel: int = 1, redelivered: bool = False) -> bytes:
    """Give the frames of one delivery."""
    deliver = spec.Basic.Deliver("pmp", tag, redelivered, "pmp.inbound", "ticket.opened")
    header = ContentHeader(0, sum(map(len, bodies)), SENT)
    frames: list[FrameTypes] = [deliver, header, *map(ContentBody, bodies)]
    return b"".join(marshal(frame, channel) for frame in frames)


async def cut(chunks: Iterable[bytes]) -> tuple[list[Delivered], bytes]:
    """Feed the chunks up to the end; return what was taken, and what is left for aiormq."""
    taken: list[Delivered] = []
    line = DeliveryStream(taken.append, limit=2**16, loop=asyncio.get_running_loop())
    for chunk in chunks:
        line.feed_data(chunk)
    line.feed_eof()
    return taken, await line.read()


@pytest.mark.parametrize("chunk_bytes", [1, 2, 7, 8, 9, 61, 1000, 100_000])
async def test_where_the_network_cuts_does_not_matter(chunk_bytes: int) -> None:
    """Deliveries come whole and in order, with one body, several or none; other frames stay, also those in between."""
    blocked, qos = marshal(spec.Connection.Blocked("alarm"), 0), marshal(spec.Basic.QosOk(), 2)
    second = delivery(2, b"a" * 600, b"b" * 600, b"c")
    middle = len(delivery(2)) + len(marshal(ContentBody(b"a" * 600), 1))
    sent = qos + delivery(1, b"{}") + blocked + second[:middle] + qos + second[middle:] + delivery(3, redelivered=True)
    taken, left = await cut(sent[at : at + chunk_bytes] for at in range(0, len(sent), chunk_bytes))
    assert [(one.tag, one.redelivered, one.routing_key) for one in taken] == [
        (1, False, "ticket.opened"), (2, False, "ticket.opened"), (3, True, "ticket.opened"),
    ]  # fmt: skip
    assert [one.body for one in taken] == [b"{}", b"a" * 600 + b"b" * 600 + b"c", b""]
    assert left.replace(HEARTBEAT, b"") == qos + blocked + qos


async def test_a_frame_of_many_chunks_is_put_together_once() -> None:
    """A broker without a limit of frames sends a file in one; joined anew for each chunk it would take this minutes."""
    body = bytes(15 * 2**20)
    sent = delivery(1, body)
    begun = time.process_time()
    taken, left = await cut(sent[at : at + 512] for at in range(0, len(sent), 512))
    assert time.process_time() - begun < 5
    assert ([one.body == body for one in taken], left.replace(HEARTBEAT, b"")) == ([True], b"")


async def test_aiormq_hears_that_a_line_full_of_deliveries_lives() -> None:
    """It counts frames to know; it gets a heartbeat in their place, once a second and not for each."""
    taken, left = await cut([delivery(tag, b"{}") for tag in range(100)])
    assert (len(taken), left) == (100, HEARTBEAT)


async def test_a_delivery_that_the_broker_breaks_off_is_none() -> None:
    """The frame that came instead, the channel's end, goes on to aiormq."""
    half = delivery(1, b"{}", b"{}")[: -len(marshal(ContentBody(b"{}"), 1))]
    close = marshal(spec.Channel.Close(406, "no", 0, 0), 1)
    assert await cut([half + close]) == ([], close)


@pytest.mark.parametrize(
    "broken", [b"AMQP\x00\x00\x09\x01", marshal(spec.Basic.QosOk(), 1)[:-1] + b"\x00", b"\x09" * 20]
)
async def test_what_is_no_frame_is_for_aiormq_to_judge(broken: bytes) -> None:
    """From there on everything is passed on as it came."""
    taken, left = await cut([delivery(1, b"{}"), broken, delivery(2, b"{}")])
    assert [one.tag for one in taken] == [1]
    assert left == HEARTBEAT + broken + delivery(2, b"{}")


async def test_half_a_frame_at_the_end_is_passed_on() -> None:
    """So aiormq sees a line that broke in mid-frame."""
    taken, left = await cut([delivery(1, b"{}")[:-3]])
    assert taken == []
    assert left.endswith(marshal(ContentBody(b"{}"), 1)[:-3])


short_texts = st.text(max_size=20)
texts = dict.fromkeys(
    [
        "message_id",
        "message_type",
        "content_type",
        "content_encoding",
        "correlation_id",
        "reply_to",
        "app_id",
        "user_id",
    ],
    short_texts,
)
moments = st.integers(0, 2**31).map(lambda seconds: datetime.fromtimestamp(seconds, UTC))
values = short_texts | st.booleans() | st.integers(-(2**31), 2**31 - 1)
properties = st.builds(
    spec.Basic.Properties, delivery_mode=st.sampled_from([None, 1, 2]), priority=st.none() | st.integers(0, 255),
    timestamp=st.none() | moments, headers=st.none() | st.dictionaries(short_texts, values, max_size=4), **texts,
)  # fmt: skip


@given(properties)
def test_properties_are_read_as_pamqp_reads_them(said: spec.Basic.Properties) -> None:
    """Whichever were sent."""
    wire = ContentHeader(0, 0, said).marshal()
    expected = ContentHeader()
    expected.unmarshal(wire)
    named = {"message_type": "type"}
    known = {named.get(name, name): value for name, value in expected.properties if value is not None}
    assert {name: value for name, value in parse_properties(wire[12:]).items() if value} == {
        name: value for name, value in known.items() if value
    }


@given(st.binary(max_size=80))
def test_no_bytes_of_a_sender_stop_the_line(wire: bytes) -> None:
    """Text that is none, moments out of all calendars, tables of unknown types, an end too early: a message it still is."""
    assert to_envelope(Delivered(1, False, "a.b", parse_properties(wire), b"{}")).body == b"{}"


def test_an_envelope_says_what_amqp_said() -> None:
    """Property by property; a moment in milliseconds is one in seconds; what is no text is none."""
    envelope = to_envelope(
        Delivered(1, False, "key", parse_properties(ContentHeader(0, 2, SENT).marshal()[12:]), b"{}")
    )
    assert (envelope.message_id, envelope.kind, envelope.sender, envelope.app_id) == (
        "m1",
        "ticket.opened",
        "portal",
        "app",
    )
    assert (envelope.reply_to, envelope.correlation_id, envelope.file_name) == ("answers", "c1", "a.dat")
    assert envelope.sent_at == datetime(2026, 3, 1, 12, tzinfo=UTC)
    milliseconds = b"\x00\x40" + int(envelope.sent_at.timestamp() * 1000).to_bytes(8, "big")
    assert parse_properties(milliseconds) == {"timestamp": envelope.sent_at}
    assert parse_properties(b"\x00\x40" + b"\xff" * 8) == {"timestamp": None}
    assert parse_properties(b"\x80\x00\x02\xff\xfe") == {"content_type": r"\xff\xfe"}
    assert parse_properties(b"\x20\x80\x00\x00\x00\x03\x01a?\x02m1") == {"headers": {}, "message_id": "m1"}


@pytest.mark.parametrize(
    "bad", [b"T" + seconds(-1), b"A" + sized(b"T" + seconds(-1)), nested(2000)], ids=["date", "array", "table"]
)
def test_a_bad_header_costs_only_that_header(bad) -> None:
    headers = table((b"file_name", b"S" + sized(b"a.dat")), (b"bad", bad), (b"x-stream-offset", b"b\x07"))
    wire = RawProperties(headers=headers, message_id=b"\x02m1").marshal()
    assert parse_properties(wire) == {"headers": {"file_name": "a.dat", "x-stream-offset": 7}, "message_id": "m1"}


def test_ids_that_are_no_utf8_stay_two() -> None:
    """Also those that differ in their last byte: taken for one message, the second would have no effect."""
    ids = [b"\xe9" * 254 + last for last in (b"\xe9", b"\xe8")]
    wires = [b"\x00\x80" + bytes([len(one)]) + one for one in ids]
    first, second = (
        to_envelope(Delivered(1, False, "a.b", parse_properties(wire), b"{}")).message_id for wire in wires
    )
    assert first.startswith(r"\xe9\xe9")
    assert first != second


def test_tables_in_tables_without_end_stop_no_line() -> None:
    """As deep as a header frame has room for; the message is known all the same, and ends where it belongs."""
    table = b""
    for _ in range(15_000):
        table = b"\x01aF" + len(table).to_bytes(4, "big") + table
    wire = b"\x20\x80" + len(table).to_bytes(4, "big") + table + b"\x02m1"
    assert parse_properties(wire) == {"headers": {}, "message_id": "m1"}


@pytest.mark.parametrize("scheme", ["amqp", "amqps"])
async def test_the_line_comes_by_tcp_and_by_tls(scheme: str, tmp_path: Path) -> None:
    """With the certificates that aiormq was told; what we write goes the other way."""
    file, context = certificate(tmp_path)
    written = asyncio.Queue[bytes]()

    async def broker(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        written.put_nowait(await reader.readexactly(len(HEARTBEAT)))
        writer.write(delivery(1, b"{}") + marshal(spec.Basic.QosOk(), 1))
        writer.close()

    intake = DeliveryBuffer(1000)
    provider = SSLContextProvider(
        ssl_context=None,
        ssl_certs=SSLCerts(None, None, None, str(file), None, verify=True),
        loop=asyncio.get_running_loop(),
    )
    async with await asyncio.start_server(broker, "127.0.0.1", ssl=context if scheme == "amqps" else None) as server:
        url = URL.build(scheme=scheme, host="127.0.0.1", port=server.sockets[0].getsockname()[1])
        reader, writer = await BufferedTransport(intake).create(url, ssl_context_provider=provider)
        writer.write(HEARTBEAT)
        assert await reader.read() == marshal(spec.Basic.QosOk(), 1)
        writer.close()
        with suppress(ConnectionError):
            await writer.wait_closed()
    assert (intake.get_nowait().body, await written.get()) == (b"{}", HEARTBEAT)


async def test_of_a_body_over_its_limit_only_the_beginning_is_kept() -> None:
    """Its size and digest are known, however its frames were cut. Bodies at the limit are whole."""
    taken: list[Delivered] = []
    line = DeliveryStream(
        taken.append, limit=2**16, loop=asyncio.get_running_loop(), body_bytes_max=lambda said, key: 10_000
    )
    for bodies in ([b"a" * 8000, b"b" * 2001], [b"a" * 8000 + b"b" * 2001], [b"a" * 8000, b"b" * 2000]):
        line.feed_data(delivery(1, *bodies))
    large, again, whole = map(to_envelope, taken)
    assert (large.body, large.size) == (b"a" * BEGINNING_BYTES, 10_001)
    assert large == again
    assert (len(whole.body), whole.size, whole.whole) == (10_000, 10_000, None)


def test_bodies_that_are_too_much_for_memory_wait_on_the_disk() -> None:
    """200 MB arrive at once and take little memory. They come back whole and in their order."""
    intake, tags = DeliveryBuffer(1_000_000), iter(range(1, 10_000))

    def arrive(number: int) -> None:
        for _, tag in zip(range(number), tags, strict=False):
            intake.take(Delivered(tag, False, "ticket.opened", {}, tag.to_bytes(4, "big") * 25_000))

    taken: list[int] = []
    with grows_at_most(20_000_000):
        arrive(1000)
        while not intake.empty():
            one = intake.get_nowait()
            assert one.body == one.tag.to_bytes(4, "big") * 25_000
            taken.append(one.tag)
            intake.release([one])
            if one.tag == 500:
                arrive(1000)
    assert taken == list(range(1, 2001))
    intake.close()


def test_a_full_disk_never_mixes_two_bodies(monkeypatch: pytest.MonkeyPatch) -> None:
    """A body that finds the disk full stays in memory. The next one must not overwrite a body that still waits there."""
    intake = DeliveryBuffer(0)

    def arrive(*tags: int) -> None:
        for tag in tags:
            intake.take(Delivered(tag, False, "ticket.opened", {}, tag.to_bytes(4, "big") * 2000))

    def full(*_: object) -> int:
        raise OSError(28, "No space left on device")

    arrive(1, 2, 3, 4)
    taken = [intake.get_nowait(), intake.get_nowait()]
    with monkeypatch.context() as disk:
        disk.setattr("os.pwrite", full)
        arrive(5)
    arrive(6, 7)
    taken += [intake.get_nowait() for _ in range(5)]
    assert [one.body for one in taken] == [tag.to_bytes(4, "big") * 2000 for tag in range(1, 8)]
    intake.close()
