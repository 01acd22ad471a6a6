"""Several forms on one page, one for each step that a ticket or a case can take next."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any

from messages.message import Message
from workers.portal.fields import Field
from workers.portal.forms import Form
from workers.portal.request_context import Visit


@dataclass(frozen=True, slots=True)
class Step:
    """A message with its form. ``notice`` is what the user reads after it took effect."""

    model: type[Message]
    title: str
    fields: tuple[Field, ...]
    button: str
    notice: str


class Steps:
    """The forms of the steps that are possible now.

    A posted form is among them even if its step is no longer possible. So the second click of a double click gets the first
    answer, and a user who came too late keeps the text.
    """

    def __init__(self, visit: Visit, steps: Mapping[str, Step], possible: Collection[str]) -> None:
        self.offered = [
            (step, Form(visit, *step.fields, button=step.button, name=name))
            for name, step in steps.items()
            if name in possible or name == visit.posted.get("_form")
        ]

    async def send(self, **more: Any) -> str | None:
        """Send the posted form with more fields, and return its notice. Return None if no step took effect."""
        for step, form in self.offered:
            if await form.send(step.model, **more):
                return step.notice
        return None
