"""Let Hypothesis choose the steps of stories, and shrink a story that fails."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Coroutine
from contextlib import AsyncExitStack, ExitStack
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Any

from hypothesis import HealthCheck, Phase, seed, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule, run_state_machine_as_test

from tests.access.cast import Account, Cast
from tests.access.checks import CHECKS, Subjects
from tests.access.opening import OPENING, open_story
from tests.access.site import AccessSite, run_sqlite_inline
from tests.access.steps import STEPS
from tests.access.steps.delays import finish_delivery, pause
from tests.access.steps.step import Step
from tests.access.story import Story
from tests.correction.site import StepFailed, open_site
from tests.helpers.databases import create_tables
from tests.helpers.postgres import Database
from tests.helpers.servers import fresh_database

_NAMES = list(dict.fromkeys(account.name for account in Cast().accounts))
_WEIGHTED_STEPS = [step for step in STEPS for _ in range(step.weight)]


class StoryFailed(AssertionError):
    """The site and the story disagree. The text is the story."""


class _Stories(RuleBasedStateMachine):
    """An instance plays one story on a new site."""

    def __init__(self, postgres: Database | None, played: Counter[str]) -> None:
        super().__init__()
        self._played, self._has_failed = played, False
        self._stack = stack = ExitStack()
        stack.enter_context(run_sqlite_inline())
        folder = Path(stack.enter_context(TemporaryDirectory()))
        url = stack.enter_context(fresh_database(postgres)) if postgres else str(create_tables(folder / "pmp.db"))
        self._runner, site_stack = stack.enter_context(asyncio.Runner()), AsyncExitStack()
        stack.callback(lambda: self._runner.run(site_stack.aclose()))
        self.story = Story(self._runner.run(site_stack.enter_async_context(open_site(url, folder, AccessSite))))

    @initialize(names=st.lists(st.sampled_from(_NAMES), min_size=2, max_size=2))
    def begin(self, names: list[str]) -> None:
        self.story.leads = {account for account in self.story.cast.accounts if account.name in names}
        self._run(open_story(self.story))

    def _draw_move(self) -> st.SearchStrategy[tuple[Step, Account]]:
        story = self.story
        leads = [
            account for account in story.cast.accounts if account in story.leads and account.stage.value != "ended"
        ]
        moves = [(step, account) for step in _WEIGHTED_STEPS for account in leads or [story.cast.ada]]
        return st.sampled_from(moves).filter(lambda move: bool(move[0].is_possible(story, move[1])))

    @rule(move=st.runner().flatmap(_draw_move), chance=st.randoms(use_true_random=False))
    def take_step(self, move: tuple[Step, Account], chance: Random) -> None:
        self.story.chance = chance
        self._run(_take_step(self.story, *move))
        self._played["steps"] += move[0] is not pause

    def teardown(self) -> None:
        with self._stack:
            if self.story.leads and not self._has_failed:
                self._run(_end(self.story))
                self._played["stories"] += bool(self.story.lines)

    def _run(self, part: Coroutine[Any, Any, None]) -> None:
        """Run a part of the story. After any error, the story is not played to its end."""
        self._has_failed = True
        try:
            self._runner.run(part)
        except StepFailed as problem:
            raise StoryFailed("\n".join((OPENING, *self.story.lines, f"But: {problem}"))) from None
        self._has_failed = False


async def _take_step(story: Story, step: Step, account: Account) -> None:
    story.subjects = {account, *story.cast.list_namesakes(account)}
    earlier_count = len(story.letters)
    await step.play(story, account)
    sent_kinds = {letter.envelope.kind for letter in list(story.letters.values())[earlier_count:]}
    assert sent_kinds >= {kind.kind for kind in step.kinds}, f"{step} does not send all that it declares."
    await _check(story, story.touched)


async def _end(story: Story) -> None:
    """Deliver and replay what is left, and check everyone."""
    story.chance = None
    for letter in story.list_letters("held up", "dead"):
        await finish_delivery(story, letter)
        await _check(story, story.touched)
    await _check(story, {*story.cast.accounts, *story.cast.pharmacies.values()})


async def _check(story: Story, subjects: Subjects) -> None:
    """Let the site finish its work, and then run the checks."""
    await story.settle()
    problems = [problem for check in CHECKS for problem in await check(story, subjects)]
    if problems:
        raise StepFailed(" ".join(problems))
    story.touched.clear()


def play_stories(
    count: int, *, random_seed: int, steps: int = 40, postgres: Database | None = None, shrinks: bool = True
) -> Counter[str]:
    """Play stories until one fails, and return how many stories and steps were played.

    Raises:
        StoryFailed: the site and a story disagree.
    """
    played = Counter[str]()
    options = settings(
        max_examples=count,
        stateful_step_count=steps + 1,  # The opening counts too.
        phases=(Phase.generate, Phase.shrink) if shrinks else (Phase.generate,),
        database=None,
        derandomize=False,
        deadline=None,
        report_multiple_bugs=False,
        suppress_health_check=list(HealthCheck),
    )
    run_state_machine_as_test(seed(random_seed)(lambda: _Stories(postgres, played)), settings=options)
    return played
