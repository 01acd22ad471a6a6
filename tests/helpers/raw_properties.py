"""AMQP properties as bytes, with values that our own libraries refuse to write but other clients send."""

import struct

from pamqp.commands import Basic

NAMES = (
    "content_type", "content_encoding", "headers", "delivery_mode", "priority", "correlation_id", "reply_to",
    "expiration", "message_id", "timestamp", "type", "user_id", "app_id", "cluster_id",
)  # fmt: skip


def short(text):
    return bytes([len(text)]) + text


def sized(data):
    return struct.pack(">I", len(data)) + data


def table(*entries):
    """Each entry is a name and a value. A value begins with the letter of its type."""
    return sized(b"".join(short(name) + value for name, value in entries))


def seconds(number):
    return struct.pack(">q" if number < 0 else ">Q", number)


def nested(depth):
    value = b"V"
    for _ in range(depth):
        value = b"F" + table((b"a", value))
    return value


class RawProperties(Basic.Properties):
    """Writes the given bytes for each property."""

    def __init__(self, **encoded):
        super().__init__()
        self.encoded = encoded

    def marshal(self):
        flags = sum(1 << 15 - NAMES.index(name) for name in self.encoded)
        return struct.pack(">H", flags) + b"".join(self.encoded.get(name, b"") for name in NAMES)
