"""Decide whose turn it is on a help desk ticket. The dashboard, the daily email and the ticket pages all use this rule."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Protocol, TypeVar


class _HasAct(Protocol):
    @property
    def act(self) -> str: ...


_Step = TypeVar("_Step", bound=_HasAct)


def select_unanswered(steps: Iterable[_Step]) -> list[_Step]:
    """Return the steps in a ticket's history that await a response, oldest first. If there are any, it is the staff's turn.

    Only writing to the requester ends their turn. Assigning, escalating or recategorizing the ticket does not.
    """
    unanswered: list[_Step] = []
    for step in steps:
        if step.act in ("opened", "reopened", "reply_received"):
            unanswered.append(step)
        elif step.act in ("answered", "resolved"):
            unanswered.clear()
    return unanswered
