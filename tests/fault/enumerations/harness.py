"""Run an enumeration in a process of its own, where it may replace the clocks, and collect what goes wrong."""

import asyncio
import contextvars
import logging
import os
import re
import shlex
import time
import traceback
import zlib

import aio_pika
import structlog

from store.engines.postgres import PostgresStore
from tests.fault.enumerations.loop import COMPONENT, Loop
from tests.helpers.forked import Forked
from tests.helpers.people import example_renderer
from workers import bootstrap
from workers.consumer.queue_consumer import QueueConsumer
from workers.startup.consumers import ConsumerBuilder
from workers.startup.process import Process

STOP_SECONDS = 60
"""What systemd, Compose and Kubernetes allow for a stop."""
problems = []
"""What has gone wrong in the current case."""
_failed_cases = []


async def run_enumeration(site, module, *arguments):
    """Run a module's ``main`` with the site's settings, and fail if any of its cases does."""
    output = site.folder / "output"
    process = Forked(f"{__package__}.{module}:main", arguments, site.environment, stdout=output, stderr=output)
    site.processes.append(process)
    exit_code = await process.wait()
    print(output.read_text())
    assert exit_code == 0


def is_selected(case, *, one_in):
    """Return whether the case matches the pattern in ``CASES``, or else belongs to the fixed share."""
    if pattern := os.environ.get("CASES"):
        return pattern == "all" or re.search(pattern, case) is not None
    return zlib.crc32(case.encode()) % one_in == 0


def finish_case(case):
    """Print the problems of a case, and the command that repeats it."""
    if problems:
        test = os.environ["PYTEST_CURRENT_TEST"].removesuffix(" (call)")
        print(f"FAILED {case}", *problems, sep="\n    ")
        print(f"    Repeat: CASES={shlex.quote(f'^{case}$')} .venv/bin/pytest {shlex.quote(test)}", flush=True)
        _failed_cases.append(case)
        problems.clear()
    assert len(_failed_cases) < 10, "The remaining cases were not tried."


def start_as(component, work):
    """Start a task whose requests can be broken."""
    context = contextvars.copy_context()
    context.run(COMPONENT.set, component)
    return asyncio.create_task(work, context=context)


def locate(task):
    """Name the calls in which a task waits, outermost first."""
    calls, step = [], task.get_coro()
    while getattr(step, "cr_frame", None):
        calls.append(f"{step.cr_code.co_qualname}:{step.cr_frame.f_lineno}")
        step = step.cr_await
    return " > ".join(calls)


async def clear_leftovers(earlier_tasks, earlier_wires):
    """Report and end what a component has left behind."""
    loop = asyncio.get_running_loop()
    loop.skip_seconds = 0
    await asyncio.sleep(0.1)  # The libraries may finish whatever needs no timeout.
    for task in asyncio.all_tasks() - earlier_tasks:
        problems.append(f"A task is left in {locate(task)}.")
        task.cancel()
    for wire in set(loop.wires) - earlier_wires:
        problems.append(f"A connection of {type(wire.get_protocol())} is left.")
        wire.abort()


def run(enumeration):
    """Run a coroutine that returns its number of cases. Then end the process, even if a failed case has left tasks."""
    loop = Loop()
    time.monotonic = loop.time
    _watch_for_bugs()
    try:
        count = loop.run_until_complete(enumeration)
        assert count or os.environ.get("CASES"), "No case was found."
    except BaseException:  # noqa: BLE001 - it is printed, and the process fails
        print(traceback.format_exc(), flush=True)
        os._exit(1)
    print(f"{count} cases, {len(_failed_cases)} failed, {time.process_time():.0f} CPU seconds", flush=True)
    os._exit(bool(_failed_cases or problems))


def _watch_for_bugs():
    """Count a canceled write as a problem, and also an outage that a component reports as its own failure."""
    in_transaction = PostgresStore._in_transaction

    async def watch_transaction(store, unit, *, readonly):
        try:
            return await in_transaction(store, unit, readonly=readonly)
        except asyncio.CancelledError:
            if not readonly:
                problems.append("A write was canceled.")
            raise

    def watch_log(_logger, _level, line):
        if line["event"] == "part_failed":
            problems.append(f"The log has {line}.")
        raise structlog.DropEvent

    PostgresStore._in_transaction = watch_transaction
    structlog.configure(processors=[watch_log])
    logging.disable()


def instrument_processes(queues):
    """Let each consumer, service and AMQP connection of a process be a component. To save time, read only these queues."""
    serve, consume, connect = Process.serve, QueueConsumer.run, aio_pika.Connection.connect

    def serve_named(process, name, *arguments, **options):
        previous = COMPONENT.set(name)
        serve(process, name, *arguments, **options)
        COMPONENT.reset(previous)

    async def run_named(name, work):
        previous = COMPONENT.set(COMPONENT.get() and name)
        try:
            await work
        finally:
            COMPONENT.reset(previous)

    def connect_named(connection, seconds):
        name = connection.kwargs["client_properties"]["connection_name"]
        # Several steps of the start share one name.
        return run_named(COMPONENT.get() if name == "pmp topology" else name, connect(connection, seconds))

    def named(step):
        return lambda *arguments: run_named(step.__name__, step(*arguments))

    def limited(build):
        return lambda *arguments: [consumer for consumer in build(*arguments) if consumer.queue in queues]

    Process.serve = serve_named
    QueueConsumer.run = lambda consumer: run_named(consumer.queue, consume(consumer))
    aio_pika.Connection.connect = connect_named
    bootstrap.refuse_unrecovered_backup = named(bootstrap.refuse_unrecovered_backup)
    bootstrap.refuse_bad_topology = named(bootstrap.refuse_bad_topology)
    ConsumerBuilder.interactive = limited(ConsumerBuilder.interactive)
    ConsumerBuilder.bulk = limited(ConsumerBuilder.bulk)
    bootstrap.build_checked_renderer = lambda _settings: example_renderer()
