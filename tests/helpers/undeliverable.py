"""Publish a ticket that RabbitMQ confirms, but cannot deliver.

RabbitMQ 4 gets a real one: it is sent with AMQP 1.0, and has a UUID as a property. For RabbitMQ 3, which does not offer that
protocol, a proxy ends each connection that would get the ticket, in the same way.
"""

import asyncio
import struct
from contextlib import asynccontextmanager, suppress
from urllib.parse import unquote, urlsplit

from pamqp import commands, frame

from messages.codec import encode
from tests.helpers.site import example_ticket
from workers.client import Publisher
from workers.factory import build_management_client

_ID = "an-undeliverable-ticket"
_NULL, _TRUE, _FALSE, _ZERO = b"\x40", b"\x41", b"\x42", b"\x43"
_FLOW, _ACCEPTED, _SASL_OUTCOME = b"\0\x53\x13", b"\0\x53\x24", b"\0\x53\x44"


@asynccontextmanager
async def undeliverable_tickets(site):
    """Provide a function that publishes such a ticket. This may change the site's ``amqp_url``, so call it first."""
    url = site.amqp_url
    if await build_management_client(site.settings()).version() >= (4, 0):
        yield lambda: publish_with_uuid(url)
        return

    async def publish():
        async with Publisher(url, app_id="portal") as portal:
            await portal.publish(example_ticket(_ID), message_id=_ID)

    async with _failing_proxy(url) as site.amqp_url:
        yield publish
    site.amqp_url = url


async def publish_with_uuid(amqp_url):
    """Speak just enough AMQP 1.0 to publish the ticket, and wait for its confirmation."""
    url = urlsplit(amqp_url)
    user, password = unquote(url.username), unquote(url.password)
    reader, writer = await asyncio.open_connection(url.hostname, url.port)

    async def exchange(protocol, frames, awaited):
        writer.write(protocol)
        for payload in frames:
            writer.write(struct.pack(">IBBH", len(payload) + 8, 2, protocol.startswith(b"AMQP\3"), 0) + payload)
        await asyncio.wait_for(reader.readuntil(awaited), 30)

    login = _list(0x41, _symbol("PLAIN"), _binary(f"\0{user}\0{password}".encode()))
    await exchange(b"AMQP\3\1\0\0", [login], _SASL_OUTCOME)
    opening = _list(0x10, _text("test"), _text(f"vhost:{unquote(url.path[1:])}"))
    begin = _list(0x11, _NULL, _ZERO, b"\x52\x09", b"\x52\x09")
    target = _list(0x29, _text("/exchanges/pmp.inbound/ticket.opened"))
    attach = _list(
        0x12, _text("test"), _ZERO, _FALSE, b"\x50\0", _NULL, _list(0x28, _NULL), target, _NULL, _NULL, _ZERO
    )
    await exchange(b"AMQP\0\1\0\0", [opening, begin, attach], _FLOW)
    transfer = _list(0x14, _ZERO, _ZERO, _binary(b"1"), _ZERO, _FALSE)
    durable = _list(0x70, _TRUE)
    properties = _list(0x73, _text(_ID), _binary(user.encode()), *[_NULL] * 4, _symbol("application/json"))
    uuid_property = b"\0\x53\x74" + _compound(b"\xd1", _text("trace"), b"\x98" + bytes(range(16)))
    body = b"\0\x53\x75" + _binary(encode(example_ticket(_ID))[0])
    await exchange(b"", [transfer + durable + properties + uuid_property + body], _ACCEPTED)
    writer.close()


def _binary(value, code=b"\xb0"):
    return code + len(value).to_bytes(4) + value


def _text(value):
    return _binary(value.encode(), b"\xb1")


def _symbol(value):
    return _binary(value.encode(), b"\xb3")


def _compound(code, *items):
    return _binary(len(items).to_bytes(4) + b"".join(items), code)


def _list(descriptor, *fields):
    return bytes([0, 0x53, descriptor]) + _compound(b"\xd0", *fields)


@asynccontextmanager
async def _failing_proxy(amqp_url):
    url = urlsplit(amqp_url)
    connections = set()

    async def serve(client_reader, client):
        connections.add(asyncio.current_task())
        broker_reader, broker = await asyncio.open_connection(url.hostname, url.port)
        requests = asyncio.create_task(_pass_requests(client_reader, broker))
        try:
            with suppress(asyncio.IncompleteReadError, OSError, asyncio.CancelledError):
                await _pass_until_ticket(broker_reader, client)
                client.write(frame.marshal(commands.Connection.Close(541, "INTERNAL_ERROR", 0, 0), 0))
                broker.close()
                await requests
        finally:
            requests.cancel()
            client.close()
            broker.close()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    port = server.sockets[0].getsockname()[1]
    try:
        yield url._replace(netloc=f"{url.username}:{url.password}@127.0.0.1:{port}").geturl()
    finally:
        server.close()
        for connection in connections:
            connection.cancel()
        await asyncio.gather(*connections, return_exceptions=True)


async def _pass_requests(reader, writer):
    with suppress(OSError):
        while data := await reader.read(65_536):
            if not writer.is_closing():
                writer.write(data)
    writer.close()


async def _pass_until_ticket(reader, writer):
    while True:
        start = await reader.readexactly(7)
        rest = await reader.readexactly(int.from_bytes(start[3:]) + 1)
        is_content_header = start[0] == 2
        if is_content_header and _ID.encode() in rest:
            return
        writer.write(start + rest)
