"""A process whose start fails or is stopped ends in order."""

import asyncio

import aio_pika
import pytest
from yarl import URL

from messages.errors import BrokerAway, Misconfigured
from store.operations import paused
from tests.helpers.databases import create_tables
from workers.broker.connection import translate_connection_errors
from workers.settings import load_settings
from workers.startup.process import open_process


@pytest.fixture
def settings(tmp_path):
    return load_settings(store=str(create_tables(tmp_path / "pmp.db")), amqp_url="")


async def test_a_failed_start_lets_its_tasks_finish_before_the_database_closes(settings):
    last_reads = []

    async def service(process):
        await process.stopping.wait()
        last_reads.append(await process.processor.store.read(paused.pauses))

    async def start():
        async with open_process(settings) as process:
            process.start(service(process))
            raise Misconfigured("The port is in use.")

    with pytest.raises(Misconfigured):
        await start()
    assert len(last_reads) == 1


async def test_a_stop_cancels_a_check(settings):
    reply = asyncio.Future()

    async def check():
        process.stopping.set()
        await reply

    async with open_process(settings) as process:
        await process.run_unless_stopped(check())
    assert reply.cancelled()


@pytest.mark.parametrize("error", [Misconfigured("A queue is missing."), asyncio.CancelledError()])
async def test_a_check_that_ends_badly_without_a_stop_has_not_passed(settings, error):
    async def check():
        raise error

    async with open_process(settings) as process:
        with pytest.raises(type(error)):
            await process.run_unless_stopped(check())


async def test_a_request_on_a_closed_connection_is_an_outage():
    connection = aio_pika.Connection(URL("amqp://unused"))
    await connection.close()
    with pytest.raises(BrokerAway), translate_connection_errors("amqp://unused"):
        await connection.channel()


def test_our_own_runtime_error_is_no_outage():
    with pytest.raises(RuntimeError), translate_connection_errors("amqp://unused"):
        raise RuntimeError
