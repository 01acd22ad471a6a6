"""Parts of the rows of the lists ``registration`` and ``registrations``."""

from typing import Literal

from messages.history_report import Shown

WarningCode = Literal["not_valid", "open_account", "open_registration", "closed_account", "own_closed_account"]


class Need(Shown):
    """A requirement that a registration does not meet yet. ``field`` and ``code`` are as in the error ``not_ready``."""

    field: str
    code: str
    text: str


class FormWarning(Shown):
    """A warning for the administrator about a value on the form (rule 3).

    ``other_id`` is the account or registration that has or had the same identifier. ``open_account`` blocks the approval,
    and ``closed_account`` requires ``numbers_confirmed``. ``not_valid`` is a value that is impossible, differs from the
    state's license list (rule 6), or would replace a number under a sanction. It also marks a resident's missing NPI.
    The applicant's own account, open or barred, has ``own_closed_account``, and a rejected registration has
    ``open_registration``, even without a common number.
    """

    field: str
    code: WarningCode
    text: str
    other_id: str | None = None
