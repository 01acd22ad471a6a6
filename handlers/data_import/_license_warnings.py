"""Tell the operator what a row of the license list did to an account, or why it was ignored although it differs."""

from datetime import date
from typing import Final, NamedTuple, assert_never

from handlers.accounts.holds import Effect
from handlers.accounts.precedence import Report
from handlers.accounts.validity import ACTIVE_STATUSES
from store.accounts.credentials import CredentialStatus


class RowWarning(NamedTuple):
    """A sentence about one cell. The column is its subject, as in "status is revoked"."""

    column: str
    text: str


_WARNING_BY_VERDICT: Final = {
    "outranked": RowWarning(
        "csp_number", "has another row with the same date, which counts because it has a sanction or expires later"
    ),
    "no_expiration": RowWarning(
        "expires_on", "is missing, so the expiration date on file was kept, and the account was not changed"
    ),
    "renewed": RowWarning(
        "expires_on", "was not applied, because a message reported a renewal less than a week before this list"
    ),
}


def describe_effect(row: CredentialStatus, effect: Effect, today: date, *, has_other_suspension: bool) -> RowWarning:
    """Describe what an accepted row does to its account. ``has_other_suspension`` means one that no license list can end."""
    has_expired = row.status == "active" and row.lapses_on <= today
    is_valid = row.status in ACTIVE_STATUSES and not has_expired
    if is_valid and has_other_suspension:
        return RowWarning("status", "is active, but the account with this number remains suspended for another reason")
    column, finding = ("expires_on", "has passed") if has_expired else ("status", f"is {row.status}")
    match effect:
        case "unconfirmed":
            cause = "because the list is undated or was made before the expiration"
            return RowWarning("expires_on", f"has passed, but the account was not suspended, {cause}")
        case "reinstated":
            return RowWarning("status", "is active, so the import reinstated the account with this number")
        case "suspended":
            return RowWarning(column, f"{finding}, so the import suspended the account with this number")
        case "pending":
            # Only two kinds of row wait for the rest of the list: an expiration, and the end of a sanction.
            is_expiration = has_expired or row.status == "lapsed"
            change = "suspends" if is_expiration else "reinstates"
            condition = "unless the whole list is put on hold"
            return RowWarning(column, f"{finding}, which {change} the account with this number, {condition}")
        case _:
            assert_never(effect)


def describe_rejection(report: Report) -> RowWarning | None:
    """Describe why a row was not applied, or return None if it was, or if it would have made no difference."""
    if report.verdict in _WARNING_BY_VERDICT:
        return _WARNING_BY_VERDICT[report.verdict]
    if report.is_accepted or report.previous is None:
        return None
    if report.verdict == "sanctioned":
        return _describe_lasting_sanction(report.status, report.previous)
    return _describe_outdated_row(report.status, report.previous)


def _describe_lasting_sanction(row: CredentialStatus, on_file: CredentialStatus) -> RowWarning | None:
    if row.status not in ACTIVE_STATUSES:
        return None
    cause = "because the row is not recent enough to end a sanction"
    return RowWarning("status", f"was not applied, {cause}. The registration remains {on_file.status}")


def _describe_outdated_row(row: CredentialStatus, on_file: CredentialStatus) -> RowWarning | None:
    cause = "because the row is undated or a more recent status is on file"
    is_active = row.status in ACTIVE_STATUSES
    was_active = on_file.status in ACTIVE_STATUSES
    if is_active != was_active:
        state = "active" if was_active else "inactive"
        return RowWarning("status", f"was not applied, {cause}. The registration remains {state}")
    is_extension = is_active and row.expiration is not None and row.lapses_on > on_file.lapses_on
    return RowWarning("expires_on", f"was not extended, {cause}") if is_extension else None
