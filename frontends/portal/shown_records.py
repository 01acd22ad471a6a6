"""Notice that a record has changed between showing a form and receiving it.

For example, Ann opens "Suspend account", and then Bob suspends that account. Ann's form posts, in the hidden input
``_shown``, a fingerprint of the account's status, on which it depends, and of each field's initial text. The page reads the
account again, and the status differs. So ``Form`` sends nothing, and Ann gets the form back with Bob's values.

The workers still check each message against the current state, because it can wait in a queue.
"""

from hashlib import sha256
from urllib.parse import parse_qsl

from pydantic_core import to_json

from frontends.portal.form_data import FormData


def fingerprint(value: object) -> str:
    """Return a short text that changes when a record or other value does."""
    return sha256(to_json(value)).hexdigest()[:16]


def record_key(name: str) -> str:
    """Return the key in ``_shown`` of anything but a field."""
    return f"record.{fingerprint(name)}"


def read_fingerprints(form: FormData) -> dict[str, str]:
    """Return the fingerprints that a form has posted, by name."""
    # A form's own input comes first. Any other was carried along from an earlier step.
    return dict(parse_qsl(next(iter(form.texts.getlist("_shown")), "")))
