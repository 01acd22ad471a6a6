"""In random stories about accounts, access and tasks change only for a reason that the story gave."""

import pytest

from messages.message import kinds
from tests.access.play import play_story
from tests.access.steps import FAMILIES, REASONS, STEPS


def test_each_message_type_has_either_a_step_or_a_reason():
    played = {kind.kind for step in STEPS for kind in step.kinds if kind.family in FAMILIES}
    assert played | REASONS.keys() == {name for name, kind in kinds().items() if kind.family in FAMILIES}
    assert played.isdisjoint(REASONS)


@pytest.mark.release
@pytest.mark.long
@pytest.mark.parametrize("seed", range(1, 41))
def test_a_story_on_sqlite(seed):
    play_story(seed)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(41, 45))
def test_a_story_on_postgres(seed, postgres):
    play_story(seed, postgres=postgres)
