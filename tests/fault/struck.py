"""A process of a site that gives itself a signal at one exact instant: ``STRUCK=SIGKILL:after_commit:3`` is the third of these.

before_commit   a transaction has written everything, and is not committed
after_commit    it is committed, and nobody has heard of it: nothing is acknowledged
answer_made     a private answer is ready, and has not left
mail_taken      the mail server has said 250, and nothing has marked the mail
"""

import asyncio
import os
import signal
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext
from dataclasses import dataclass
from types import TracebackType
from typing import Self

from messages.envelope import Envelope
from notifier.render import Mail
from notifier.transport import Accepted, BeforeFinal, SendResult, ServerMisconfigured, Temporary, Transport
from store.contract import Store, Transaction, is_postgres
from tests.helpers import site
from workers import bootstrap, factory
from workers.consumer.processor import Processor
from workers.relay.private_replies import PrivateAnswers
from workers.settings import Settings
from workers.startup import process


@dataclass(slots=True)
class Strike:
    """Send the signal once, when the process passes its point for the given time."""

    signal: signal.Signals
    point: str
    countdown: int

    def passed(self, point: str) -> None:
        """Note that the process reached this point. It may end here."""
        if point == self.point:
            self.countdown -= 1
            if self.countdown == 0:
                signal.raise_signal(self.signal)  # After os.kill, this thread could still commit before it stops.


def ordered(text: str) -> Strike:
    """Return the strike that a text like ``SIGKILL:after_commit:3`` describes."""
    name, point, number = text.split(":")
    return Strike(signal.Signals[name], point, int(number))


@dataclass(slots=True)
class StruckStore:
    """Wrap a store. Its writes pass a point before and after the commit."""

    store: Store
    strike: Strike
    write_lock: AbstractAsyncContextManager[None]
    """On SQLite, it keeps the next write from locking the file before the process has passed ``after_commit``."""

    async def write[T](self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        async with self.write_lock:
            return await self._write(unit)

    async def _write[T](self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        if unit.__module__ != Processor.__module__:  # only transactions with messages count
            return await self.store.write(unit)

        async def whole(tx: Transaction) -> T:
            done = await unit(tx)
            self.strike.passed("before_commit")
            return done

        done = await self.store.write(whole)
        self.strike.passed("after_commit")
        return done

    async def read[T](self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        return await self.store.read(unit)

    async def migrate(self) -> Sequence[str]:
        return await self.store.migrate()

    async def close(self) -> None:
        await self.store.close()


@dataclass(slots=True)
class StruckTransport:
    """Wrap a transport. It passes a point after each mail that the server accepted."""

    transport: Transport
    strike: Strike

    async def __aenter__(self) -> Self:
        await self.transport.__aenter__()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.transport.__aexit__(kind, error, trace)

    async def send(self, mail: Mail, before_final: BeforeFinal) -> SendResult:
        sent = await self.transport.send(mail, before_final)
        if isinstance(sent, Accepted):
            self.strike.passed("mail_taken")
        return sent

    async def probe(self) -> Temporary | ServerMisconfigured | None:
        return await self.transport.probe()


class StruckAnswers(PrivateAnswers):
    """Private answers that pass a point before they leave."""

    strike: Strike

    async def send(self, envelope: Envelope, answer: str) -> None:
        self.strike.passed("answer_made")
        await super().send(envelope, answer)


def main(roles: Sequence[str]) -> None:
    """Run the real process with a store and a transport that pass the points."""
    strike = ordered(os.environ["STRUCK"])
    open_store, transport_of = factory.open_store, factory.build_transport

    @asynccontextmanager
    async def open_struck(settings: Settings, **options) -> AsyncIterator[Store]:
        async with open_store(settings, **options) as store:
            write_lock = nullcontext() if is_postgres(settings.store.get_secret_value()) else asyncio.Lock()
            yield StruckStore(store, strike, write_lock)

    def struck_transport_of(settings: Settings) -> Transport:
        return StruckTransport(transport_of(settings), strike)

    StruckAnswers.strike = strike
    process.open_store, process.PrivateAnswers, bootstrap.build_transport = (
        open_struck,
        StruckAnswers,
        struck_transport_of,
    )
    site.main(roles)


if __name__ == "__main__":
    main(sys.argv[1:])
