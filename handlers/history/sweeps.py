"""Expire approved law enforcement requests whose reports were never retrieved (rule 97)."""

from __future__ import annotations

from collections.abc import AsyncIterator
from functools import partial

from handlers.context import Context
from handlers.program.schedule import DAILY_TIMES
from handlers.sweeps import change, daily
from store.history import requests


@daily(DAILY_TIMES["history_expiry"])
async def history_expiry(context: Context) -> AsyncIterator[None]:
    """Expire approved law enforcement requests whose reports were not retrieved in time."""
    async for page in requests.uncollected(context.tx, today=context.today):
        for no in page:
            await change(context, partial(_expire, no=no))
        yield


async def _expire(context: Context, no: int) -> None:
    await requests.expire_one(context.tx, no, today=context.today)
