"""An event loop that counts its turns, can break any request, and has a clock that a busy machine does not move.

It extends private parts of asyncio's loop, because uvloop has no such hooks.
"""

import asyncio
import contextvars
import select
import socket
from asyncio.selector_events import _SelectorSocketTransport
from contextlib import suppress

from tests.fault.enumerations.dialects import Amqp, recognize

COMPONENT = contextvars.ContextVar("component", default="")
"""Who makes the requests of this task. The test's own requests have no component, and are never broken."""

_REPLY_SECONDS = 5
"""After so much real time without a reply, the clock moves after all, but no faster than a real one."""
_LOCKSTEP_SECONDS = 0.02
"""How long a reply waits for those on other connections. One of them may be waiting for our own lock."""


class Wire(_SelectorSocketTransport):
    """A client's connection. A fault resets it ``before`` the server gets a request, ``after`` the server has acted but without
    the reply, or once the request is ``answered``. It can also fall ``silent``.
    """

    dialect = fault = None
    is_broken = False

    @property
    def awaits_reply(self):
        return self.dialect is not None and self.dialect.awaits_reply and not (self.is_broken or self.is_closing())

    def fileno(self):
        return self._sock_fd

    def writelines(self, parts):
        self.write(b"".join(parts))

    def write_eof(self):
        if not self.is_broken:
            super().write_eof()

    def write(self, data):
        if self.is_broken or self.is_closing():
            return
        data = bytes(data)
        self.dialect = self.dialect or recognize(data)
        if data == Amqp.HEARTBEAT and not self.dialect.unread:  # The broker sends its own only in real time.
            self._protocol.data_received(data)
        request = self.dialect.send(data)
        if request and COMPONENT.get() and not self.fault:
            self.fault = self._loop.choose_fault(self.dialect.server, COMPONENT.get(), request)
        is_sent = self.fault not in ("before", "silent")
        if is_sent:
            super().write(data)
        if self.fault and not (is_sent and self.awaits_reply):
            self.fail(self.fault)

    def _read_ready__data_received(self):
        try:
            data = self._sock.recv(self.max_size)
        except OSError as error:
            self._force_close(error)
            return
        if not data:
            self.is_broken = True
            self._read_ready__on_eof()
            return
        if self.dialect is not None:  # A mail server speaks first.
            self.dialect.receive(data)
        if self.fault != "after":
            self._protocol.data_received(data)
        if self.fault and not self.awaits_reply:
            self.fail(self.fault)

    def fail(self, fault):
        self.is_broken = True
        self._loop._remove_reader(self._sock_fd)
        with suppress(OSError):
            self._sock.shutdown(socket.SHUT_RDWR)
        if fault == "answered":  # An error would discard the reply that the client has not read yet.
            self._loop.call_soon(self._force_close, None)
        elif fault != "silent":
            self._loop.call_soon(self._force_close, ConnectionResetError())


class Loop(asyncio.SelectorEventLoop):
    """The clock stands still while the process computes, and while a server owes it a reply.

    Replies are read only when nothing else can run. So the order of turns hardly depends on how fast the servers are.
    """

    def __init__(self):
        self._now = 0.0
        super().__init__()
        self.skip_seconds = None
        """If set, an idle loop jumps to its next timer, and at least this far. Otherwise it waits in real time."""
        self.on_turn = lambda: None
        self.choose_fault = lambda server, component, request: None
        self._wires = []
        self._poll, self._selector.select = self._selector.select, self._select

    @property
    def wires(self):
        """The open connections."""
        self._wires = [wire for wire in self._wires if not wire.is_closing()]
        return self._wires

    def time(self):
        return self._now

    def run_in_executor(self, executor, function, *arguments):
        """Do the work at once, because a thread would end at a random turn."""
        future = self.create_future()

        def work():
            if not future.cancelled():
                try:
                    future.set_result(function(*arguments))
                except Exception as error:  # noqa: BLE001 - the caller gets it
                    future.set_exception(error)

        self.call_soon(work)
        return future

    def _run_once(self):
        self.on_turn()
        super()._run_once()

    def _select(self, timeout):
        if timeout == 0:
            return []
        if waiting := [wire for wire in self.wires if wire.awaits_reply]:
            for wire in waiting:
                if wire.dialect.server != "smtp":  # That server runs in this loop.
                    select.select([wire], [], [], _LOCKSTEP_SECONDS)
            events = self._poll(_REPLY_SECONDS)
            if timeout and not events:
                self._now += min(timeout, _REPLY_SECONDS)
        else:
            events = self._poll(timeout if self.skip_seconds is None else 0.001)
            if timeout and not events:
                self._now += max(timeout, self.skip_seconds or 0)
        return sorted(events, key=lambda event: event[0].fd)

    def _make_socket_transport(self, sock, protocol, waiter=None, *, extra=None, server=None):
        if server is not None:
            return super()._make_socket_transport(sock, protocol, waiter, extra=extra, server=server)
        wire = Wire(self, sock, protocol, waiter, extra)
        wire.component = COMPONENT.get()
        self._wires.append(wire)
        return wire
