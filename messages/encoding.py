"""Build a message from a sender's fields, and encode it as the body to publish."""

from collections.abc import Mapping
from types import MappingProxyType
from typing import TYPE_CHECKING, cast

from pydantic import ValidationError

from messages.envelope import ASAP, JSON
from messages.errors import FieldFault, Invalid, UnknownKind
from messages.field_faults import translate_validation_error
from messages.message import Message, find_model, is_sealed, kinds, sealed_fields
from messages.values.suggestions import ask_if_meant, suggest_names

if TYPE_CHECKING:  # Every client imports this module, and these two load half of all models.
    from messages.credential import CredentialRosterReceived
    from messages.dispensation import DispensationFileSubmitted

_LATER_FIELDS: Mapping[str, str] = MappingProxyType(
    {"dispenser.changed": "wrong_numbers", "history.request_decided": "takes_back", "import.licenses": "has_more"}
)
"""Fields that are sent only if they are true or not empty, because the workers of 0.7.0 reject them as unknown.

A new field needs no entry if its default is None.
"""


def build_message(kind: str, fields: Mapping[str, object]) -> Message:
    """Return the message with these fields, which may have JSON's types or Python's.

    Raises:
        UnknownKind: There is no kind with this name.
        Invalid: The fields do not fit the kind. The error names all fields at fault, but no values.
    """
    model = find_model(kind)
    if model is None:
        question = ask_if_meant(suggest_names(kind, kinds()))
        raise UnknownKind(f"There is no message type with this name. {question}".rstrip(), field="type")
    try:
        return model.model_validate(dict(fields))
    except ValidationError as error:
        raise translate_validation_error(error, model, dict(fields)) from None


def require_sealed(message: Message) -> None:
    """Raise ``Invalid`` if a password or token is in plain text."""
    for name in sealed_fields(type(message)):
        if (secret := getattr(message, name)) is not None and not is_sealed(secret):
            fault = FieldFault(field=name, code="not_sealed", text="is not sealed")
            raise Invalid(f"{name}: give the Publisher a sealing_key (see `pmp keys public`).", faults=(fault,))


def encode(message: Message) -> tuple[bytes, str]:
    """Return the body and its content type.

    Raises:
        Invalid: A password or token is in plain text.
    """
    require_sealed(message)
    if message.content_type == ASAP:
        return cast("DispensationFileSubmitted", message).body, ASAP
    later_field = _LATER_FIELDS.get(message.kind)
    omitted = {later_field} if later_field and not getattr(message, later_field) else None
    return message.model_dump_json(exclude_none=True, exclude=omitted).encode(), JSON


def list_client_bodies(message: Message) -> list[bytes]:
    """Return each body that a release of the client sends for a message, if they differ.

    A sender may be upgraded between a message and its retry, which is then still a duplicate.
    """
    if message.kind == "credential.roster_received":  # Before 0.9.0, the client sent each holder's default status.
        return [encode(_with_explicit_statuses(cast("CredentialRosterReceived", message)))[0]]
    if message.kind in _LATER_FIELDS:
        return [encode(message)[0], message.model_dump_json(exclude_none=True).encode()]
    return []


def _with_explicit_statuses(roster: CredentialRosterReceived) -> CredentialRosterReceived:
    """Mark each holder's status as set, so that a default status is serialized too."""
    holders = tuple(holder.model_copy(update={"status": holder.status}) for holder in roster.holders)
    return roster.model_copy(update={"holders": holders})
