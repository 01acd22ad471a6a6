"""The states of an account, and the words for reasons and credentials in emails (rules 20, 21)."""

from collections.abc import Mapping
from datetime import date
from types import MappingProxyType
from typing import Literal

State = Literal["active", "suspended", "revoked", "deactivated"]
Decision = Literal["suspended", "revoked", "deactivated", "reinstated"]

# The state of an account (left) after an administrator's decision (top). None: the decision is refused. A reinstated account is
# suspended, not active, if it lacks a credential (rule 21).
NEXT_ACCOUNT_STATE: Mapping[State, Mapping[Decision, State | None]] = MappingProxyType({
    "active":      {"suspended": "suspended", "revoked": "revoked", "deactivated": "deactivated", "reinstated": None},
    "suspended":   {"suspended": "suspended", "revoked": "revoked", "deactivated": "deactivated", "reinstated": "active"},
    "revoked":     {"suspended": None,        "revoked": None,      "deactivated": None,          "reinstated": "active"},
    "deactivated": {"suspended": None,        "revoked": "revoked", "deactivated": None,          "reinstated": "active"},
})  # fmt: skip

REASON_TEXTS: Mapping[str, str] = MappingProxyType({
    "agreement_breach": "Your use of the account violated the terms of use.",
    "policy_breach": "Your use of the account violated program policy.",
    "not_cooperating": "We have not received your response to an investigation or audit.",
    "credential_lost": "Our records show that a required license or registration is no longer active.",
    "on_request": "You requested that we close your account.",
    "left_profession": "Our records show that you have left the profession.",
    "not_eligible": "You are no longer eligible for access.",
    "other": "This decision was made by a program administrator.",
})  # fmt: skip
"""The text in emails for each reason of rule 20."""

CREDENTIAL_NAMES: Mapping[str, str] = MappingProxyType({
    "csp": "state controlled substance registration",
    "dea": "DEA registration",
    "license": "state license",
})  # fmt: skip
"""The name of each credential within a sentence of an email."""


def compute_lapse_date(status: str, expires_on: date | None, reported_on: date) -> date:
    """Return the first day on which a credential is not valid: the day it expires, or the day its end was reported (rule 21)."""
    until = expires_on or date.max
    return until if status == "active" else min(until, reported_on)
