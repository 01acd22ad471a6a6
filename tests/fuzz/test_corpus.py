"""What a long search once found is handled right ever after (rule 46)."""

import random
from itertools import islice

import pytest

from tests.fuzz.files import handle, variants
from tests.fuzz.targets import TARGETS


@pytest.mark.parametrize(
    ("name", "place"), [(name, place) for name in TARGETS for place in range(len(TARGETS[name].seeds()))]
)
def test_every_kept_file_has_a_verdict(name: str, place: int) -> None:
    """Samples and corpus alike."""
    TARGETS[name].handle(TARGETS[name].seeds()[place])


def test_a_short_search_finds_nothing() -> None:
    """A few hundred variants of them, the same in every run."""
    for body in islice(variants(random.Random(20080701)), 300):
        handle(body)
