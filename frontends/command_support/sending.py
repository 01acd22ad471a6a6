"""Send a file to the workers, and tell the user if their reply is slow."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from frontends.command_support.files import Body
from frontends.command_support.terminal import print_stderr
from messages.answer import Answer
from messages.envelope import ASAP
from workers.client import Publisher

_ASAP_KIND = "dispensation.file_submitted"
_SILENT_SECONDS = 5.0


async def submit_file(
    publisher: Publisher, file: Path, body: Body, *, message_id: str, timeout_seconds: float
) -> Answer:
    """Send an ASAP file to the workers and return their reply."""
    with warn_if_no_reply(file.name, timeout_seconds):
        return await publisher.ask_body(
            _ASAP_KIND,
            body.wire,
            content_type=ASAP,
            content_encoding=body.content_encoding,
            message_id=message_id,
            file_name=file.name,
            timeout_seconds=timeout_seconds,
        )


@contextmanager
def warn_if_no_reply(name: str, timeout_seconds: float) -> Iterator[None]:
    """Print a notice if the block is still running after a few seconds.

    A sender's login has no permission to check whether a worker is reading the queue, so a delay is the only sign.
    """
    text = (
        f"No reply for {name} yet; waiting up to {timeout_seconds:g} seconds. Run `pmp "
        "status` to check whether a worker and a relay are running."
    )
    timer = asyncio.get_running_loop().call_later(_SILENT_SECONDS, print_stderr, text)
    try:
        yield
    finally:
        timer.cancel()
