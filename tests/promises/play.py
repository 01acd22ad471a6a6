"""Play a story, check the promises, and shrink a story that breaks one."""

import traceback
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, NamedTuple

from tests.promises.checks import Promise, alerts, forms, pharmacies, rejections, reports, reviews, unchanged
from tests.promises.sight import Sight
from tests.promises.stories import Step, invent_story
from tests.promises.world import World

_PROMISES = (
    *reports.PROMISES,
    *forms.PROMISES,
    *reviews.PROMISES,
    *alerts.PROMISES,
    *pharmacies.PROMISES,
    *rejections.PROMISES,
)


class Kind(NamedTuple):
    """The way in which a promise broke. A story shrinks only as long as this stays the same."""

    promise: Promise | None
    """None if a step raised an exception."""
    symptom: str

    def __str__(self) -> str:
        return f"{self.promise.__name__ if self.promise else 'a step'}: {self.symptom}"


async def play_seed(world: World, seed: int) -> dict[Kind, Any]:
    """Play a seed's story. The promises in ``unchanged.py`` read everything twice, so the seeds take turns with them."""
    in_turn = unchanged.PROMISES[seed % len(unchanged.PROMISES)]
    return await play(world, invent_story(seed), [*_PROMISES, in_turn])


async def play(world: World, story: Sequence[Step], promises: Sequence[Promise]) -> dict[Kind, Any]:
    """Return a detail about each kind of broken promise. The world is left as it was."""
    broken: dict[Kind, Any] = {}
    with world.fork():
        try:
            for step in story:
                await step(world)
                await world.project()
        except Exception as error:  # noqa: BLE001 (The story that causes it must shrink, too.)
            return {Kind(None, type(error).__name__): traceback.format_exc()}
        sight = Sight(world)
        for promise in promises:
            try:
                async for symptom, detail in promise(world, sight):
                    broken.setdefault(Kind(promise, symptom), detail)
            except Exception as error:  # noqa: BLE001
                broken[Kind(promise, type(error).__name__)] = traceback.format_exc()
    return broken


async def explain(world: World, story: list[Step], kind: Kind) -> str:
    """Return how a promise breaks, and then the shrunk story, with one step in each line."""
    promises = [kind.promise] if kind.promise else []

    async def fails(candidate: Sequence[Step]) -> bool:
        return kind in await play(world, candidate, promises)

    story = await _shrink(story, fails)
    detail = (await play(world, story, promises))[kind]
    return "\n    ".join([f"{kind} ({detail})", *map(_format_step, story)])


async def _shrink(story: list[Step], fails: Callable[[list[Step]], Awaitable[bool]]) -> list[Step]:
    """Delete steps, then arguments, and then steps again, for as long as the story still fails."""
    for size in (8, 4, 2, 1):
        story = await _delete_steps(story, size, fails)
    for position in range(len(story)):
        for name in sorted(story[position].keywords.keys() - {"no"}):  # A record's number has no default.
            step = story[position]
            plainer = Step(step.func, **{other: value for other, value in step.keywords.items() if other != name})
            if await fails(candidate := [*story[:position], plainer, *story[position + 1 :]]):
                story = candidate
    return await _delete_steps(story, 1, fails)


async def _delete_steps(story: list[Step], size: int, fails: Callable[[list[Step]], Awaitable[bool]]) -> list[Step]:
    for start in reversed(range(0, len(story), size)):
        if await fails(candidate := story[:start] + story[start + size :]):
            story = candidate
    return story


def _format_step(step: Step) -> str:
    arguments = ", ".join(f"{name}={value!r}" for name, value in step.keywords.items())
    return f"{step.func.__name__}({arguments})"
