"""A process calls itself ready when its last consumer consumes, not when it has begun to connect."""

import asyncio
from collections.abc import Sequence
from pathlib import Path

from tests.helpers.databases import sqlite_store
from workers.bootstrap import report_ready
from workers.broker.amqp_frames import Delivered
from workers.consumer.queue_consumer import ConsumerSettings, QueueConsumer
from workers.factory import now
from workers.infrastructure.service_loop import FailureTracker


async def nothing(batch: Sequence[Delivered]) -> None:
    raise AssertionError(f"{len(batch)} messages came where no broker is")


async def test_ready_is_told_after_the_last_lane_consumes(tmp_path: Path) -> None:
    async with sqlite_store(tmp_path / "pmp.db") as store:
        failures = FailureTracker(store, now, "one")
        consumers = [
            QueueConsumer("amqp://nobody", ConsumerSettings(queue), nothing, failures)
            for queue in ("pmp.mail", "pmp.tickets")
        ]
        lines: list[str] = []
        telling = asyncio.create_task(report_ready(["worker"], consumers, lambda: lines.append("ready")))
        consumers[0].consuming.set()
        for _ in range(10):
            await asyncio.sleep(0)
        assert not lines
        consumers[1].consuming.set()
        await telling
        assert lines == ["ready"]
