"""Publish a command's database changes to the journal, or warn the operator that a recovery would lose them."""

import asyncio
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, asynccontextmanager

from frontends.command_support.terminal import print_stderr
from messages.errors import Misconfigured, Transient
from store.contract import Store
from store.recovery import journal
from workers.factory import now
from workers.settings import Settings

_TIMEOUT_SECONDS = 20.0
_RETRY_ADVICE = (
    "The change will be added to the journal as soon as a process is running and connected to RabbitMQ. If the "
    "database is lost before then, repeat this command after the recovery."
)


@asynccontextmanager
async def journal_changes(settings: Settings, store: Store) -> AsyncIterator[None]:
    """Publish the changes made in this block, even if it raises an error. Do nothing if the site has no journal."""
    try:
        yield
    except Exception:
        await _publish_or_warn(settings, store)
        raise
    await _publish_or_warn(settings, store)


async def _publish_or_warn(settings: Settings, store: Store) -> None:
    try:
        async with asyncio.timeout(_TIMEOUT_SECONDS):
            journal_head = await store.read(journal.head)
            has_journal = bool(journal_head.format)  # The record format is set only at a site with a journal.
            failure = await _publish_changes(settings, store) if has_journal else None
    except TimeoutError:
        failure = f"The journal did not confirm within {_TIMEOUT_SECONDS:.0f} seconds. {_RETRY_ADVICE}"
    except (Transient, Misconfigured) as error:
        failure = f"{error} {_RETRY_ADVICE}"
    if failure:
        print_stderr(
            "warning: The changes made by this command are NOT in the journal, so a "
            f"recovery would silently undo them. {failure}"
        )


async def _publish_changes(settings: Settings, store: Store) -> str | None:
    """Publish the pending change record. Return None if the journal confirmed it, or else the reason for the failure."""
    # These load slowly, and only a site with a journal needs them.
    from workers.recovery.change_records import ChangeRecordWriter  # noqa: PLC0415
    from workers.recovery.journal import is_ahead  # noqa: PLC0415
    from workers.recovery.journal_publisher import JournalPublisher  # noqa: PLC0415
    from workers.startup.process import build_processor  # noqa: PLC0415

    url = settings.amqp_url.get_secret_value()
    keys = settings.private_keys()
    if not url or not keys:
        return f"{'PMP_SEALING_KEYS' if url else 'PMP_AMQP_URL'} is not set. {_RETRY_ADVICE}"
    with ThreadPoolExecutor(1) as threads:
        # ``is_ahead`` reads the journal through a message processor, to find records that this database lacks.
        processor = build_processor(settings, store, threads)
        # ``settings.machine`` is the name of this process (HOST:PID). It does not limit which records are read.
        is_journal_ahead = await is_ahead(processor, url, settings.machine, keys)  # None: the journal does not exist.
    if is_journal_ahead:  # A new record would fork the chain, and a recovery would prefer it to all the real work.
        return (
            "The journal contains change records that are missing from this database, or that no key in "
            "PMP_SEALING_KEYS can decrypt. If this is a restored backup, restore it again, run `pmp "
            "recover`, and then repeat this command."
        )
    if is_journal_ahead is not None:
        async with AsyncExitStack() as stack:
            publisher = JournalPublisher(url)
            stack.push_async_callback(publisher.close)
            writer = ChangeRecordWriter(store, keys, clock=now, send=publisher.send, is_on=True)
            await writer.flush()
        if writer.is_on:  # The writer turns itself off if it finds that the journal is gone.
            return None
    return "The journal was deleted. Declare it again, restart the processes, and make a backup."
