"""A pass through the journal ends, even if it loses its connection or the clocks differ."""

import asyncio
from datetime import timedelta
from unittest.mock import Mock

import pytest

from messages.codec import Limits
from messages.errors import BrokerAway
from tests.fault.wire import proxy_to, through
from tests.helpers.journal import declare_journal
from workers import factory
from workers.recovery._journal_reader import JournalReader
from workers.recovery.journal_publisher import JournalPublisher


async def test_it_ends_if_the_connection_is_lost_during_the_last_batch(file_site):
    await declare_journal(file_site)  # It stays empty, so the only batch is the end marker.
    async with proxy_to(file_site.amqp_url) as proxy, factory.open_store(file_site.settings()) as store:

        async def lose_connection(_envelopes):
            proxy.cut_all()
            await asyncio.sleep(0.3)  # The consumer notices the loss meanwhile.

        processor = Mock(store=store, clock=factory.now, limits=Limits())
        async with asyncio.timeout(20):
            reader = JournalReader(processor, through(proxy, file_site.amqp_url), "test")
            assert await reader.read_messages(None, lose_connection)


async def test_it_finds_the_records_of_a_clock_that_is_ahead_of_the_brokers(file_site, monkeypatch):
    monkeypatch.setattr("workers.recovery._journal_reader._LATE_MARKER_DELAYS_SECONDS", [0.3] * 50)
    await declare_journal(file_site)
    publisher = JournalPublisher(file_site.amqp_url)
    await publisher.send(b"record")
    await publisher.close()
    async with factory.open_store(file_site.settings()) as store, asyncio.timeout(20):
        reader = JournalReader(Mock(store=store, clock=factory.now, limits=Limits()), file_site.amqp_url, "test")
        records = []
        assert await reader.read_records(factory.now() + timedelta(minutes=1), records.append)
        assert records == [b"record"]
        with pytest.raises(BrokerAway, match="clock"):
            await reader.read_records(factory.now() + timedelta(hours=1), records.append)
