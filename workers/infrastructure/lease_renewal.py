"""Keep a lease while its work runs. Otherwise another worker would take the work, and count that as a crash."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Final

import structlog

from messages.errors import StoreAway
from store.contract import Store, Transaction
from workers.infrastructure.logs import list_frames

log = structlog.get_logger("pmp.lease")

_RENEWALS_PER_LEASE: Final = 4  # The lease survives two renewals that fail.


@asynccontextmanager
async def keep_lease(
    store: Store, lease_seconds: float, renew: Callable[[Transaction], Awaitable[object]]
) -> AsyncIterator[None]:
    """Commit ``renew`` regularly until the block ends."""

    async def renew_regularly() -> None:
        while True:
            await asyncio.sleep(lease_seconds / _RENEWALS_PER_LEASE)
            try:
                await store.write(renew)
            except StoreAway:
                continue
            except Exception as error:  # noqa: BLE001 - raising it would replace the work's own outcome
                log.error("part_failed", role="lease renewal", error=type(error).__name__, where=list_frames(error))

    renewing = asyncio.create_task(renew_regularly())
    try:
        yield
    finally:
        renewing.cancel()
        await asyncio.wait([renewing])
