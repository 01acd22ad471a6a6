"""`pmp topology claim`: give the virtual host to another database on purpose."""

from __future__ import annotations

from contextlib import nullcontext
from functools import partial

from workers.broker.queue_depths import depths
from workers.cli.app import AT_FAULT, GOOD, AsJson, Why, broker_url, decision, site_settings
from workers.cli.output import counted, hint, print_result
from workers.factory import open_store
from workers.infrastructure.process import migrated
from workers.local.site_file import LOCAL
from workers.operator_tools.operator_actions import Decision
from workers.recovery.ownership import move_host
from workers.settings import Settings


async def claim(*, why: Why, json: AsJson = False) -> int:
    """Give the virtual host to the database of PMP_STORE, and create that if it is missing. Stop all processes first.

    This database then gets the waiting messages, and the earlier one no longer starts here. After the loss of a database,
    restore a backup instead.

    Exit code 1: workers still run. Nothing was changed.
    """
    from workers.local.up import with_broker  # noqa: PLC0415 - it loads every role

    settings, kept = site_settings(), LOCAL / "rabbitmq"
    decided = decision(settings, why)
    # The private broker of a `pmp up` that was refused has ended with it.
    async with with_broker(settings, hint, kept=kept) if kept.is_dir() else nullcontext(settings) as site:
        return await _claim(site, decided, json=json)


async def _claim(settings: Settings, decided: Decision, *, json: bool) -> int:
    url = broker_url(settings)
    queues = await depths(url, None)
    if any(queue.consumers for queue in queues):
        hint("Workers still take messages from this virtual host. Stop all processes first.")
        return AT_FAULT
    waiting = sum(queue.depth or 0 for queue in queues)
    async with migrated(partial(open_store, settings), settings.store_patience_seconds) as store:
        store_id = await move_host(store, url, operator=decided.operator, why=decided.why, now=decided.now())
    text = f"The virtual host now belongs to this database, {store_id}. It gets {counted(waiting, 'waiting message')}."
    print_result({"database": store_id, "waiting": waiting}, text, json=json)
    return GOOD
