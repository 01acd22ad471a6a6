"""Run the roles of a process: worker, relay, scheduler and web."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Literal

import structlog

from handlers.secrets.links import with_links_opened
from messages.errors import Misconfigured
from notifier.render import Renderer
from store.messaging.recipients import RecipientRules
from workers.broker.connection import refuse_wrong_login
from workers.broker.doctor import Examination, examine, refuse_to_start
from workers.broker.topology import plan
from workers.broker.wake import WakeListener, call_relays
from workers.consumer.deferred import DeferredProcessor
from workers.consumer.processor import Processor
from workers.consumer.queue_consumer import Consumer, until_consuming
from workers.factory import management_of, renderer_of, transport_of
from workers.infrastructure.heartbeat import BEAT_SECONDS, Heartbeat
from workers.infrastructure.systemd import notify, show_life
from workers.operator_tools.key_check import refuse_unusable_audit_key
from workers.recovery.change_records import NotedStore
from workers.recovery.journal import refuse_unrecovered_backup
from workers.relay.mail import MailSender
from workers.relay.publish import OutboxPublisher
from workers.settings import Settings
from workers.startup.bulk_process import BulkProcess
from workers.startup.bulk_work import BulkWork
from workers.startup.checks import keep_host, start_checks
from workers.startup.consumers import Consumers
from workers.startup.process import Process, open_process
from workers.web.role import web_services

log = structlog.get_logger("pmp")

Role = Literal["worker", "relay", "scheduler", "web"]
ROLES: tuple[Role, ...] = ("worker", "relay", "scheduler", "web")


async def run(
    settings: Settings,
    roles: Sequence[Role] = ROLES,
    *,
    on_ready: Callable[[], None] | None = None,
    bulk_command: Sequence[str] = (),
) -> None:
    """Run the roles until SIGTERM or SIGINT. Then finish the messages at hand within the drain deadline.

    Args:
        settings: those of the site.
        roles: what this process does.
        on_ready: called when all roles work. For a worker that is when it consumes every queue.
        bulk_command: starts a worker's bulk process (``BULK_COMMAND``). Without it, this process does the bulk work too, with
            the handlers and sweeps that the caller has registered.

    Raises:
        Misconfigured: a setting, a handler, a template or the broker's topology is wrong. No message was consumed.
    """
    renderer = _checked(renderer_of(settings)) if "relay" in roles else None
    async with open_process(settings) as process:
        processor, is_worker = process.processor, "worker" in roles
        await _refuse_wrong_site(settings, processor, roles)
        await keep_host(process, is_worker=is_worker)
        bulk = BulkProcess(process, roles, bulk_command) if is_worker and bulk_command else BulkWork(process, roles)
        consumers = Consumers(settings, processor, process.watchdog).interactive(bulk.wake_backlog) if is_worker else []

        def consuming() -> Mapping[str, bool]:
            return {**{consumer.queue: consumer.consuming.is_set() for consumer in consumers}, **bulk.consuming()}

        async def become_ready() -> None:
            await bulk.until_ready()
            await report_ready(roles, consumers, on_ready)

        services = web_services(settings, roles, processor, consuming, process.stopping)
        await process.begin([*consumers, *bulk.consumers])
        if renderer is not None:
            await _start_relay(process, renderer)
        elif url := settings.amqp_url.get_secret_value():
            process.start_until_exit(call_relays(url, process.new_work.subscribe()))
        for service in await process.stack.enter_async_context(services):
            process.start(service)
        bulk.start()
        heartbeat = Heartbeat(processor.store, processor.clock, settings.machine, roles, consuming)
        process.stack.push_async_callback(heartbeat.finish)
        process.serve("heartbeat", heartbeat.run_once, poll_seconds=BEAT_SECONDS)
        start_checks(process, roles)
        process.start(show_life(process.stopping))
        process.start_until_exit(become_ready())
        await process.until_done(settings.drain_seconds)


async def _refuse_wrong_site(settings: Settings, processor: Processor, roles: Collection[Role]) -> None:
    url = settings.amqp_url.get_secret_value()
    await refuse_unusable_audit_key(processor.store, settings)
    if "worker" in roles or "relay" in roles:
        await refuse_wrong_login(url)
    if url:
        await refuse_unrecovered_backup(processor, url, settings.machine, settings.private_keys())
    if "worker" in roles:
        if not processor.programme.publishers:
            raise Misconfigured("Nobody may send messages. Set PMP_PUBLISHERS to the broker users and their kinds.")
        await refuse_bad_topology(settings)


async def refuse_bad_topology(settings: Settings) -> None:
    """Refuse to start on a broker that would lose messages."""
    findings = await examine(
        plan(),
        settings.amqp_url.get_secret_value(),
        management_of(settings),
        Examination(
            handler_budget_seconds=settings.handler_seconds,
            body_bytes_max=0,  # a large test message would cost 30 MiB of memory at each start
            probe_permissions=False,
        ),
    )
    refuse_to_start(findings)


def _checked(renderer: Renderer) -> Renderer:
    renderer.check()
    return renderer


async def _start_relay(process: Process, renderer: Renderer) -> None:
    settings, processor, url = process.settings, process.processor, process.settings.amqp_url.get_secret_value()
    transport = await process.stack.enter_async_context(transport_of(settings))
    mail = MailSender(
        processor.store, renderer, transport, processor.clock, settings.machine, settings.lease_seconds,
        RecipientRules(settings.programme.mails_per_recipient_hour, renderer.urgent),
        partial(with_links_opened, vault=processor.programme.vault),
        connections=settings.smtp_connections, policy=settings.programme,
    )  # fmt: skip
    publish = OutboxPublisher(
        NotedStore(process.notes), url, processor.clock,
        leased_by=settings.machine, lease_seconds=settings.lease_seconds, legacy=settings.legacy_publishers,
    )  # fmt: skip
    process.stack.push_async_callback(publish.close)
    waiting = DeferredProcessor(processor, settings.lease_seconds, process.watchdog.limit)
    for name, run_once in {"mail": mail.run_once, "publish": publish.run_once, "waiting": waiting.run_once}.items():
        process.serve(name, process.pauses.unless_paused(name, run_once), on_new_work=True)
    listener = WakeListener(url, process.new_work.send)
    process.stack.push_async_callback(listener.close)
    process.serve("wake", listener.run_once)


async def report_ready(
    roles: Collection[Role], consumers: Sequence[Consumer], on_ready: Callable[[], None] | None
) -> None:
    """Report that the process is ready when every consumer consumes."""
    await until_consuming(consumers)
    log.info("started", role=" ".join(roles), event_loop=type(asyncio.get_running_loop()).__module__.partition(".")[0])
    notify("READY=1")
    if on_ready is not None:
        on_ready()
