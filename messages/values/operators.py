"""Name the operator of a command in its messages, and in search audits (rule 60).

The name travels in the AMQP property ``app_id``, as in ``pmp-cli uid:1000 olga``. So a command needs no access to the database,
and the body of its message is the same as a portal's.
"""

import re
from typing import Final, NamedTuple

OPERATOR_PREFIX: Final = "operator:"
_COMMAND_APP_ID: Final = "pmp-cli"
_NAME_LENGTH_MAX: Final = 55
"""With its prefix, this fits into an account ID. In UTF-8, it also fits into the 255 bytes of an ``app_id``."""


class SendingOperator(NamedTuple):
    """The person who ran a command, as the command says."""

    name: str
    system_user: str


def build_app_id(name: str, system_user: str) -> str:
    """Return the ``app_id`` for the messages of this operator's command."""
    return f"{_COMMAND_APP_ID} {system_user} {_make_printable(name)}"


def parse_app_id(app_id: str) -> SendingOperator | None:
    """Return the operator, or None if no command sent the message. The commands of earlier releases name nobody."""
    program, _, operator = app_id.partition(" ")
    if program != _COMMAND_APP_ID:
        return None
    system_user, _, name = operator.partition(" ")
    return SendingOperator(_make_printable(name) or "unknown", _make_printable(system_user))


def _make_printable(text: str) -> str:
    return "".join(character if character.isprintable() else "?" for character in text[:_NAME_LENGTH_MAX]).strip()


def build_operator_id(name: str) -> str:
    """Return the ID under which an operator can be audited like an account."""
    return OPERATOR_PREFIX + re.sub(r"[^A-Za-z0-9._-]", "_", name[:_NAME_LENGTH_MAX])
