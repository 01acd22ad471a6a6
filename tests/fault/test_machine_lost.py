"""The machine of a worker disappears during a transaction. PostgreSQL gets no signal."""

import signal
from pathlib import Path
from urllib.parse import urlsplit

from frontends.local.rabbitmq import Broker
from tests.fault.load import accounted, each_once, publish, tickets
from tests.helpers.site import site_on, until
from tests.helpers.tcp_proxy import TcpProxy


async def test_another_worker_goes_on_with_the_queue(
    rabbitmq: Broker, amqp_url: str, tmp_path: Path, fresh_postgres_url: str
) -> None:
    """The lost machine's rows are free after the time limit. Each message has its effect once."""
    site = await site_on(rabbitmq, amqp_url, tmp_path, fresh_postgres_url).declared()
    server, load = urlsplit(fresh_postgres_url), tickets(20)
    try:
        async with TcpProxy(server.hostname or "", server.port or 5432) as proxy:
            there = fresh_postgres_url.replace(f":{server.port}/", f":{proxy.port}/")
            site.more["PMP_STORE"] = f"{there}?idle_in_transaction_session_timeout=2s"
            lost = await site.start("worker")
            happened = proxy.happened
            proxy.when("server", b"m-t0", proxy.deaden_all)  # the answer to the claim
            await publish(site.amqp_url, load)
            await until(lambda: proxy.happened > happened, "the machine is gone")
            await site.stop(lost, signal.SIGKILL)
            del site.more["PMP_STORE"]
            await site.start("worker")
            await each_once(site, load, seconds=25)  # less than PostgreSQL's own limits
        await accounted(site, len(load))
    finally:
        await site.stop_all()
