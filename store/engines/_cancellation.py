"""Keep a cancellation away from work that must not be interrupted, such as a commit."""

import asyncio
from collections.abc import Awaitable
from contextlib import suppress


async def run_to_end[T](work: Awaitable[T]) -> T:
    """Return the result of the work. If the caller is canceled, raise that only after the work has ended.

    A caller can be canceled more than once, for example by a timeout and then by a stop.
    """
    task = asyncio.ensure_future(work)
    try:
        return await asyncio.shield(task)
    except asyncio.CancelledError:
        while not task.done():
            with suppress(Exception, asyncio.CancelledError):
                await asyncio.shield(task)
        raise
