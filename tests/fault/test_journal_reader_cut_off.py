"""A pass through the journal ends, even if it loses its connection."""

import asyncio
from unittest.mock import Mock

from messages.codec import Limits
from tests.fault.wire import proxy_to, through
from tests.helpers.journal import declare_journal
from workers import factory
from workers.recovery._journal_reader import JournalReader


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
