"""An answer without a valid address is shown to an operator. It does not block other answers."""

import sqlite3
from contextlib import closing

import aio_pika
import pytest
from pamqp.commands import Basic

from messages.codec import encode
from tests.fault.load import accounted
from tests.helpers.site import SubprocessSite, example_ticket, until
from workers.broker.topology import INBOUND


class Bytes(str):
    """A text that is sent as exactly these bytes, valid UTF-8 or not."""

    raw: bytes

    def __new__(cls, raw: bytes) -> Bytes:
        made = super().__new__(cls, raw.decode("latin-1"))
        made.raw = raw
        return made

    def encode(self, *_: str, **__: str) -> bytes:
        return self.raw


LONG = Bytes(b"\xe9" * 255)  # escaped it is longer than AMQP takes
GROWN = Bytes("é".encode() * 127 + b"\xff")  # escaped it has few letters, and too many bytes
OURS = "reply_to refers to one of the workers' queues"
FOREIGN = "reply_to refers to another user's queue. The queue name must begin with the sender's username and a period"


async def published(
    site: SubprocessSite, name: str, *, reply_to: str, message_id: str = "", correlation_id: str = ""
) -> None:
    """Return a ticket from a program that does not know UTF-8."""
    body, content_type = encode(example_ticket(name))
    said = Basic.Properties(
        message_type="ticket.opened", content_type=content_type, message_id=message_id or f"m-{name}", reply_to=reply_to,
        correlation_id=correlation_id or None, user_id=next(iter(site.publishers)),
    )  # fmt: skip
    async with await aio_pika.connect(site.amqp_url) as connection, connection.channel() as channel:
        line = await channel.get_underlay_channel()
        await line.basic_publish(body, exchange=INBOUND, routing_key="ticket.opened", properties=said)


@pytest.mark.parametrize("what", [LONG, GROWN], ids=["no text at all", "one byte is wrong"])
async def test_a_name_that_is_no_utf8_ends_nothing(file_site: SubprocessSite, what: str) -> None:
    """A ``reply_to`` that is not UTF-8 gets no answer. Such a ``message_id`` is only in the body of the answer."""
    await file_site.start("worker", "relay")
    async with await aio_pika.connect(file_site.amqp_url) as connection, connection.channel() as channel:
        mine = await channel.declare_queue("guest.mine", exclusive=True)
        await published(file_site, "t1", reply_to=what)
        await published(file_site, "t2", reply_to="guest.mine", message_id=what)
        await published(file_site, "t3", reply_to="guest.mine", correlation_id=what)
        async with mine.iterator(timeout=30) as answers:
            came = [await anext(answers) for _ in range(2)]
    assert sorted(str(one.correlation_id) for one in came) == ["None", "m-t3"]
    await until(lambda: len(answered(file_site)) == 3, "every answer has ended")
    assert answered(file_site) == [
        ("refused", "reply_to is too long for AMQP"),
        *[("sent", "confirmed")] * 2,
    ]
    assert len(file_site.logged("not_published")) == 1
    await accounted(file_site, 3)


async def test_no_answer_comes_back_into_a_lane(file_site: SubprocessSite) -> None:
    """A ``reply_to`` with the name of one of our queues, or with an invalid name, gets no answer."""
    await file_site.start("worker", "relay")
    for number, name in enumerate(["pmp.ticket", "pmp.dead", "pmp.inbound", "amq.rabbitmq.reply-to.nobody"]):
        await published(file_site, f"t{number}", reply_to=name)
    await until(lambda: len(answered(file_site)) == 4, "every answer has ended")
    assert answered(file_site) == [*[("refused", OURS)] * 3, ("sent", "confirmed")]
    assert file_site.counted.states() == {"done": 4}
    await accounted(file_site, 4)


async def test_no_answer_goes_into_another_user_s_queue(file_site: SubprocessSite) -> None:
    """A portal would take it for the answer to its own message. The sender's message has its effect all the same."""
    await file_site.start("worker", "relay")
    async with await aio_pika.connect(file_site.amqp_url) as connection, connection.channel() as channel:
        theirs = await channel.declare_queue("portal.answers", exclusive=True)
        mine = await channel.declare_queue("guest", exclusive=True)
        await published(file_site, "t1", reply_to="portal.answers")
        await published(file_site, "t2", reply_to="guest")
        await until(lambda: len(answered(file_site)) == 2, "every answer has ended")
        assert await theirs.get(fail=False) is None
        assert await mine.get(fail=False) is not None
    assert answered(file_site) == [("refused", FOREIGN), ("sent", "confirmed")]
    assert file_site.counted.states() == {"done": 2}
    await accounted(file_site, 2)


async def test_an_event_that_cannot_be_written_to_the_line_holds_up_no_other(file_site: SubprocessSite) -> None:
    """A bad row fails alone."""
    await file_site.start("worker")
    await published(file_site, "t1", reply_to="")
    await until(lambda: file_site.counted.states() == {"done": 1}, "it has its effect")
    with closing(sqlite3.connect(file_site.store, timeout=10)) as connection, connection:
        connection.execute(
            "INSERT INTO outbox (channel, name, destination, facts, state, attempts, created_at, due_at)"
            " SELECT channel, name, ?, facts, state, attempts, created_at, ? FROM outbox WHERE channel = 'event'",
            ("x" * 300, "2026-01-01T00:00:00.000000Z"),
        )
    await file_site.start("relay")
    await until(
        lambda: file_site.counted.number("SELECT count(*) FROM outbox WHERE settled_at IS NULL") == 0, "none is due"
    )
    ended = file_site.counted.rows("SELECT state, reply FROM outbox WHERE channel = 'event' ORDER BY state")
    assert ended == [("refused", "it cannot be published: ValueError"), ("sent", "confirmed")]
    await accounted(file_site, 1)


def answered(site: SubprocessSite) -> list[tuple[str, str]]:
    """Return the final state of each answer."""
    rows = site.counted.rows("SELECT state, reply FROM outbox WHERE channel = 'answer' AND settled_at IS NOT NULL")
    return sorted((state, reply) for state, reply in rows)
