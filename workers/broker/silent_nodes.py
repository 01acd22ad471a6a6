"""Remember which nodes of a RabbitMQ cluster did not answer, so that the next connections try the other nodes first.

Many networks drop the packets for a machine that is off. Each attempt to connect to it then lasts until its timeout.
"""

import time
from collections.abc import Iterator
from contextlib import contextmanager

_AVOID_SECONDS = 300.0
"""Longer than a start or `pmp doctor` takes. After that, a node that is back gets its share of new connections again."""

_silent_at: dict[str, float] = {}
"""When each IP address last timed out."""


@contextmanager
def watching(address: str) -> Iterator[None]:
    """Remember the address if the attempt to connect in this block times out."""
    try:
        yield
    except TimeoutError:
        _silent_at[address] = time.monotonic()
        raise


def was_silent(address: str) -> bool:
    """Return whether an attempt to connect to this address has recently timed out."""
    return address in _silent_at and time.monotonic() - _silent_at[address] < _AVOID_SECONDS
