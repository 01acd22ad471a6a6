"""Answer monitoring systems: `/live`, `/ready` and `/metrics`. Every role opens this address."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping

import prometheus_client
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from handlers.operations.alert_help import HELP
from handlers.operations.operator_alerts import Snapshot
from messages.errors import PmpError, StoreFull
from store.contract import Store
from store.operations import overview
from workers import factory
from workers.operator_tools.write_probe import WriteProbe
from workers.web.snapshot import PROBE_SECONDS, Snapshots

_PATIENCE_SECONDS = 2.0

NEED = prometheus_client.Gauge("pmp_need", "Whether this needs a person.", ["need", "urgency"])
OPEN = prometheus_client.Gauge("pmp_open", "What is not finished. Counting outgoing ones stops at 1000.", ["what"])
OLDEST = prometheus_client.Gauge("pmp_oldest_seconds", "Age of the oldest that is not finished.", ["what"])
SWEEP = prometheus_client.Gauge("pmp_sweep_last_success_timestamp_seconds", "Last run of a sweep.", ["sweep"])


def health_app(store: Store, consuming: Callable[[], Mapping[str, bool]], snapshots: Snapshots | None) -> Starlette:
    """Return the application. Only the web role has ``snapshots``: one process reports the numbers of the whole site."""
    probe = WriteProbe(store, PROBE_SECONDS)

    async def try_store() -> None:
        await store.read(overview.is_ready)
        if (why := await probe.why_full(factory.now())) is not None:
            raise StoreFull(why)

    async def live(_: Request) -> Response:
        return PlainTextResponse("The process answers.\n")

    async def ready(_: Request) -> Response:
        if (why := await _why_away(try_store)) is not None:
            return PlainTextResponse(f"{why}\n", 503)
        if idle := [queue for queue, is_consuming in consuming().items() if not is_consuming]:
            return PlainTextResponse(f"RabbitMQ does not deliver from: {', '.join(idle)}.\n", 503)
        return PlainTextResponse("Ready.\n")

    async def metrics(_: Request) -> Response:
        if snapshots is not None and await _why_away(lambda: _report(snapshots)) is not None:
            for gauge in (NEED, OPEN, OLDEST):  # without an answer of the store, no value is better than an old one
                gauge.clear()
        return Response(prometheus_client.generate_latest(), media_type=prometheus_client.CONTENT_TYPE_LATEST)

    return Starlette(routes=[Route("/live", live), Route("/ready", ready), Route("/metrics", metrics)])


async def _why_away(ask: Callable[[], Awaitable[object]]) -> str | None:
    """Ask the store. Return why it does not answer, or None."""
    try:
        async with asyncio.timeout(_PATIENCE_SECONDS):
            await ask()
    except PmpError as error:
        return str(error)
    except TimeoutError:
        return "The database does not answer in time."
    return None


async def _report(snapshots: Snapshots) -> None:
    seen = await snapshots.latest()
    present = {need.name for need in seen.needs}
    for name, one in HELP.items():
        NEED.labels(name, one.urgency).set(name in present)
    _report_open(seen)
    for sweep in seen.status.sweeps:
        if sweep.ran_at is not None:
            SWEEP.labels(sweep.sweep).set(sweep.ran_at.timestamp())


def _report_open(seen: Snapshot) -> None:
    status, now = seen.status, seen.status.seen_at
    found = dict.fromkeys(("waiting", "failed", "mail", "event", "answer", "backlog"), (0, now))
    rows = [("waiting", one.count, one.oldest_at) for one in status.waiting]
    rows += [("failed", one.count, one.oldest_at) for one in status.causes]
    rows += [(one.channel, one.count, one.oldest_at or now) for one in status.outbox]
    rows += [("backlog", one.count, one.oldest_at) for one in status.backlog]
    for what, count, oldest_at in rows:
        found[what] = (found[what][0] + count, min(found[what][1], oldest_at))
    for what, (count, oldest_at) in found.items():
        OPEN.labels(what).set(count)
        OLDEST.labels(what).set((now - oldest_at).total_seconds())
