"""A worker freezes while it holds the decision lock. Another takes over its queue and its decision."""

import signal
import time
from dataclasses import replace
from urllib.parse import urlsplit

from tests.fault.load import accounted
from tests.helpers import sequences
from tests.helpers.site import site_on, until
from tests.helpers.tcp_proxy import TcpProxy
from workers.client import Publisher

HOLDERS = """
SELECT pid, state FROM pg_locks JOIN pg_stat_activity USING (pid)
WHERE locktype = 'advisory' AND granted AND datname = current_database()
"""


async def test_a_worker_that_freezes_after_preparing_a_statement_loses_the_lock(
    rabbitmq, amqp_url, tmp_path, fresh_postgres_url, record_property
):
    site = await site_on(rabbitmq, f"{amqp_url}?heartbeat=5", tmp_path, fresh_postgres_url).declared()
    server = urlsplit(fresh_postgres_url)
    async with TcpProxy(server.hostname, server.port) as proxy, Publisher(amqp_url, app_id="portal") as portal:
        try:
            proxied_store = fresh_postgres_url.replace(f":{server.port}/", f":{proxy.port}/")
            first = await replace(site, store=proxied_store).start("worker")
            await site.start("worker")
            # The server gets the statement, but the worker never reads the reply.
            proxy.when("client", b"INSERT INTO dispensers", lambda: first.send_signal(signal.SIGSTOP))
            await portal.publish(sequences.register_pharmacy([site.user]).message, message_id="m1")
            await until(lambda: site.is_asleep(first), "the worker is frozen")
            frozen_at = time.monotonic()
            await until(lambda: [state for _, state in site.counted.rows(HOLDERS)] == ["active"], "it has the lock")
            [holder] = site.counted.rows(HOLDERS)

            await until(lambda: holder not in site.counted.rows(HOLDERS), "the lock is free", seconds=45)
            record_property("lock_seconds", time.monotonic() - frozen_at)
            await until(lambda: site.counted.states() == {"done": 1}, "the other worker has decided", seconds=45)
            record_property("takeover_seconds", time.monotonic() - frozen_at)
            assert site.logged("frozen_session_ended")

            first.send_signal(signal.SIGCONT)
            await accounted(site, 1)
            assert site.counted.number("SELECT count(*) FROM dispensers") == 1
        finally:
            await site.stop_all()
