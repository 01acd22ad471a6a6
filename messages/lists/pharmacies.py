"""The rows of the list ``pharmacies``."""

from __future__ import annotations

from messages.history_report import Shown


class OwnPharmacy(Shown):
    """A dispenser whose contact is the reader.

    ``allows_sender`` says whether the sender who asks may report for it (rule 61).
    """

    dispenser: str
    name: str
    allows_sender: bool
