"""Declare who may send each type of message. ``handlers.rights.check`` enforces this before the handler runs.

The acting person is the user on whose behalf a message is sent. A standing is the role or state that this person must
have.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Final, Literal

Standing = Literal[
    "anyone", "applicant", "applicant_or_user", "holder", "active_holder", "holder_by_address", "user",
    "contact", "supervisor", "delegate", "reviewer", "investigator", "card_checker", "record_reader", "history_reader",
    "request_reader", "staff", "administrator", "programme_manager",
]  # fmt: skip
"""The role that the acting person must have when the message is handled."""

STANDINGS: Final[Mapping[Standing, str]] = MappingProxyType({
    "anyone": "anyone",
    "applicant": "the applicant",
    "applicant_or_user": "the applicant (after approval, only while the account is active)",
    "holder": "the user of an active or suspended account",
    "active_holder": "the user of an active account",
    "holder_by_address": "the user of an active or suspended account",
    "user": "the user of an active account",
    "contact": "a pharmacy contact, who does not need an account but must not be suspended or revoked",
    "supervisor": "an active user whose role can have delegates",
    "delegate": "an active delegate",
    "reviewer": "an active user who treats patients, or a linked delegate",
    "investigator": "an active law enforcement user",
    "card_checker": "an active medical marijuana registry user",
    "record_reader": "an active user who can search for patients, a linked delegate, or law enforcement with an open case",
    "history_reader": "an active user who can request patient reports, a linked delegate, or law enforcement with an open case",
    "request_reader": "an active user who still has the delegate relationship or the case under which the request was made",
    "staff": "support staff or an administrator",
    "administrator": "an administrator",
    "programme_manager": "the program manager, or an administrator if no program manager is configured",
})  # fmt: skip
"""The description of each standing, for the reference documentation."""

Subject = Literal["account", "registration", "case", "request"]
"""What a decision is about. The message names it in the field ``<subject>_id``."""


@dataclass(frozen=True, slots=True)
class Rights:
    """Who may send a message type. ``required_roles`` has the required role for each field that identifies an acting person."""

    required_roles: Mapping[str, Standing]
    never_own: Subject | None = None
    """The subject of the decision. Nobody may decide on their own account, registration, case or request."""
    is_query: bool = False
    """The message requests a patient's record, so a denial is recorded (rules 24, 116)."""


def allow(*, never_own: Subject | None = None, is_query: bool = False, **required_roles: Standing) -> Rights:
    """Build ``Rights`` from keywords such as ``decided_by="administrator"``. Without any, the sender acts on its own behalf."""
    return Rights(MappingProxyType(required_roles), never_own, is_query)
