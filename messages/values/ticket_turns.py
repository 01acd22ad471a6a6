"""Decide whose turn it is on a help desk ticket. The dashboard, the daily email and the ticket pages all use this rule."""

from collections.abc import Iterable
from typing import Protocol


class _HasAct(Protocol):
    @property
    def act(self) -> str: ...


def select_unanswered[Step: _HasAct](steps: Iterable[Step]) -> list[Step]:
    """Return the steps in a ticket's history that await a response, oldest first. If there are any, it is the staff's turn.

    Only writing to the requester ends their turn. Assigning, escalating or recategorizing the ticket does not.
    """
    unanswered: list[Step] = []
    for step in steps:
        if step.act in ("opened", "reopened", "reply_received"):
            unanswered.append(step)
        elif step.act in ("answered", "resolved"):
            unanswered.clear()
    return unanswered
