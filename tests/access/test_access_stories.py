"""In random stories about accounts, access and tasks change only for a reason that the story gave."""

from __future__ import annotations

import pytest

from messages.message import kinds
from tests.access.play import play_stories
from tests.access.steps import FAMILIES, REASONS, STEPS


def test_each_message_type_has_either_a_step_or_a_reason():
    played = {kind.kind for step in STEPS for kind in step.kinds if kind.family in FAMILIES}
    assert played | REASONS.keys() == {name for name, kind in kinds().items() if kind.family in FAMILIES}
    assert played.isdisjoint(REASONS)


def test_a_few_stories():
    assert play_stories(10, random_seed=1)["steps"] > 200


@pytest.mark.long
def test_more_stories():
    assert play_stories(40, random_seed=2)["steps"] > 1000


@pytest.mark.long
def test_stories_on_postgres(postgres):
    assert play_stories(8, random_seed=3, postgres=postgres)["steps"] > 150
