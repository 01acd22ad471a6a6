"""Notice that a record has changed between showing a form and receiving it.

For example, Ann opens "Suspend account", and then Bob suspends that account. Ann's form posts, in the hidden input
``_shown``, a fingerprint of each record that her page had read. The page reads the account again, and its fingerprint
differs. So ``Form`` sends nothing, and Ann gets the form back with Bob's values.

The workers still check each message against the current state, because it can wait in a queue.
"""

from collections.abc import Mapping
from hashlib import sha256
from typing import Any, Final
from urllib.parse import parse_qsl

from pydantic_core import to_json

from frontends.portal.form_data import FormData
from messages.list import ListedRegistration
from messages.lists.accounts import ListedAccount
from messages.lists.dispensers import ListedDispenser
from messages.lists.pharmacies import OwnPharmacy
from messages.lists.programme import ListedProgramme

_BOOKKEEPING: Final[Mapping[type, Any]] = {
    ListedAccount: {
        "last_used_on": True,
        "password_expires_on": True,
        "credentials": {"__all__": {"source", "listed_on"}},
    },
    ListedDispenser: {
        "last_report_on", "covered_to", "missing_from", "days_overdue", "gaps", "zero_report_days", "open_errors",
        "closings", "daily_fills", "last_filled_on", "postponed_days",
    },
    ListedProgramme: set(ListedProgramme.model_fields),
    ListedRegistration: {"cursor"},
    OwnPharmacy: set(OwnPharmacy.model_fields),
}  # fmt: skip
"""The fields that change in daily use or with the settings, and outdate no form. Each is a pydantic ``exclude``."""


def fingerprint(value: object) -> str:
    """Return a short text that changes when a record or other value does, except in its bookkeeping."""
    return sha256(to_json(value, exclude=_BOOKKEEPING.get(type(value)))).hexdigest()[:16]


def read_fingerprints(form: FormData) -> dict[str, str]:
    """Return the fingerprints that a form has posted, by name."""
    # A form's own input comes first. Any other was carried along from an earlier step.
    return dict(parse_qsl(next(iter(form.texts.getlist("_shown")), "")))
