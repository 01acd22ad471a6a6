"""Declare who may send a kind of message. ``handlers.rights.check`` enforces it before the handler runs."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Final, Literal

Standing = Literal[
    "anyone", "applicant", "applicant_or_user", "holder", "active_holder", "holder_by_address", "user",
    "contact", "supervisor", "delegate", "reviewer", "investigator", "card_checker", "record_reader", "history_reader",
    "request_reader", "staff", "administrator", "programme_manager",
]  # fmt: skip
"""What the acting person must be at the moment when the message is handled."""

STANDINGS: Final[Mapping[Standing, str]] = MappingProxyType({
    "anyone": "anyone",
    "applicant": "the applicant",
    "applicant_or_user": "the applicant, and after the approval only while the account is active",
    "holder": "the user of an active or suspended account",
    "active_holder": "the user of an active account",
    "holder_by_address": "the user of an active or suspended account",
    "user": "the user of an active account",
    "contact": "the contact of a pharmacy, who needs no account but must not be suspended or revoked",
    "supervisor": "an active user whose role has delegates",
    "delegate": "an active delegate",
    "reviewer": "an active user who treats patients, or a linked delegate",
    "investigator": "an active user of law enforcement",
    "card_checker": "an active user of the marijuana registry",
    "record_reader": "an active user who may query patients, a linked delegate, or law enforcement with an open case",
    "history_reader": "an active user who may get histories, a linked delegate, or law enforcement with an open case",
    "request_reader": "an active user who still has the link or the case with which the request was made",
    "staff": "support staff or an administrator",
    "administrator": "an administrator",
    "programme_manager": "the program manager, or an administrator if the site names none",
})  # fmt: skip
"""Each standing in words, for the reference."""

Subject = Literal["account", "registration", "case", "request"]
"""What a decision is about. The message names it in the field ``<subject>_id``."""


@dataclass(frozen=True, slots=True)
class Rights:
    """Who may send a kind: the standing for each field with an acting person."""

    standings: Mapping[str, Standing]
    never_own: Subject | None = None
    """The message decides on this, so it must not be the acting person's own."""
    is_query: bool = False
    """The message asks for a patient's record, so a refusal is recorded (rules 24, 116)."""


def allow(*, never_own: Subject | None = None, is_query: bool = False, **standings: Standing) -> Rights:
    """Name each field with an acting person, and that person's standing. Without a field, the sender acts itself."""
    return Rights(MappingProxyType(standings), never_own, is_query)
