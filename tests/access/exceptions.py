"""The rules by which access may differ from the story's last decision. Any other difference fails the test."""

from __future__ import annotations

from datetime import date, datetime, timedelta
from typing import TYPE_CHECKING

from tests.simulation.story.script import ZONE

if TYPE_CHECKING:
    from tests.access.credentials import Statement


def is_too_weak(later: Statement, earlier: Statement) -> bool:
    """Rule 21: Some statements about a credential do not replace an earlier one."""
    if later.source == "undated list":
        return True
    if earlier.source == "administrator" and later.source == "list" and not later.is_sanction:
        return later.as_of.astimezone(ZONE).date() <= earlier.as_of.astimezone(ZONE).date()
    if not earlier.is_sanction:
        return False
    is_list_behind = later.source == "list" and later.as_of < earlier.as_of + timedelta(days=7)
    return later.is_lapse or later.source == "administrator" or (is_list_behind and earlier.source == "message")


def does_expiration_await_a_list(statement: Statement) -> bool:
    """Rule 21: An expiration date from a list neither suspends nor reinstates until a later list confirms it."""
    return statement.source != "message"


def has_password_expired(set_on: date, today: date) -> bool:
    """Rules 32 and 35: A password expires after 90 days. That prevents signing in, and nothing else."""
    return today >= set_on + timedelta(days=90)


def has_link_expired(sent_at: datetime, now: datetime) -> bool:
    """Rule 22: The link that confirms a new email address works for a day."""
    return now >= sent_at + timedelta(hours=24)


def may_registration_have_expired(applied_on: date, today: date) -> bool:
    """Rule 12: An incomplete registration expires after 30 days."""
    return today >= applied_on + timedelta(days=30)
