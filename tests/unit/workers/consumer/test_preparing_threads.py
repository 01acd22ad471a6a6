"""Bulk messages have their own threads."""

import asyncio
import threading

from store._legacy import bulk_work
from workers._legacy import PreparingThreads


async def test_a_password_gets_a_thread_while_files_hold_all_of_theirs():
    loop, parsed = asyncio.get_running_loop(), threading.Event()
    with PreparingThreads() as threads:
        with bulk_work():
            files = [loop.run_in_executor(threads, parsed.wait, 10) for _ in range(5)]
        await loop.run_in_executor(threads, parsed.set)
        assert all(await asyncio.gather(*files))
