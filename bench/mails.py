"""Measure how many e-mails one relay sends to a mail server on this machine."""

from __future__ import annotations

import asyncio
import sqlite3
from collections.abc import Sequence
from contextlib import closing
from functools import partial
from pathlib import Path

from bench.figures import Row, Size
from bench.stage import Stage
from bench.usage import cpu_seconds
from messages.errors import Misconfigured
from store.contract import as_moment
from store.engines.sqlite import open_sqlite
from store.messaging import outbox
from store.messaging.outbox import OutgoingMessage
from workers import factory

_SETTINGS = {"PMP_TRANSPORT": "smtp", "PMP_SMTP_HOST": "127.0.0.1", "PMP_SMTP_TLS": "none"}
_FACTS = {
    "category": "High",
    "opened_at_text": "Friday, January 2, 2026, 6:30 PM EST",
    "respond_by_text": "Monday, January 5, 2026, 10:00 AM EST",
}


class _MailServer(asyncio.Protocol):
    """Accept every e-mail at once, and keep none. A slower server would be measured instead of the relay."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport, self._received, self._is_content = transport, b"", False
        transport.write(b"220 bench ESMTP\r\n")

    def data_received(self, data: bytes) -> None:
        self._received += data
        while (end := b"\r\n.\r\n" if self._is_content else b"\r\n") in self._received:
            line, _, self._received = self._received.partition(end)
            self._is_content = not self._is_content and line == b"DATA"
            self._transport.write(b"354 Go on\r\n" if self._is_content else b"250 OK\r\n")


async def mails(stage: Stage, size: Size) -> list[Row]:
    """Measure the e-mails a second, from the first result in the store to the last, and the processor time of the relay."""
    store = await stage.fresh_store()
    await _fill(store, size.mails)
    server = await asyncio.get_running_loop().create_server(_MailServer, "127.0.0.1", 0)
    port = str(server.sockets[0].getsockname()[1])
    with stage.pmp(store, "relay", PMP_SMTP_PORT=port, **_SETTINGS) as relay:
        with closing(sqlite3.connect(store)) as reader:
            before = 0, 0.0  # the start of the process does not count
            while (sent := _sent(reader))[0] < size.mails:
                if relay.poll() is not None:
                    raise Misconfigured("The relay has ended.")
                before = before if before[0] else (sent[0], cpu_seconds(relay.pid))
                await asyncio.sleep(0.2)
            each = (cpu_seconds(relay.pid) - before[1]) / (size.mails - before[0]) * 1e6
        _, first, last = sent
    server.close()
    seconds = (as_moment(last) - as_moment(first)).total_seconds()
    return [("e-mails/s, one relay", f"{size.mails / seconds:,.0f}", f"{each:.0f} µs CPU each; aimed at 1,500")]


async def _fill(path: Path, number: int) -> None:
    store = await open_sqlite(path)
    staged: Sequence[OutgoingMessage] = [
        OutgoingMessage(
            "mail",
            "ticket.opened",
            f"person.{no}@example.org",
            _FACTS | {"number": f"T2026-{no:06}"},
            key=f"bench:{no}",
        )
        for no in range(number)
    ]
    await store.write(partial(outbox.stage_all, staged=staged, now=factory.now()))
    await store.close()


def _sent(reader: sqlite3.Connection) -> tuple[int, str, str]:
    """Return the number of e-mails that were sent, and the times of the first and the last result."""
    query = "SELECT count(*), min(settled_at), max(settled_at) FROM outbox WHERE state = 'sent'"
    number, first, last = reader.execute(query).fetchone()
    return number, first, last
