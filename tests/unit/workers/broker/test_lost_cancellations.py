"""A canceled task ends, even if aio-pika answers the cancellation with a result or an error."""

import asyncio
from contextlib import suppress
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from workers.broker import channel
from workers.broker.connection import close_connection, keep_cancellation
from workers.broker.wake import publish_wake_signals
from workers.consumer import single_reader


def connect_to(monkeypatch, *, publish=None, close=None):
    connection = AsyncMock()
    connection.close.side_effect = close
    connection.channel.return_value.get_underlay_channel.return_value.basic_publish.side_effect = publish
    monkeypatch.setattr(channel, "open_connection", AsyncMock(return_value=connection))
    return connection


def build_reader(monkeypatch, **lock):
    monkeypatch.setattr(single_reader, "_LOOK_SECONDS", 0)
    return single_reader.SingleReader(SimpleNamespace(own_name=None, queue="q", **lock), None, asyncio.Event(), 60)


async def waking_relays(monkeypatch, request):
    connect_to(monkeypatch, publish=request)
    has_new_work = asyncio.Event()
    has_new_work.set()
    await publish_wake_signals("", has_new_work)


async def closing_a_connection(monkeypatch, request):
    await close_connection(connect_to(monkeypatch, close=request))


async def closing_a_channel(monkeypatch, request):
    connect_to(monkeypatch, close=request)
    publishing = channel.PublishingChannel("", name="test")
    await publishing.open()
    await publishing.close()


async def looking_for_a_rival(monkeypatch, request):
    await build_reader(monkeypatch, has_rival=request).until_rivaled(lambda: True)


async def watching_the_lock(monkeypatch, request):
    await build_reader(monkeypatch, connection=SimpleNamespace(channel=request)).until_lock_is_lost(lambda _: None)


async def counting_a_queue(monkeypatch, request):
    await single_reader.count_queue(SimpleNamespace(declare_queue=request), "q", 60)


@pytest.mark.parametrize("error", [None, ConnectionError])
@pytest.mark.parametrize(
    "work",
    [waking_relays, closing_a_connection, closing_a_channel, looking_for_a_rival, watching_the_lock, counting_a_queue],
)
async def test_a_cancellation_that_arrives_with_the_end_of_a_request_ends_the_task(monkeypatch, work, error):
    async def request(*_, **__):
        if task.cancelling():
            await asyncio.Future()  # The task has gone on to its next request.
        asyncio.get_running_loop().call_soon(task.cancel)
        with suppress(asyncio.CancelledError):
            await asyncio.sleep(0)
        if error:
            raise error
        return AsyncMock()

    task = asyncio.create_task(work(monkeypatch, request))
    await asyncio.wait([task], timeout=10)
    assert task.cancelled()


async def test_cleanup_after_a_cancellation_runs_to_its_end():
    connections = [AsyncMock(), AsyncMock()]

    async def work():
        try:
            task.cancel()
            await asyncio.Future()
        finally:
            for connection in connections:
                await close_connection(connection)

    task = asyncio.create_task(work())
    await asyncio.wait([task])
    assert task.cancelled()
    assert [connection.close.await_count for connection in connections] == [1, 1]


async def test_a_timeout_inside_the_block_stays_a_timeout():
    with pytest.raises(TimeoutError), keep_cancellation():
        async with asyncio.timeout(0):
            await asyncio.Future()


async def test_a_timeout_around_the_block_is_not_lost():
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0):
            with keep_cancellation(), suppress(asyncio.CancelledError):
                await asyncio.Future()
