"""Run a private RabbitMQ for a site that has none configured."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import (
    AbstractContextManager,
    ExitStack,
    asynccontextmanager,
    suppress,
)
from pathlib import Path
from urllib.parse import urlsplit

from pydantic import SecretStr

from frontends.local.private import Say
from frontends.local.rabbitmq import private_rabbitmq
from frontends.local.site_settings import is_private_site
from handlers.program.publishers import build_full_permissions
from messages.errors import PmpError
from workers import factory
from workers.broker.queue_depths import depths
from workers.settings import Settings


@asynccontextmanager
async def running_broker(settings: Settings, say: Say, *, data_dir: Path | None = None) -> AsyncIterator[Settings]:
    """Yield the settings with a broker. If none is set, a private one runs while the block runs.

    The folder ``data_dir`` keeps the data of a private broker. If the broker cannot use it, ``say`` receives a warning.
    """
    if not is_private_site(settings):
        yield settings
        return
    with ExitStack() as stack:
        broker = await start_in_thread(stack, private_rabbitmq(say, kept=data_dir))
        updates: dict[str, object] = {
            "amqp_url": SecretStr(broker.amqp_url),
            "management_url": SecretStr(broker.management_url or ""),
        }
        if not settings.publishers:
            updates |= build_full_permissions(urlsplit(broker.amqp_url).username or "guest")
        site = settings.model_copy(update=updates)
        try:
            yield site
        finally:
            if data_dir is not None and not broker.keeps:
                await warn_of_lost_messages(site, say)


async def warn_of_lost_messages(site: Settings, say: Say) -> None:
    """Warn how many messages are lost with a broker that keeps nothing. The store keeps its data."""
    with suppress(PmpError):  # an error of the block is more important
        queues = await depths(site.amqp_url.get_secret_value(), factory.build_management_client(site))
        message_count = sum(queue.depth or 0 for queue in queues)
        if message_count:
            say(
                f"This broker does not persist messages. {message_count} queued messages "
                "will be lost. Publish them again."
            )


async def start_in_thread[Server](stack: ExitStack, server: AbstractContextManager[Server]) -> Server:
    """Start a server in a thread. Wait for it even after a cancellation, so that the stack can stop the server."""
    starting = asyncio.ensure_future(asyncio.to_thread(stack.enter_context, server))
    try:
        return await asyncio.shield(starting)
    except asyncio.CancelledError:
        with suppress(PmpError, OSError):
            await starting
        raise
