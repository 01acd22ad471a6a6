"""Give each test the same made-up data in every run, whichever tests ran before it.

The seed is the test's ID, so tests that share a site get different names and numbers.
"""

from random import Random
from weakref import WeakSet

chance = Random(0)
_sequences: WeakSet[SerialNumbers] = WeakSet()


class SerialNumbers:
    """An iterator of consecutive numbers that starts again in each test. Outside of tests it counts from 1."""

    def __init__(self) -> None:
        self.last = 0
        _sequences.add(self)

    def __next__(self) -> int:
        self.last += 1
        return self.last


def use_seed(seed: str) -> None:
    """Start ``chance`` and all serial numbers again."""
    chance.seed(seed)
    # The ranges of two tests lie far apart. All numbers have the same length, so they also sort correctly as text.
    start = chance.randrange(10**7, 9 * 10**7) * 1000
    for sequence in _sequences:
        sequence.last = start
