"""Know enough of AMQP, PostgreSQL and SMTP to name a request, and to see whether its reply is still to come."""

import re

from pamqp import commands, frame

from store.statements import statements

_STATEMENT_NAMES = {statement.sql: name for name, statement in statements("postgres").items()}


class Amqp:
    server = "rabbitmq"
    HEARTBEAT = b"\x08\0\0\0\0\0\0\xce"

    def __init__(self):
        self.unread = b""
        self._previous = ""
        self._asking_channels = set()
        self._published, self._confirmed = {}, {}

    @property
    def awaits_reply(self):
        return bool(self._asking_channels) or self._published != self._confirmed

    def send(self, data):
        """Return the name of the request that these bytes begin, if any."""
        if data.startswith(b"AMQP"):
            self._asking_channels.add(0)
            return "connect"
        if data[0] != 1:  # This is not a method frame.
            return None
        _, channel, method = frame.unmarshal(data)
        if method.synchronous or isinstance(method, commands.Connection.StartOk):
            self._asking_channels.add(channel)
        if isinstance(method, commands.Confirm.Select):
            self._published[channel] = self._confirmed[channel] = 0
        if isinstance(method, commands.Basic.Publish):
            if channel in self._published:
                self._published[channel] += 1
            # The rest of these names is random, so each would count as a new request without end.
            destination = re.sub(r"(reply-to|doctor)\..*", r"\1", method.exchange or method.routing_key)
            self._previous = f"Basic.Publish to {destination}"
            return self._previous
        previous, self._previous = self._previous, method.name
        return f"{method.name} after {previous}" if method.name.startswith("Channel.") else method.name

    def receive(self, data):
        self.unread += data
        while len(self.unread) >= (size := 8 + int.from_bytes(self.unread[3:7])):
            if self.unread[0] == 1:
                _, channel, method = frame.unmarshal(self.unread[:size])
                if isinstance(method, commands.Basic.Ack | commands.Basic.Nack):
                    self._confirmed[channel] = max(self._confirmed[channel], method.delivery_tag)
                elif not isinstance(method, commands.Basic.Deliver | commands.Basic.Return):
                    self._asking_channels.discard(channel)
                if isinstance(method, commands.Channel.Close | commands.Channel.CloseOk):
                    self._published.pop(channel, None)
                    self._confirmed.pop(channel, None)
            self.unread = self.unread[size:]


class Postgres:
    """A statement is named together with the previous one, and a commit after the statements that have changed rows."""

    server = "postgres"

    def __init__(self):
        self.awaits_reply = False
        self._ends_when_ready = True
        self._prepared = {}
        self._previous = ""
        self._changes = []

    def send(self, data):
        self.awaits_reply = True
        self._ends_when_ready = not data.endswith(b"H\0\0\0\4")  # Flush gets no ReadyForQuery.
        kind, words = data[:1], data[5:].split(b"\0")
        if kind == b"\0":
            return "connect"
        if kind == b"P":  # Preparing has no effect, and depends on the connection's cache.
            self._prepared[words[0]] = words[1]
        if kind not in (b"Q", b"B"):
            return None
        sql = (words[0] if kind == b"Q" else self._prepared[words[1]]).decode()
        name = _STATEMENT_NAMES.get(sql) or " ".join(re.findall(r"[A-Za-z_]+", sql)[:4])
        previous, self._previous = self._previous, name
        if name.startswith("BEGIN"):
            self._previous, self._changes = "BEGIN", []
            return name
        if name == "COMMIT" and self._changes:
            return f"COMMIT of {' '.join(dict.fromkeys(self._changes))}"
        return name if previous == "COMMIT" else f"{name} after {previous}"

    def receive(self, data):
        if re.search(rb"C\0\0\0.(INSERT 0|UPDATE|DELETE) [1-9]", data, re.DOTALL):
            self._changes.append(self._previous)
        if not self._ends_when_ready or data[-6:-1] == b"Z\0\0\0\5":
            self.awaits_reply = False


class Smtp:
    server = "smtp"
    awaits_reply = False

    def send(self, data):
        self.awaits_reply = True
        return "content" if data.endswith(b"\r\n.\r\n") else data[:4].decode()

    def receive(self, data):
        self.awaits_reply = False


def recognize(first_bytes):
    """Return the dialect of a client that begins with these bytes."""
    if first_bytes.startswith(b"AMQP"):
        return Amqp()
    return Postgres() if first_bytes.startswith(b"\0") else Smtp()
