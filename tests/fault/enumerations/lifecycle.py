"""Interrupt a worker and relay at each distinct request to RabbitMQ, from the start of the process to its stop."""

import asyncio
import itertools
import signal
from dataclasses import replace

from frontends.servers.web import web_services
from messages.errors import BrokerAway
from tests.fault.enumerations import harness
from tests.fault.enumerations.harness import locate, problems
from tests.helpers.site import example_ticket
from workers import bootstrap
from workers.broker.intake import CHECK_SECONDS
from workers.broker.topology import plan_topology
from workers.client import Publisher
from workers.settings import load_settings

_ticket_numbers = itertools.count()


class Life:
    """One run of the process, with at most one fault. ``tried`` has the cases of the earlier runs."""

    def __init__(self, tried):
        self.tried = tried
        self.case = None
        self.loop = asyncio.get_running_loop()
        self.ready = asyncio.Event()
        self.stopped = self.loop.create_future()

    def take(self, case):
        """Make this the case of the run, if it is new and selected."""
        if self.case or case in self.tried or not harness.is_selected(case, one_in=16):
            return False
        self.tried.add(case)
        self.case = case
        return True

    def terminate(self):
        """Do what SIGTERM does, at this very turn."""
        if not self.stopped.done():
            self.loop._signal_handlers[signal.SIGTERM]._run()
            self.stopped.set_result(None)

    async def run(self):
        self.loop.choose_fault, self.loop.skip_seconds = self.choose_fault, None
        earlier_tasks, earlier_wires = asyncio.all_tasks(), set(self.loop.wires)
        process = harness.start_as(
            "main",
            bootstrap.run(load_settings(), ("worker", "relay"), web_services=web_services, on_ready=self.ready.set),
        )
        using = asyncio.create_task(self.use())
        await asyncio.wait([process, using, self.stopped], timeout=300, return_when=asyncio.FIRST_COMPLETED)
        if using.done():
            using.result()
        using.cancel()
        self.loop.skip_seconds = 0
        began_at = self.loop.time()
        await asyncio.wait([process], timeout=harness.STOP_SECONDS)
        if not process.done():
            problems.append(f"It has not stopped in time: {locate(process)}")
            await asyncio.wait([process], timeout=3600)
        self.stop_seconds = self.loop.time() - began_at
        error = asyncio.CancelledError() if process.cancelled() else process.exception()
        is_outage_at_start = isinstance(error, BrokerAway) and self.case and not self.ready.is_set()
        if error and not is_outage_at_start:
            problems.append(f"It raised {error!r}.")
        await harness.clear_leftovers(earlier_tasks, earlier_wires)


class SilentStop(Life):
    """RabbitMQ falls silent on all connections, and the process gets SIGTERM. It must stop in time."""

    def choose_fault(self, server, component, request):
        if server != "rabbitmq":
            return None
        phase = "stop" if self.stopped.done() else "work" if self.ready.is_set() else "start"
        # Before the process has a handler, the signal ends it at once.
        is_running = signal.SIGTERM in self.loop._signal_handlers or self.stopped.done()
        if is_running and self.take(f"{phase}, {component}, {request}"):
            self.terminate()
            for wire in self.loop.wires:
                if wire.component and wire.dialect and wire.dialect.server == server:
                    wire.fail("silent")
        return "silent" if self.case else None

    async def use(self):
        """Send a message before and after the periodic checks, which open more connections."""
        await self.ready.wait()
        async with Publisher(load_settings().amqp_url.get_secret_value(), app_id="portal") as portal:
            await portal.ask(example_ticket(f"t{next(_ticket_numbers)}"))
            self.loop.skip_seconds = CHECK_SECONDS
            await asyncio.sleep(0.001)
            self.loop.skip_seconds = None
            await portal.ask(example_ticket(f"t{next(_ticket_numbers)}"))
        self.terminate()


class BrokenStart(Life):
    """One connection breaks during the start. The process must become ready, or report an outage."""

    def choose_fault(self, server, component, request):
        if server == "rabbitmq" and not self.ready.is_set():
            for fault in ("after", "answered"):
                if self.take(f"{component}, {request}, {fault}"):
                    return fault
        return None

    async def use(self):
        await self.ready.wait()
        self.terminate()


async def _enumerate(kind):
    tried, stop_seconds = set(), []
    while True:
        life = kind(tried)
        await life.run()
        stop_seconds.append(life.stop_seconds)
        harness.finish_case(life.case or "no fault")
        if life.case is None:
            print(f"The longest stop took {max(stop_seconds):.0f} seconds.")
            return len(tried)


def main(words):
    harness.instrument_processes({"pmp.ticket", "pmp.files"})
    plan = plan_topology()  # The start makes the same requests for each queue.
    bootstrap.plan_topology = lambda: replace(plan, queues=plan.queues[:1], exchanges=plan.exchanges[:1])
    harness.run(_enumerate(globals()[words[0]]))
