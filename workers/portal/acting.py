"""Name the person who acts. The workers believe the portal about this, so it comes from the session and from nowhere else."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from typing import Any, Final

from messages.message import Message
from messages.session import SignedIn

NAMED_BY_THE_FORM: Final = frozenset({
    "account.email_change_confirmed", "account.login_attempted", "account.password_reset",
    "account.password_reset_requested", "conduct.reported", "registration.email_verified", "registration.submitted",
    "registration.form_checked",
    "registration.verification_requested", "session.code_entered", "session.link_opened", "session.link_requested",
    "ticket.opened",
})  # fmt: skip
"""Anybody may send these. They carry their own proof, or they only cause an e-mail to the person whom they name."""
STAFF: Final = frozenset({"administer", "support"})


class NotAllowed(Exception):
    """The user of this session cannot be the one who acts."""


def with_acting_person(
    model: type[Message], fields: Mapping[str, Any], user: SignedIn | None, *, is_staff: bool, acting: str = ""
) -> dict[str, Any]:
    """Return the fields with the user as the acting person, whatever they said before.

    If a kind has several such fields, ``acting`` chooses one. By default it is the first that fits the user and the page.

    Raises:
        NotAllowed: nobody is signed in, or the user does not belong to the group.
    """
    if model.kind in NAMED_BY_THE_FORM or not model.acted_by:
        return dict(fields)
    if user is None:
        raise NotAllowed
    fitting = [name for name in ([acting] if acting else model.acted_by) if _value(model, name, user)]
    if not fitting:
        raise NotAllowed
    preferred = "administrators" if is_staff else "applicants" if user.holder == "applicant" else "account_holders"
    name = next((one for one in fitting if model.acted_by[one] == preferred), fitting[0])
    if "by" in model.model_fields:  # the other field names whom it is about
        return {**fields, "by": name, name: _value(model, name, user)}
    optional = {key for key in model.acted_by if not model.model_fields[key].is_required()}
    others = {key: value for key, value in fields.items() if key not in optional}
    return others | {name: _value(model, name, user)}


def _value(model: type[Message], name: str, user: SignedIn) -> str | None:
    """Return how this field names the user. None if it cannot."""
    if model.acted_by[name] == "administrators" and STAFF.isdisjoint(user.rights):
        return None
    if _is_address(model, name):
        return user.address if user.is_verified else None
    return user.id


@cache
def _is_address(model: type[Message], name: str) -> bool:
    """Tell an e-mail address from an id, which has a pattern."""
    schema = model.model_json_schema()["properties"][name]
    return not any("pattern" in one for one in schema.get("anyOf", [schema]))
