"""The console page Broker: the state of RabbitMQ's queues, and the checks of `pmp doctor`."""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from starlette.responses import Response

from frontends.console import safe_text
from frontends.console.request_context import BrokerCheck, ConsoleContext
from messages.errors import PmpError
from store.operations.paused import RELAYS
from workers.broker.findings import remedy
from workers.broker.queue_depths import Depth, add_management_counts, depths
from workers.broker.subscribers import try_listing_subscribers
from workers.factory import build_management_client
from workers.operator_tools import places
from workers.operator_tools.site_checks import examine_broker
from workers.settings import Settings


class _Outage(NamedTuple):
    """Why the queues cannot be shown, or only in part."""

    title: str | None
    """None if the queues are known."""
    text: str


async def broker_page(context: ConsoleContext) -> Response:
    """Show each queue, including the subscribers', with its number of messages and consumers."""
    snapshot = await context.site.snapshots.latest()
    pauses_by_component = {pause.part: pause for pause in snapshot.pauses}
    queues, outage = await _load_queues(context.site.settings)
    subscribers = None if outage else await try_listing_subscribers(build_management_client(context.site.settings))
    last_check = context.site.examined  # The result of the last `check_broker`, or None.
    problems = [finding for finding in last_check.findings if finding.severity != "good"] if last_check else []
    # ``remedy`` is the advice to run `pmp topology declare` if a problem calls for that, and is otherwise empty.
    advice = remedy(problems).removeprefix("→ ").replace("`", "")  # Remove the formatting for terminals.
    return await context.page(
        "broker",
        outage.title if outage and outage.title else _summarize_queues(queues, pauses_by_component.keys()),
        failure=outage.text if outage else None,
        queues=queues,
        subscribers=subscribers,
        places={place.name: place for place in places.assess(snapshot, places.BrokerCounts(queues)).queues},
        pauses=pauses_by_component,
        relays=RELAYS,
        last_check=last_check,
        problems=problems,
        remedy=advice,
    )


async def _load_queues(settings: Settings) -> tuple[Sequence[Depth], _Outage | None]:
    url = settings.amqp_url.get_secret_value()
    if not url:
        advice = "PMP_AMQP_URL is not set. Set it to the URL of your RabbitMQ server, then restart the console."
        return (), _Outage("RabbitMQ is not configured", advice)
    try:
        queues = await depths(url, management=None)
    except PmpError as error:
        return (), _Outage("RabbitMQ is unavailable", str(error))
    try:
        return await add_management_counts(build_management_client(settings), queues), None
    except PmpError as error:
        text = "RabbitMQ works, but its management API has failed, so only messages that no consumer holds are counted."
        return queues, _Outage(title=None, text=f"{text} {error}")


def _summarize_queues(queues: Sequence[Depth], paused_names: Collection[str]) -> str:
    """Say how many queues are missing, or else how many have no consumer although they are not paused."""
    missing = [queue for queue in queues if queue.depth is None]
    if missing:
        return f"{safe_text.pluralize(len(missing), 'queue is', 'queues are')} missing"
    unconsumed = [queue for queue in queues if not queue.consumers and queue.name not in paused_names]
    if unconsumed:
        return f"{safe_text.pluralize(len(unconsumed), 'queue has', 'queues have')} no consumer"
    return "All active queues have a consumer"


async def check_broker(context: ConsoleContext) -> Response:
    """Run the RabbitMQ checks of `pmp doctor`. The next page shows the findings."""
    try:
        findings = await examine_broker(context.site.settings)
    except PmpError as error:
        return context.refuse("/broker", f"The RabbitMQ diagnostics could not be run. {error}")
    context.site.examined = BrokerCheck(context.now, findings)
    return context.redirect("/broker", "The RabbitMQ diagnostics have finished.")
