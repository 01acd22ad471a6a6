"""Fill in the acting user of a message. The workers trust the portal about this, so it comes only from the session.

The ``acted_by`` of a message class maps each field that can name the acting user to the group that the user must belong to.
"""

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
    candidate_fields = [acting] if acting else model.acted_by
    usable_fields = [name for name in candidate_fields if _identify_user(model, name, user)]
    if not usable_fields:
        raise NotAllowed
    if is_staff:
        preferred_group = "administrators"
    elif user.holder == "applicant":
        preferred_group = "applicants"
    else:
        preferred_group = "account_holders"
    name = next((field for field in usable_fields if model.acted_by[field] == preferred_group), usable_fields[0])
    if "by" in model.model_fields:  # "by" says which field is the actor; the other one is the subject
        return {**fields, "by": name, name: _identify_user(model, name, user)}
    optional = {key for key in model.acted_by if not model.model_fields[key].is_required()}
    others = {key: value for key, value in fields.items() if key not in optional}
    return others | {name: _identify_user(model, name, user)}


def _identify_user(model: type[Message], name: str, user: SignedIn) -> str | None:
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
    return not any("pattern" in variant for variant in schema.get("anyOf", [schema]))
