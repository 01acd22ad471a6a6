"""Measure how much of a throttling mail server's rate one relay uses with default settings, and when a reset link leaves."""

import asyncio
import sqlite3
import time
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path

from bench.figures import Row, Size
from bench.stage import Stage
from messages.errors import Misconfigured
from store.engines.sqlite import open_sqlite
from store.messaging import outbox
from store.messaging.outbox import OutgoingMessage
from workers import factory

_WAITING = 600
_URGENT_TO = "urgent@example.org"
_RESET = {"name": "Robin Example", "link": "/reset/1", "minutes_valid": 20}


@dataclass
class _Service:
    """The limits of a mail service, and what it accepted. It takes ``most`` emails in ``seconds``."""

    name: str
    most: int
    seconds: float
    seconds_each: float
    refusal: bytes
    measured: int
    """So many emails are measured: a multiple of ``most``."""
    accepted: list[tuple[float, bytes]] = field(default_factory=list)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer):
            writer.write(b"220 bench ESMTP\r\n")
            try:
                while (line := await reader.readuntil(b"\r\n")) != b"QUIT\r\n":
                    if line == b"DATA\r\n":
                        writer.write(b"354 Go on\r\n")
                        writer.write(await self._answer(await reader.readuntil(b"\r\n.\r\n")))
                    else:
                        writer.write(b"250 OK\r\n")
            except asyncio.IncompleteReadError, ConnectionError:
                return

    async def _answer(self, content: bytes) -> bytes:
        now = time.monotonic()
        if len(self.accepted) >= self.most and now - self.accepted[-self.most][0] < self.seconds:
            return self.refusal + b"\r\n"
        self.accepted.append((now, content))
        await asyncio.sleep(self.seconds_each)
        return b"250 OK\r\n"


async def throttled(stage: Stage, _: Size) -> list[Row]:
    """Measure against the limits of Microsoft 365 and of a new account at Amazon SES."""
    services = (
        _Service("3 at once, 1 s each", 3, 1, 1, b"432 4.3.2 Concurrent connections limit exceeded", 90),
        _Service("14 a second", 14, 1, 0.1, b"454 Throttling failure: Maximum sending rate exceeded", 420),
        _Service("30 a minute", 30, 60, 0.1, b"451 4.7.500 Server busy. Please try again later", 90),
    )
    return [await _measure(stage, service) for service in services]


async def _measure(stage: Stage, service: _Service) -> Row:
    store = await stage.fresh_store()
    reminder = {"name": "Sam Example", "expires_on": "2026-12-01"}
    await _stage(
        store,
        *(
            OutgoingMessage(
                "mail", "account.password_expiring", f"person.{no}@example.org", {**reminder, "days_left": 7}
            )
            for no in range(_WAITING + service.measured)
        ),
    )
    server = await asyncio.start_server(service.serve, "127.0.0.1", 0)
    settings = {
        "PMP_TRANSPORT": "smtp",
        "PMP_SMTP_HOST": "127.0.0.1",
        "PMP_SMTP_PORT": str(server.sockets[0].getsockname()[1]),
    }
    with closing(server), stage.pmp(store, "relay", **settings) as relay:

        async def until_accepted(number: int) -> None:
            while len(service.accepted) < number:
                if relay.poll() is not None:
                    raise Misconfigured("The relay has ended.")
                await asyncio.sleep(0.02)

        await until_accepted(service.measured // 2)
        await _stage(
            store,
            OutgoingMessage(
                "mail",
                "account.password_reset",
                _URGENT_TO,
                _RESET,
            ),
        )
        before = len(service.accepted)
        await until_accepted(service.measured)
        relay.terminate()
        await asyncio.to_thread(relay.wait)  # until its end it needs answers from this process
    places = [place for place, (_, content) in enumerate(service.accepted, 1) if _URGENT_TO.encode() in content]
    seconds = service.accepted[service.measured - 1][0] - service.accepted[service.most - 1][0]
    share = (service.measured - service.most) / seconds / (service.most / service.seconds)
    with closing(sqlite3.connect(store)) as reader:
        (given_up,) = reader.execute("SELECT count(*) FROM outbox WHERE state IN ('refused', 'held')").fetchone()
    link = f"in place {places[0] - before}" if places else "not sent"
    return f"share of the allowed rate, {service.name}", f"{share:.2f}", f"{given_up} given up; reset link {link}"


async def _stage(path: Path, *mails: OutgoingMessage) -> None:
    store = await open_sqlite(path)
    await store.write(lambda tx: outbox.stage_all(tx, mails, factory.now()))
    await store.close()
