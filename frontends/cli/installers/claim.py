"""`pmp topology claim`: assign the RabbitMQ virtual host to another database.

A virtual host belongs to one database, so that a process with the wrong database cannot consume its messages.
"""

from contextlib import nullcontext
from functools import partial

from frontends.cli.app import EXIT_FAILURE, EXIT_OK, AsJson, ReasonOption, load_site_settings, require_broker_url
from frontends.cli.bulk_actions import build_decision
from frontends.cli.output import print_result
from frontends.command_support.terminal import print_stderr
from frontends.local.site_file import LOCAL
from handlers.program.dates import format_count
from workers.broker.queue_depths import depths
from workers.factory import open_store
from workers.infrastructure.process import open_migrated_store
from workers.operator_tools.operator_actions import Decision
from workers.recovery.ownership import move_host
from workers.settings import Settings


async def claim(*, why: ReasonOption, json: AsJson = False) -> int:
    """Assign the virtual host to the database in PMP_STORE, creating the database if necessary. Stop all processes first.

    This database will receive the queued messages, and processes that use the previous database will no longer start
    with this virtual host. If you have lost a database, restore a backup instead.

    Exit code 1: workers are still running. Nothing was changed.
    """
    from frontends.local.site_broker import running_broker  # noqa: PLC0415 - it loads slowly

    settings = load_site_settings()
    broker_folder = LOCAL / "rabbitmq"  # It exists only on a local development site, which runs its own broker.
    operator_decision = build_decision(settings, why)
    # If `pmp up` refused to start, its local broker stopped with it and must be started again.
    broker = (
        running_broker(settings, print_stderr, data_dir=broker_folder)
        if broker_folder.is_dir()
        else nullcontext(settings)
    )
    async with broker as broker_settings:
        return await _assign_virtual_host(broker_settings, operator_decision, json=json)


async def _assign_virtual_host(settings: Settings, operator_decision: Decision, *, json: bool) -> int:
    url = require_broker_url(settings)
    # Without a client for RabbitMQ's management API, the messages are counted over AMQP.
    queues = await depths(url, management=None)  # Each queue's numbers of messages (``depth``) and consumers.
    if any(queue.consumers for queue in queues):
        print_stderr("Workers are still consuming messages from this virtual host. Stop all processes first.")
        return EXIT_FAILURE
    waiting_count = sum(queue.depth or 0 for queue in queues)
    # ``store_patience_seconds`` is how long to wait for an unavailable database.
    async with open_migrated_store(
        partial(open_store, settings), settings.store_patience_seconds, waits_for_primary=False
    ) as store:
        store_id = await move_host(
            store, url, operator=operator_decision.operator, reason=operator_decision.why, now=operator_decision.now()
        )
    text = (
        f"The virtual host now belongs to this database, {store_id}, which will receive "
        f"{format_count(waiting_count, 'queued message')}."
    )
    print_result({"database": store_id, "waiting": waiting_count}, text, json=json)
    return EXIT_OK
