"""The page Broker."""

from __future__ import annotations

from collections.abc import Sequence

from starlette.responses import Response

from handlers.sweeps import sweeps
from messages.errors import PmpError
from store.operations.paused import RELAYS
from workers.broker.findings import remedy
from workers.broker.queue_depths import Depth, depths
from workers.factory import examine_broker, management_of
from workers.web.console import safe_text
from workers.web.console.request_context import Examined, Visit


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
            why = "PMP_AMQP_URL is empty."
    except PmpError as error:
        why = str(error)
    unread = [one for one in found if one.depth is not None and not one.consumers and one.name not in stopped]
    if why is not None:
        title = "RabbitMQ does not answer" if url else "No RabbitMQ is set"
    elif unread:
        title = f"Nobody reads {safe_text.counted(len(unread), 'queue')}"
    else:
        title = "All queues are read"
    last = visit.site.examined
    wrong = [finding for finding in last.findings if finding.severity != "good"] if last else []
    return await visit.page(
        "broker", title, why=why, queues=found, pauses=stopped, relays=RELAYS,
        parts=sorted({queue.name for queue in found} | {*stopped} - RELAYS.keys() - sweeps().keys()),
        examined=last, wrong=wrong, remedy=remedy(wrong).removeprefix("→ ").replace("`", ""),
    )  # fmt: skip


async def examine(visit: Visit) -> Response:
    """Let the doctor check RabbitMQ. The next page shows what it found."""
    try:
        findings = await examine_broker(visit.site.settings)
    except PmpError as error:
        return visit.refuse("/broker", f"The doctor could not check RabbitMQ. {error}")
    visit.site.examined = Examined(visit.now, findings)
    return visit.go("/broker", "The doctor has checked RabbitMQ.")
