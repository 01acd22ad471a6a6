"""Use ``Publisher`` from code without asyncio, such as a Django view."""

import asyncio
import atexit
import os
import selectors
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator
from concurrent.futures import Executor, Future
from contextlib import suppress
from functools import partial, wraps
from threading import Thread
from typing import Concatenate, Self, cast, override
from weakref import WeakSet

from messages.errors import Misconfigured
from messages.list import Item, ListName
from messages.message import Message
from workers.broker.channel import require_real_threads
from workers.client import Event, SealingKey

from .publisher import Publisher

_loops: dict[int, asyncio.AbstractEventLoop] = {}
"""The event loop of each process, by process ID. A forked process inherits its parent's loop, but not the thread that runs it."""
_instances: WeakSet[SyncPublisher] = WeakSet()


@atexit.register
def _close_all() -> None:
    """Close the connections while the loop's thread still runs. A web application has no other place to do that."""
    if os.getpid() in _loops:
        with suppress(Misconfigured):  # gevent may have replaced the threads since.
            for publisher in list(_instances):
                publisher.close()


class _Loop(asyncio.SelectorEventLoop):
    """A loop that looks up addresses in plain threads, because Python closes all thread pools when the main thread returns."""

    @override
    def run_in_executor[*Args, R](
        self, executor: Executor | None, func: Callable[[*Args], R], *args: *Args
    ) -> asyncio.Future[R]:
        if executor is not None:
            return super().run_in_executor(executor, func, *args)
        future = Future[R]()
        future.set_running_or_notify_cancel()  # A caller that gives up cannot cancel it under the thread.

        def work() -> None:
            try:
                future.set_result(func(*args))
            except Exception as error:  # noqa: BLE001 - the caller gets it
                future.set_exception(error)

        Thread(target=work, daemon=True).start()
        return asyncio.wrap_future(future, loop=self)


def _get_loop() -> asyncio.AbstractEventLoop:
    """Return this process's loop, and start it on first use. There is no lock, because a fork could copy it while it is held."""
    require_real_threads()  # In a greenlet, the loop would also make Django refuse the other requests' queries.
    if os.getpid() not in _loops:
        # The default selector, epoll, would be shared with a forked process, whose exit would unregister the parent's sockets.
        selector = getattr(selectors, "PollSelector", selectors.SelectSelector)()
        loop = _Loop(selector)
        if _loops.setdefault(os.getpid(), loop) is loop:
            Thread(target=loop.run_forever, name="pmp client", daemon=True).start()
        else:
            loop.close()
    return _loops[os.getpid()]


def _blocking[**P, R](
    method: Callable[Concatenate[Publisher, P], Awaitable[R]],
) -> Callable[Concatenate[SyncPublisher, P], R]:
    """Turn a method of ``Publisher`` into one of ``SyncPublisher``."""

    @wraps(method)
    def call(self: SyncPublisher, /, *args: P.args, **kwargs: P.kwargs) -> R:
        # The method is looked up by name, because a fake publisher overrides it.
        return self.run(lambda publisher: cast("Awaitable[R]", getattr(publisher, method.__name__)(*args, **kwargs)))

    return call


class SyncPublisher:
    """A ``Publisher`` whose methods block. Create one for the whole application, even before a server forks its workers.

    All threads of a process share one connection, which a background thread serves.
    """

    def __init__(
        self, amqp_url: str, *, app_id: str, attempts_max: int = 5, sealing_key: SealingKey | None = None
    ) -> None:
        self._create_publisher = partial(
            Publisher, amqp_url, app_id=app_id, attempts_max=attempts_max, sealing_key=sealing_key
        )
        self._publishers = {os.getpid(): self._create_publisher()}
        """The publisher of each process. A forked process keeps its parent's, because discarding it would close it."""
        self.user = self._get_publisher().user
        _instances.add(self)

    def __enter__(self) -> Self:
        self.connect()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    connect = _blocking(Publisher.connect)
    close = _blocking(Publisher.close)
    publish = _blocking(Publisher.publish)
    call = _blocking(Publisher.call)
    ask = _blocking(Publisher.ask)
    publish_body = _blocking(Publisher.publish_body)
    ask_body = _blocking(Publisher.ask_body)
    subscribe = _blocking(Publisher.subscribe)
    unsubscribe = _blocking(Publisher.unsubscribe)

    def seal[M: Message](self, message: M, *, message_id: str) -> M:
        """Return the message with its secrets sealed, as ``Publisher.seal`` does."""
        return self._get_publisher().seal(message, message_id=message_id)

    def events(self, queue: str, *patterns: str) -> Generator[Event]:
        """Yield events, as ``Publisher.events`` does."""
        return self._iterate(self._get_publisher().events(queue, *patterns))

    def rows[Row: Item](self, row_type: type[Row], name: ListName, /, **fields: object) -> Generator[Row]:
        """Yield the rows of all pages of a list, as ``Publisher.rows`` does."""
        return self._iterate(self._get_publisher().rows(row_type, name, **fields))

    def _iterate[T](self, items: AsyncGenerator[T]) -> Generator[T]:
        # The event loop closes the asynchronous generator as soon as it is discarded.
        while (item := self.run(lambda _: anext(items, None))) is not None:
            yield item

    def run[R](self, action: Callable[[Publisher], Awaitable[R]]) -> R:
        """Call an async function with the underlying ``Publisher``, and wait for its result. Use it for ``HistoryClient``."""

        async def call() -> R:
            return await action(self._get_publisher())

        loop = _get_loop()
        future = asyncio.run_coroutine_threadsafe(call(), loop)
        try:
            return future.result()
        finally:
            future.cancel()  # Ctrl-C also ends the action.

    def _get_publisher(self) -> Publisher:
        process_id = os.getpid()
        return self._publishers.get(process_id) or self._publishers.setdefault(process_id, self._create_publisher())
