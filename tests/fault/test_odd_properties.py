"""Whatever AMQP properties a worker accepts, the journal's check, the commands and each kind of recovery can read."""

import struct
import time

from pamqp.decode import TABLE_MAPPING

from frontends.cli.installers._recovery_check import examine_recovery
from messages.codec import encode
from store.recovery import coverage
from tests.helpers.raw_properties import NAMES, RawProperties, nested, seconds, short, sized, table
from tests.helpers.site import example_ticket, until
from workers.broker.connection import connected
from workers.broker.topology import INBOUND

TEXTS = {"empty": b"", "binary": bytes(range(1, 256))[::-1], "wide": "𠜎".encode() * 63, "null": b"a\0b"}
TIMES = {
    "zero": seconds(0),
    "before-1970": seconds(-400 * 86_400),
    "milliseconds": seconds(1_800_000_000_000),
    "microseconds": seconds(1_800_000_000_000_000),
    "last-day": seconds(253_402_300_799_000),
    "largest": seconds(2**63 - 1),
}
NUMBER_SIZES = {b"t": 1, b"b": 1, b"B": 1, b"s": 2, b"u": 2, b"I": 4, b"i": 4, b"l": 8}
HEADERS = {
    **{f"{kind.decode()}-ones": kind + b"\xff" * size for kind, size in NUMBER_SIZES.items()},
    "L-largest": b"L" + seconds(2**63 - 1),
    "f-largest": b"f" + struct.pack(">f", 3.4e38),
    "d-smallest": b"d" + struct.pack(">d", 5e-324),
    **{f"T-{name}": b"T" + value for name, value in TIMES.items()},
    "S-binary": b"S" + sized(TEXTS["binary"] * 200),
    "x-binary": b"x" + sized(TEXTS["binary"]),
    "V": b"V",
    "A-with-bad-date": b"A" + sized(b"T" + TIMES["before-1970"]),
    "F-with-binary-name": b"F" + table((TEXTS["binary"], b"V")),
    "F-deep": nested(2000),
}
OFFSET = (b"x-stream-offset", b"S" + sized(b"mine"))
ODD = {
    **{
        f"{name}-{label}": {name: short(text)}
        for name in ("correlation_id", "reply_to", "message_id", "app_id", "cluster_id")
        for label, text in TEXTS.items()
        # RabbitMQ 4 refuses the first, and the worker rejects the second.
        if (name, label) not in (("reply_to", "binary"), ("message_id", "empty"))
    },
    **{f"timestamp-{name}": {"timestamp": value} for name, value in TIMES.items()},
    **{f"header-{name}": {"headers": table((b"a", value), (b"z", value))} for name, value in HEADERS.items()},
    "header-binary-name": {"headers": table((TEXTS["binary"], b"V"))},
    "header-own-offset": {"headers": table(OFFSET)},
    "header-own-offset-twice": {"headers": table(OFFSET, OFFSET)},
    "header-binary-file-name": {"headers": table((b"file_name", HEADERS["S-binary"]))},
    "content_type-empty": {"content_type": short(b"")},
    "content_encoding-empty": {"content_encoding": short(b"")},
    "type-empty": {"type": short(b"")},
    "delivery_mode-transient": {"delivery_mode": b"\x01"},
    "priority-largest": {"priority": b"\xff"},
    "expiration-ten-years": {"expiration": short(b"315360000000")},
}
"""Each of these tickets is accepted."""
REJECTED = {f"{name}-binary": {name: short(TEXTS["binary"])} for name in ("content_type", "content_encoding", "type")}
REJECTED["message_id-empty"] = {"message_id": short(b"")}
"""RabbitMQ copies these to the journal too."""
REFUSED_TYPES = {b"\0", b"D"}
"""RabbitMQ closes the sender's connection, because it does not know the first type, and cannot put a decimal into a stream."""
LOST_TABLES = ("inbox", "tickets", "dead_letters", "audit")


def test_the_table_has_every_property_and_header_type():
    assert {name for odd in ODD.values() for name in odd} == set(NAMES) - {"user_id"}  # RabbitMQ checks the user.
    assert {value[:1] for value in HEADERS.values()} == set(TABLE_MAPPING) - REFUSED_TYPES


async def send_each(primary):
    """A real worker takes each message, and the journal's check must get past it before the next."""
    site = primary.site
    process = await site.start("worker", "relay")
    async with connected(site.amqp_url, 10) as connection:
        channel = await connection.channel(publisher_confirms=False)
        await channel.declare_queue("replies", durable=True)
        raw_channel = await channel.get_underlay_channel()
        for count, (name, odd) in enumerate((ODD | REJECTED).items(), 1):
            usual = {
                "content_type": short(b"application/json"),
                "delivery_mode": b"\x02",
                "reply_to": short(b"replies"),
                "message_id": short(name.encode()),
                "timestamp": seconds(int(time.time())),
                "type": short(b"ticket.opened"),
                "user_id": short(site.user.encode()),
            }
            body, properties = encode(example_ticket(name))[0], RawProperties(**usual | odd)
            await raw_channel.basic_publish(body, exchange=INBOUND, routing_key="ticket.opened", properties=properties)
            await until(lambda count=count: site.counted.number("SELECT count(*) FROM inbox") == count, name)
            assert (await primary.alerts(), await primary.column("SELECT part FROM troubles")) == ([], []), name
    unsent = "SELECT key FROM outbox WHERE channel <> 'mail' AND state = 'pending'"
    await until(lambda: not site.counted.rows(unsent), "all replies and events are published", seconds=20)
    assert await site.stop(process) == 0


def read_tables(worker):
    return {name: set(worker.site.counted.rows(f"SELECT * FROM {name}")) for name in LOST_TABLES}


async def test_every_reader_of_the_journal_reads_what_was_accepted(any_primary):
    primary = any_primary
    standby = await primary.standby()
    earlier_backup = await standby.standby("earlier.db")
    await send_each(primary)
    assert set(primary.site.counted.tickets()) == set(ODD)
    assert await primary.alerts() == []
    state = await primary.store.read(coverage.read)
    assert state.mark.note_no == state.head.note_no, "the checkpoint has caught up"

    later_backup = await primary.standby("later.db")
    await primary.open_ticket("ordinary")
    lost = read_tables(primary)
    for backup in (earlier_backup, later_backup):
        assert await backup.recover() == {}
        assert read_tables(backup) == lost
    assert await examine_recovery(later_backup.site.settings()) == []  # This is the journal's part of `pmp doctor`.
    code, out = await later_backup.site.pmp("prove")
    assert code == 0, out

    await standby.open_ticket("after-the-failover")
    assert await standby.alerts() == ["commits_lost"]
    await standby.recover()
    assert set(standby.site.counted.tickets()) == {*ODD, "ordinary", "after-the-failover"}
    assert standby.site.counted.states() == primary.site.counted.states() | {"done": len(ODD) + 2}
