"""Put what a command has changed into the journal, or tell the operator that a recovery would lose it."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, asynccontextmanager

from messages.errors import Misconfigured, Transient
from store.contract import Store
from store.recovery import journal
from workers.cli.output import hint
from workers.factory import now
from workers.settings import Settings

_SECONDS = 20.0
_UNTIL_NOTED = (
    "A process adds it as soon as it runs with RabbitMQ. "
    "If the database is lost before that, repeat this command after the recovery."
)


@asynccontextmanager
async def noted(settings: Settings, store: Store) -> AsyncIterator[None]:
    """Publish the note of the changes in this block, also of those before an error. Without a journal, do nothing."""
    try:
        yield
    except Exception:
        await _note_or_warn(settings, store)
        raise
    await _note_or_warn(settings, store)


async def _note_or_warn(settings: Settings, store: Store) -> None:
    try:
        async with asyncio.timeout(_SECONDS):
            why = await _note(settings, store) if (await store.read(journal.head)).format else None
    except TimeoutError:
        why = f"The journal did not confirm within {_SECONDS:.0f} seconds. {_UNTIL_NOTED}"
    except (Transient, Misconfigured) as error:
        why = f"{error} {_UNTIL_NOTED}"
    if why:
        hint(f"warning: What this command changed is NOT in the journal, so a recovery would silently undo it. {why}")


async def _note(settings: Settings, store: Store) -> str | None:
    """Return None when the journal has confirmed the note, or else the reason."""
    # These load slowly, and only a site with a journal needs them.
    from workers.recovery.change_records import NoteWriter  # noqa: PLC0415
    from workers.recovery.journal import is_ahead  # noqa: PLC0415
    from workers.recovery.journal_publisher import JournalNotes  # noqa: PLC0415
    from workers.startup.process import processor_of  # noqa: PLC0415

    url, keys = settings.amqp_url.get_secret_value(), settings.private_keys()
    if not url or not keys:
        return f"{'PMP_SEALING_KEYS' if url else 'PMP_AMQP_URL'} is not set. {_UNTIL_NOTED}"
    with ThreadPoolExecutor(1) as threads:
        ahead = await is_ahead(processor_of(settings, store, threads), url, settings.machine, keys)
    if ahead:  # a note would begin a second branch, and a recovery would prefer it to all the real work
        return (
            "The journal has notes that this database lacks, or that no key in PMP_SEALING_KEYS opens. "
            "If this is a restored backup, restore it again, run `pmp recover`, and then repeat this command."
        )
    if ahead is not None:
        async with AsyncExitStack() as stack:
            notes = JournalNotes(url)
            stack.push_async_callback(notes.close)
            writer = NoteWriter(store, keys, now, notes.send, is_on=True)
            await writer.flush()
        if writer.is_on:
            return None
    return "The journal was deleted. Declare it again, restart the processes, and make a backup."
