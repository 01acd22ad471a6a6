"""Declare the steps from which stories are made."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from messages.message import Message
from tests.access.cast import Account
from tests.access.story import Story

Play = Callable[[Story, Account], Awaitable[None]]
Condition = Callable[[Story, Account], object]


@dataclass(frozen=True, slots=True, repr=False)
class Step:
    play: Play
    kinds: tuple[type[Message], ...]
    is_possible: Condition
    weight: int

    def __repr__(self) -> str:
        return self.play.__name__


def step(*kinds: type[Message], when: Condition, weight: int = 1) -> Callable[[Play], Step]:
    """Make a function a step, which can happen to an account ``when`` the condition holds.

    The step must send each of the ``kinds`` every time. A step with twice the ``weight`` is chosen twice as often.
    """
    return lambda play: Step(play, kinds, when, weight)


def always(story: Story, account: Account) -> bool:
    return True


def is_applicant(story: Story, account: Account) -> bool:
    return account.is_applicant


def is_open(story: Story, account: Account) -> bool:
    return account.is_open


def is_active(story: Story, account: Account) -> bool:
    return account.is_active
