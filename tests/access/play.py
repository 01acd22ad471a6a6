"""Let Hypothesis choose the steps of stories, and shrink a story that fails."""

import asyncio
from collections.abc import Coroutine
from contextlib import AsyncExitStack, ExitStack
from itertools import combinations_with_replacement
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Any
from unittest.mock import patch

from hypothesis import HealthCheck, Phase, assume, seed, settings
from hypothesis import strategies as st
from hypothesis.internal.conjecture import providers
from hypothesis.internal.constants_ast import Constants
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule, run_state_machine_as_test

from tests.access.cast import Account, Cast
from tests.access.checks import run_checks
from tests.access.opening import OPENING, open_story
from tests.access.site import AccessSite
from tests.access.steps import STEPS
from tests.access.steps.delays import finish_delivery
from tests.access.steps.step import Step
from tests.access.story import Story, Subjects
from tests.correction.site import StepFailed, open_site
from tests.helpers.databases import create_tables
from tests.helpers.inline_sqlite import run_sqlite_inline
from tests.helpers.postgres import Database
from tests.helpers.servers import fresh_database

_NAMES = list(dict.fromkeys(account.name for account in Cast().accounts))
_WEIGHTED_STEPS = [step for step in STEPS for _ in range(step.weight)]


class StoryFailed(AssertionError):
    """The site and the story disagree. The text is the story."""


class _Stories(RuleBasedStateMachine):
    """An instance plays one story on a new site."""

    def __init__(self, postgres: Database | None) -> None:
        super().__init__()
        self._postgres, self._stack, self._can_continue = postgres, ExitStack(), False

    @initialize(names=st.sampled_from([(), *combinations_with_replacement(_NAMES, 2)]))
    def begin(self, names: tuple[str, ...]) -> None:
        assume(names)  # Hypothesis always begins with its simplest example, which must not count as a story.
        self.story = Story(self._open_site())
        self.story.leads = {account for account in self.story.cast.accounts if account.name in names}
        self._run(open_story(self.story))
        self._run(_check(self.story, ()))

    def _open_site(self) -> AccessSite:
        enter = self._stack.enter_context
        enter(run_sqlite_inline())
        folder = Path(enter(TemporaryDirectory()))
        url = enter(fresh_database(self._postgres)) if self._postgres else str(create_tables(folder / "pmp.db"))
        self._runner, site_stack = enter(asyncio.Runner()), AsyncExitStack()
        self._stack.callback(lambda: self._runner.run(site_stack.aclose()))
        return self._runner.run(site_stack.enter_async_context(open_site(url, folder, AccessSite)))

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

    def teardown(self) -> None:
        with self._stack:
            if self._can_continue:
                self._run(_end(self.story))

    def _run(self, part: Coroutine[Any, Any, None]) -> None:
        """Run a part of the story. After any error, the story is not played to its end."""
        self._can_continue = False
        try:
            self._runner.run(part)
        except StepFailed as problem:
            raise StoryFailed("\n".join((OPENING, *self.story.lines, f"But: {problem}"))) from None
        self._can_continue = True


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
    await story.read_replies()
    await story.site.empty_outbox()
    await _check(story, {*story.cast.accounts, *story.cast.pharmacies.values()})


async def _check(story: Story, subjects: Subjects) -> None:
    """Let the site finish its work, and then run the checks."""
    await story.settle()
    await run_checks(story, subjects)


def play_story(number: int, *, steps: int = 40, postgres: Database | None = None, shrinks: bool = True) -> None:
    """Play the story that has this seed.

    Each story is a Hypothesis run of its own. In one long run, half of the examples would be nearly empty or variations.

    Raises:
        StoryFailed: the site and the story disagree.
    """
    options = settings(
        max_examples=1,
        stateful_step_count=steps + 1,  # The opening counts too.
        phases=(Phase.generate, Phase.shrink) if shrinks else (Phase.generate,),
        database=None,
        derandomize=False,
        deadline=None,
        report_multiple_bugs=False,
        suppress_health_check=list(HealthCheck),
    )
    # Hypothesis would draw the literals of our own modules too, so that any edit would change a seed's story.
    with patch.object(providers, "_get_local_constants", Constants):
        run_state_machine_as_test(seed(number)(lambda: _Stories(postgres)), settings=options)
