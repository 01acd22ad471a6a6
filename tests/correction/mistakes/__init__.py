"""The mistakes, each with the remedy that the manual names.

A mistake is a function that changes a ``Story``. It adds the wrong step and the remedy to the faulty site, and calls
``expect_symptom`` to say where users see the mistake in between. To add one, put it into the ``MISTAKES`` of a module here.
To add a module, list it in ``FAMILIES``.
"""

from collections.abc import Callable, Mapping

from tests.correction.mistakes import (
    accounts,
    alerts,
    files,
    imports,
    licenses,
    mail,
    merges,
    programs,
    records,
    registry,
    sales,
    spellings,
)
from tests.correction.story import Story

Mistake = Callable[[Story], None]

FAMILIES: tuple[tuple[Mapping[str, Mistake], int], ...] = (
    (records.MISTAKES, 10),
    (files.MISTAKES, 2),
    (alerts.MISTAKES, 1),
    # The next three add searches, so they come before the mistakes that keep a user from searching.
    (merges.MISTAKES, 1),
    (spellings.TYPOS, 1),
    (spellings.PARTED_MERGES, 1),
    (accounts.MISTAKES, 1),
    (registry.MISTAKES, 1),
    (imports.MISTAKES, 1),
    (mail.MISTAKES, 1),
    (licenses.MISTAKES, 1),
    (sales.MISTAKES, 1),
    (programs.MISTAKES, 1),
)
"""The mistakes of each family by name, and how many of them happen in one story."""


def choose_mistakes(seed: int) -> dict[str, Mistake]:
    """Return the mistakes of a seed. Consecutive seeds take turns, so that a few of them cover all mistakes."""
    chosen = {}
    for mistakes, number in FAMILIES:
        names = list(mistakes)
        for turn in range(seed * number, (seed + 1) * number):
            name = names[turn % len(names)]
            chosen[name] = mistakes[name]
    return chosen
