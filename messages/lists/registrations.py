"""Parts of the rows of the lists ``registration`` and ``registrations``."""

from __future__ import annotations

from typing import Literal

from messages.history_report import Shown

WarningCode = Literal["not_valid", "open_account", "open_registration", "closed_account", "own_closed_account"]


class Need(Shown):
    """Something that a registration lacks. ``field`` and ``code`` are those of the refusal ``not_ready``."""

    field: str
    code: str
    text: str


class FormWarning(Shown):
    """What an administrator must know about a value on the form. ``other_id`` has or had the same number (rule 3).

    ``open_account`` prevents the approval. ``closed_account`` needs ``numbers_confirmed``.
    """

    field: str
    code: WarningCode
    text: str
    other_id: str | None = None
