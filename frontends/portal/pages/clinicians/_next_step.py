"""Define the buttons "Next patient" and "Skip", which lead through a queue of patients."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from frontends.portal.forms import WHOLE_FORM, Form


@dataclass(frozen=True, slots=True)
class NextStep:
    """What a page offers after one patient of a queue."""

    title: str
    """The title of the queue's own page."""
    path: str
    """The queue's own page, to which the button is posted."""
    query: str = ""
    """The query that keeps the user in the queue on the pages of a request."""
    left: int | None = None
    """How many patients are left, or None if that is unknown."""
    name: str = ""
    """The next patient's name. It is empty at the end of the queue."""
    values: Mapping[str, object] = field(default_factory=dict)
    """The hidden inputs of the button. They name the patient, so that a double click cannot skip anyone."""
    note: str = ""
    """Why this patient is next, if that is not obvious."""


def explain_lost_click(form: Form) -> None:
    """Replace the advice to review one's entries for a queue's button that was clicked after the session had ended."""
    if form.errors and not form.is_posted:
        form.errors = {WHOLE_FORM: "Your session had ended, so your last click had no effect. You can continue below."}
