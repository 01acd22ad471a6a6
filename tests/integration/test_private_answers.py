"""A private answer reaches its sender through RabbitMQ and is stored nowhere. A duplicate gets it again."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from pydantic import JsonValue

from frontends.local.rabbitmq import Broker
from handlers import registry
from handlers.context import HandlerContext
from handlers.outcomes import Done
from handlers.program.publishers import Publishers
from messages.answer import Answer
from messages.message import GROUPS
from tests.helpers.site import example_ticket, site_on
from tests.unit.workers.processing import ProcessorBench, bench, threads, ticket
from workers.broker.amqp_frames import Delivered
from workers.broker.connection import to_envelope
from workers.client import Publisher
from workers.consumer.quarantine import Delivery
from workers.consumer.queue_consumer import ConsumerSettings, QueueConsumer
from workers.infrastructure.service_loop import FailureTracker
from workers.relay.private_replies import PrivateAnswers

__all__ = ["bench", "threads"]  # fixtures
SECRET = "Robin Example took example drug"


async def open_privately(context: HandlerContext[Any]) -> Done:
    """Store a ticket. Its answer comes from ``read_subject``."""
    return Done()


async def read_subject(context: HandlerContext[Any]) -> Mapping[str, JsonValue]:
    """Return what only the sender may see. It is read from the store, also for a duplicate."""
    row = await context.tx.row("inbox.seen", sender=context.envelope.sender, message_id=context.envelope.message_id)
    assert row is not None
    return {"secret": SECRET, "seq": row["seq"]}


async def test_a_private_answer_is_sent_and_stored_nowhere(
    bench: ProcessorBench, rabbitmq: Broker, amqp_url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The client gets the answer to its message, and to the same message again."""
    site = await site_on(rabbitmq, amqp_url, tmp_path).declared()
    registry.handlers()
    handler = replace(
        registry.registered["ticket.opened"],
        handle_all=registry.one_by_one(open_privately),
        reply=registry.ReplyPolicy.private(read_subject),
    )
    monkeypatch.setitem(registry.registered, "ticket.opened", handler)
    answers = PrivateAnswers(site.amqp_url)
    async with Publisher(site.amqp_url, app_id="portal") as portal:
        publishers = Publishers({portal.user: ("*",)}, {portal.user: GROUPS})
        bench.processor.programme = replace(bench.processor.programme, publishers=publishers)
        bench.processor.send_privately = answers.send

        async def handle(batch: Sequence[Delivered]) -> None:
            await bench.quarantine.process([Delivery(to_envelope(one), one.redelivered) for one in batch])

        failures = FailureTracker(bench.store, bench.clock, "one")
        consumer = QueueConsumer(site.amqp_url, ConsumerSettings("pmp.ticket"), handle, failures)
        task = asyncio.create_task(consumer.run())
        try:
            first = await portal.ask(example_ticket("t1"), message_id="m1", timeout_seconds=20)
            again = await portal.ask(example_ticket("t1"), message_id="m1", timeout_seconds=20)
        finally:
            consumer.stop()
            await task
            await answers.close()
    assert (
        first
        == again
        == Answer(status="accepted", message_id="m1", kind="ticket.opened", result={"secret": SECRET, "seq": 1})
    )
    assert bench.counted.rows("SELECT state, answer FROM inbox") == [("done", None)]
    assert bench.answers() == []
    for file in Path(bench.counted.path).parent.glob("pmp.db*"):
        assert SECRET.encode() not in file.read_bytes()


async def test_a_lost_private_answer_is_no_failure_of_the_message(
    bench: ProcessorBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The message is done although its answer could not be made. The duplicate gets the answer."""
    sent: list[str] = []

    async def send(envelope: object, answer: str) -> None:
        sent.append(answer)
        if len(sent) == 1:
            raise ConnectionError

    registry.handlers()
    handler = replace(registry.registered["ticket.opened"], handle_all=registry.one_by_one(open_privately))
    handler = replace(handler, reply=registry.ReplyPolicy.private(read_subject))
    monkeypatch.setitem(registry.registered, "ticket.opened", handler)
    bench.processor.send_privately = send
    await bench.process(ticket("t1"))
    await bench.process(ticket("t1"))
    assert bench.counted.states() == {"done": 1}
    assert len(sent) == 2
    assert Answer.model_validate_json(sent[1]).result == {"secret": SECRET, "seq": 1}
