"""The rules by which access may differ from the story's last decision. Any other difference fails the test.

A rejected message decides nothing. If it was delayed, it may be rejected because things have changed since it was written, for
example because its sender's account is closed by now. Only ``superseded`` needs a later decision on the same value.
"""

from collections.abc import Iterable, Mapping
from datetime import date, datetime, timedelta
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from tests.access.credentials import Statement

CONTACT_TASKS = "pharmacies-whose-contact-has-lost-access-or-changed-address"


def is_too_weak(later: Statement, earlier: Statement) -> bool:
    """Rule 21: Some statements about a credential do not replace an earlier one."""
    if later.source == "undated list":
        return True
    if earlier.source == "administrator":
        return later.source == "list" and later.day <= earlier.day and not later.is_sanction
    if not earlier.is_sanction:
        return False
    if later.source == "list":
        return earlier.source == "message" and later.as_of < earlier.as_of + timedelta(days=7)
    return later.source == "administrator" or (later.is_active and later.is_ambiguous and earlier.names_account)


def is_row_discarded(statement: Statement, on_file: Statement) -> bool:
    """Rule 21: A list that gave way to a sanction or a renewal is not applied afterward, whichever message arrives late."""
    is_newer_row = statement.source == "list" and statement.as_of > on_file.as_of
    return is_newer_row and (
        is_too_weak(statement, on_file) if on_file.is_sanction else _lacks_renewal(statement, on_file)
    )


def _lacks_renewal(row: Statement, on_file: Statement) -> bool:
    is_fresh = on_file.source == "message" and on_file.is_active and row.as_of < on_file.as_of + timedelta(days=7)
    return is_fresh and not row.is_sanction and (row.last_valid_on or date.max) < (on_file.last_valid_on or row.day)


def is_date_too_late(statement: Statement, newer: Iterable[Statement], on_file: Statement) -> bool:
    """Rule 21: An older list does not replace the expiration date that a newer row without one has kept."""
    if statement.source != "list":
        return False
    is_listed_as_active = on_file.is_active and any(row.source == "list" and row.status == "active" for row in newer)
    has_ended = statement.is_sanction or statement.status == "lapsed"
    return (has_ended and is_listed_as_active) or (statement.as_of < on_file.as_of and on_file.has_inherited_date)


def is_end_of_sanction_forgotten(late: Statement, newer: Iterable[Statement], on_file: Statement) -> bool:
    """Rule 21: A late sanction counts if the credential has lapsed since, although a list in between showed it as valid."""
    is_ended_by_message = on_file.source != "message" and any(other.source == "message" for other in newer)
    return late.is_sanction and late.source != "undated list" and on_file.is_lapse and not is_ended_by_message


def does_expiration_await_a_list(statement: Statement) -> bool:
    """Rule 21: An expiration date from a list neither suspends nor reinstates until a later list confirms it."""
    return statement.source != "message"


def has_password_expired(set_on: date, today: date) -> bool:
    """Rules 32 and 35: A password expires after 90 days. That prevents signing in, and nothing else."""
    return today >= set_on + timedelta(days=90)


def has_link_expired(sent_at: datetime, now: datetime) -> bool:
    """Rule 22: The link that confirms a new email address works for a day."""
    return now >= sent_at + timedelta(hours=24)


def may_have_expired(began_on: date, today: date) -> bool:
    """Rules 12 and 97: An incomplete registration or role change, a link request and an approval expire after 30 days."""
    return today >= began_on + timedelta(days=30)


def may_assume_password(template: str) -> bool:
    """Rules 35 and 130: Other emails tell an active user to set a password. Only a reinstated user may have missed them."""
    return template != "account.reinstated"


def is_needed_while_suspended(template: str) -> bool:
    """Rules 12, 97 and 125: A suspended user still learns what becomes of a request, and is warned of a new address."""
    about_requests = ("account.change_incomplete", "delegate.link_decided", "delegate.link_pending", "history.decided")
    return template in (*about_requests, "account.email_change_started")


def is_for_barred_contact(template: str) -> bool:
    """Rule 47: A pharmacy's emails continue to a contact who has lost access, while administrators have a task about that."""
    return template.startswith("submission.")


def counts_although_rejected(kind: str, body: Mapping[str, Any], code: str) -> bool:
    """Rule 20: A withdrawal that finds nothing to withdraw still supersedes an earlier message that would grant access."""
    codes = ("not_possible", "not_linked", "nothing_asked", "case_not_open", "no_factor")
    is_grant = kind in ("account.reinstated", "account.renewal_recorded") or body.get("decision") == "approve"
    return code in codes and not is_grant


def is_row_superseded(kind: str, code: str | None) -> bool:
    """Rule 130: A row of an extract gives way as a whole to a later extract's row. A story's extracts have one row."""
    return kind == "import.dispensers" and code == "superseded"
