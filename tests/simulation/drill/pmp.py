"""Run a command of `pmp` in its own process, with the settings and at the time of the simulation."""

import asyncio
import pickle
import sys
from asyncio.subprocess import PIPE
from datetime import datetime
from unittest.mock import patch

from frontends.cli import main
from workers.settings import Settings


async def pmp(site: Settings, now: datetime, *argv: str) -> tuple[int, str]:
    """Return the exit code and all that the command printed."""
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", __name__, *argv, stdin=PIPE, stdout=PIPE, stderr=asyncio.subprocess.STDOUT
    )
    try:
        said, _ = await process.communicate(pickle.dumps((site, now)))
    finally:
        if process.returncode is None:
            process.kill()
    return await process.wait(), said.decode()


if __name__ == "__main__":
    import time_machine

    settings, moment = pickle.load(sys.stdin.buffer)
    with time_machine.travel(moment, tick=False), patch("frontends.cli.app.load_settings", return_value=settings):
        sys.exit(main())
