"""Show several forms on one page, one for each action that a help desk ticket or a complaint allows next."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any

from frontends.portal.fields import Field
from frontends.portal.forms import Form
from frontends.portal.request_context import RequestContext
from messages.message import Message


@dataclass(frozen=True, slots=True)
class Step:
    """One action: its message class and its form. ``notice`` is the confirmation that the user sees afterward."""

    model: type[Message]
    title: str
    fields: tuple[Field, ...]
    button: str
    notice: str


class Steps:
    """The forms of the steps that are possible now.

    A posted form is included even if its step is no longer possible. That way, the second click of a double click gets
    the same reply as the first, and a user who came too late does not lose the text. ``depends_on`` has the
    argument of that name for each step's form. Every step also depends on being possible.
    """

    def __init__(
        self,
        visit: RequestContext,
        steps: Mapping[str, Step],
        possible: Collection[str],
        depends_on: Mapping[str, Mapping[str, object]],
    ) -> None:
        self.offered: list[tuple[Step, Form]] = []
        for name, step in steps.items():
            if name in possible or name == visit.posted.get("_form"):
                dependencies = {"the status": name in possible, **depends_on.get(name, {})}
                self.offered.append(
                    (step, Form(visit, *step.fields, button=step.button, name=name, depends_on=dependencies))
                )

    async def send(self, **more: Any) -> str | None:
        """Send the posted form with more fields, and return its notice. Return None if no step took effect."""
        for step, form in self.offered:
            if await form.send(step.model, **more):
                return step.notice
        return None
