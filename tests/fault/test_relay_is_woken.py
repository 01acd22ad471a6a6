"""A relay in a process of its own sends answers and emails without its poll."""

from tests.fault.wire import proxy_to, through
from tests.helpers import site as site_process
from tests.helpers.forked import Forked
from tests.helpers.idle import until_idle
from tests.helpers.site import example_ticket, until
from workers.client import Publisher
from workers.startup.process import Process


def relay_without_poll(roles):
    serve = Process.serve

    def serve_on_call(process, name, run_once, *, on_new_work=False, when_due=None, poll_seconds=1.0):
        serve(process, name, run_once, on_new_work=on_new_work, poll_seconds=3600 if on_new_work else poll_seconds)

    Process.serve = serve_on_call
    site_process.main(roles)


async def test_the_worker_wakes_the_relay_also_after_a_lost_connection(site):
    async def is_answered(name):
        return (await portal.ask(example_ticket(name), timeout_seconds=30)).status == "accepted"

    async with proxy_to(site.amqp_url) as line, Publisher(site.amqp_url, app_id="portal") as portal:
        log, variables = (
            site.folder / "log",
            site.environment | {"PMP_AMQP_URL": through(line, site.amqp_url)},
        )
        relay = Forked(f"{__name__}:relay_without_poll", ["relay"], variables, stdout=log, stderr=log)
        site.processes.append(relay)
        await site.start("worker")
        await until((site.folder / f"ready-{relay.pid}").exists, "the relay is ready")
        assert [await is_answered(f"before-{number}") for number in range(3)] == [True] * 3
        line.cut_all()
        assert [await is_answered(f"after-{number}") for number in range(3)] == [True] * 3
        await until_idle(site.counted, apart_from={"projection"})
    assert len(list((site.folder / "mail").glob("*.eml"))) == 6
