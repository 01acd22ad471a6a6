"""The page Broker."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from starlette.responses import Response

from handlers.sweeps import sweeps
from messages.errors import PmpError
from store.operations.paused import RELAYS
from workers.broker.findings import remedy
from workers.broker.queue_depths import Depth, depths
from workers.factory import examine_broker, management_of
from workers.web.console import shown
from workers.web.console.shown import Shown
from workers.web.console.visit import Examined, Visit


async def broker_page(visit: Visit) -> Response:
    """Show each queue with its messages and its workers."""
    seen = await visit.site.snapshots.latest()
    stopped = {one.part: one for one in seen.pauses}
    settings, why = visit.site.settings, None
    found: Sequence[Depth] = ()
    try:
        if url := settings.amqp_url.get_secret_value():
            found = await depths(url, management_of(settings))
        else:
            why = Shown("PMP_AMQP_URL is empty.")
    except PmpError as error:
        why = shown.words(str(error))
    unread = [one for one in found if one.depth is not None and not one.consumers and one.name not in stopped]
    if why is not None:
        title = "RabbitMQ does not answer" if url else "No RabbitMQ is set"
    elif unread:
        title = f"Nobody reads {shown.counted(len(unread), 'queue')}"
    else:
        title = "All queues are read"
    return await visit.page(
        "broker", title, why=why,
        rows=[
            {
                "name": Shown(one.name),
                "depth": None if one.depth is None else shown.number(one.depth),
                "consumers": one.consumers or 0,
                "is_paused": one.name in stopped,
            }
            for one in found
        ],
        examined=_examined(visit),
        parts=[Shown(name) for name in sorted({one.name for one in found} | {*stopped} - RELAYS.keys() - sweeps().keys())],
        relays=[{"name": Shown(name), "what": Shown(what)} for name, what in RELAYS.items()],
        pauses=[
            {
                "part": Shown(one.part),
                "by": shown.words(one.paused_by),
                "why": shown.words(one.why),
                "since": visit.ago(one.since_at),
            }
            for one in seen.pauses
        ],
    )  # fmt: skip


async def examine(visit: Visit) -> Response:
    """Let the doctor check RabbitMQ. The next page shows what it found."""
    try:
        findings = await examine_broker(visit.site.settings)
    except PmpError as error:
        return visit.refuse("/broker", f"The doctor could not check RabbitMQ. {error}")
    visit.site.examined = Examined(visit.now, findings)
    return visit.go("/broker", "The doctor has checked RabbitMQ.")


def _examined(visit: Visit) -> Mapping[str, object] | None:
    """Return the last check, the worst finding first."""
    last = visit.site.examined
    if last is None:
        return None
    wrong = [one for one in last.findings if one.severity != "good"]
    return {
        "at": visit.ago(last.at),
        "passed": len(last.findings) - len(wrong),
        "wrong": [
            {"is_bad": one.severity != "warning", "subject": Shown(one.subject), "text": shown.words(one.sentence)}
            for one in wrong
        ],
        "remedy": shown.words(remedy(wrong).removeprefix("→ ").replace("`", "")),
    }
