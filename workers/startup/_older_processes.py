"""Keep a starting service from migrating the database under the running processes of an older release."""

import asyncio
from collections.abc import Callable
from datetime import datetime

import structlog

from handlers.operations.component_failures import HEARTBEAT_TIMEOUT
from store.contract import Store
from store.engines import age

log = structlog.get_logger("pmp.start")

_POLL_SECONDS = 5.0  # Each round logs a line.


async def wait_for_older_processes(store: Store, clock: Callable[[], datetime]) -> None:
    """Return when the database needs no migration, or no process of another release is using it."""
    while running := await store.read(lambda tx: age.list_migration_blockers(tx, clock(), HEARTBEAT_TIMEOUT)):
        reason = (
            f"The database must be migrated, but an older release is still running: {', '.join(running)}. Stop those "
            f"processes. One that crashed counts as running for {HEARTBEAT_TIMEOUT.total_seconds():.0f} seconds."
        )
        log.warning("waits_for_older_release", reason=reason)
        await asyncio.sleep(_POLL_SECONDS)
