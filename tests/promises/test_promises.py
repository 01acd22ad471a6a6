"""In random stories, what the product has told its users stays true."""

from dataclasses import replace
from unittest.mock import patch

import pytest

from tests.promises.checks.reviews import a_completed_review_is_not_missed
from tests.promises.play import explain, play, play_seed
from tests.promises.sight import Sight
from tests.promises.steps import fills, patients, site
from tests.promises.stories import Step, invent_story
from tests.promises.world import open_world

pytestmark = pytest.mark.long

SEEDS = (
    *range(1, 31), 41, 49, 77, 102, 116, 177, 457, 822, 1148, 2330, 7064, 7720, 30441, 30602, 30909,
    60098, 60126, 60612, 60633, 70100, 70372, 70925, 80902, 90810, 100033, 110101, 140346, 180558,
    190234, 190293, 190858, 200506, 200556, 220251, 220429, 220531, 300509, 300906, 310013, 320505, 323422,
    401761, 402736, 403628, 800495, 330454, 2101088, 2200004,
)  # fmt: skip
"""Each of the later seeds has broken a promise in a way that the first thirty do not."""


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path) as opened:
        yield opened


@pytest.mark.release
@pytest.mark.parametrize("first", range(4))
async def test_no_story_breaks_a_promise(world, first):
    for seed in SEEDS[first::4]:
        for kind in await play_seed(world, seed):
            pytest.fail(f"Seed {seed} breaks {await explain(world, invent_story(seed), kind)}", pytrace=False)


async def test_a_broken_promise_is_noticed_and_its_story_shrinks(world):
    story = [
        Step(patients.search, detail="zip"),
        Step(fills.fill, no=1, drug="morphine"),
        Step(fills.fill, no=2, patient="William"),
        Step(site.wait, days=3),
    ]
    promises = [a_completed_review_is_not_missed]
    assert not await play(world, story, promises)
    with patch("store.reviews.reviews.insert"):  # The search is answered as usual, but no review is stored.
        (kind,) = await play(world, story, promises)
        _, *steps = (await explain(world, story, kind)).splitlines()
    assert [step.strip() for step in steps] == ["search()", "fill(no=1)"]


async def test_a_files_ignored_duplicate_does_not_hide_a_fill_that_a_search_could_show(world):
    await fills.fill(world, no=1, patient="namesake", prescriber="Benjamin", pharmacy="Oak", sex="U")
    await fills.fill(world, no=2, prescriber="Benjamin")
    own = world.diary.records[2]
    await fills.submit(world, (fills.NEW, replace(own, values=own.values | {"PAT19": "M"})))
    await world.project()
    await patients.search(world, patient="namesake", detail="zip")
    await fills.fill(world, no=3)
    await world.project()
    assert 3 in [record.no for record in await Sight(world).read_blamed_records()]
