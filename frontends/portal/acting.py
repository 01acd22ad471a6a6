"""Fill in the acting user of a message from the session.

The workers (the back end) trust the portal about who acts, so the value never comes from a form. The ``acted_by``
attribute of a message class maps each field that can name the acting user to the group that the user must belong to,
for example ``{"administrator": "administrators"}``.
"""

from collections.abc import Mapping
from functools import cache
from typing import Any, Final

from messages.message import Message
from messages.session import SignedIn

PUBLIC_MESSAGE_KINDS: Final = frozenset({
    "account.email_change_confirmed", "account.login_attempted", "account.password_reset",
    "account.password_reset_requested", "conduct.reported", "registration.email_verified", "registration.submitted",
    "registration.form_checked",
    "registration.verification_requested", "session.code_entered", "session.link_opened", "session.link_requested",
    "ticket.opened",
})  # fmt: skip
"""Message types that anybody may send. They carry their own credentials, or only cause an email to the person named."""
STAFF_RIGHTS: Final = frozenset({"administer", "support"})
"""The permissions of administrators and support staff."""


class NotAllowed(Exception):
    """The user of this session may not perform the action."""


def add_acting_user(
    model: type[Message], fields: Mapping[str, Any], user: SignedIn | None, *, is_staff: bool, acting: str = ""
) -> dict[str, Any]:
    """Return the message fields with the user as the actor, replacing any value that the caller supplied.

    If the message has several actor fields, ``acting`` names the one to use. The default is the first that fits both
    the user and the page. ``is_staff`` says whether the page is for administrators or support staff.

    Raises:
        NotAllowed: nobody is signed in, the message needs an administrator and the user is not one, or it needs a
            verified address and the user has none. The back end's rights check decides about the other groups.
    """
    if model.kind in PUBLIC_MESSAGE_KINDS or not model.acted_by:
        return dict(fields)
    if user is None:
        raise NotAllowed
    actor_field = _choose_actor_field(model, user, is_staff=is_staff, acting=acting)
    actor = _identify_user(model, actor_field, user)
    if "by" in model.model_fields:
        # Such a message names two people. "by" says which field is the actor, and the other one is the subject.
        return {**fields, "by": actor_field, actor_field: actor}
    # Drop any other actor that the caller supplied. A required field stays, because the message is invalid without it.
    optional_actor_fields = {name for name in model.acted_by if not model.model_fields[name].is_required()}
    other_fields = {name: value for name, value in fields.items() if name not in optional_actor_fields}
    return other_fields | {actor_field: actor}


def _choose_actor_field(model: type[Message], user: SignedIn, *, is_staff: bool, acting: str) -> str:
    """Return the first field in which the user can act, preferring the page's group. Raise ``NotAllowed`` if there is none."""
    candidate_fields = [acting] if acting else model.acted_by
    usable_fields = [name for name in candidate_fields if _identify_user(model, name, user)]
    if not usable_fields:
        raise NotAllowed
    preferred_group = _choose_preferred_group(user, is_staff=is_staff)
    preferred_fields = [name for name in usable_fields if model.acted_by[name] == preferred_group]
    return (preferred_fields or usable_fields)[0]


def _choose_preferred_group(user: SignedIn, *, is_staff: bool) -> str:
    if is_staff:
        return "administrators"
    if user.holder == "applicant":  # The user has a pending registration and no account yet.
        return "applicants"
    return "account_holders"


def _identify_user(model: type[Message], name: str, user: SignedIn) -> str | None:
    """Return the user's email address or ID, whichever the field takes, or None if the user cannot act in this field."""
    if model.acted_by[name] == "administrators" and STAFF_RIGHTS.isdisjoint(user.rights):
        return None
    if _is_address(model, name):
        return user.address if user.is_verified else None
    return user.id


@cache
def _is_address(model: type[Message], name: str) -> bool:
    """Return whether a field takes an email address. The schema of an ID field has a pattern instead."""
    schema = model.model_json_schema()["properties"][name]
    return not any("pattern" in variant for variant in schema.get("anyOf", [schema]))
