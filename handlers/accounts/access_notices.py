"""Tell a user whether they can sign in after a suspension began or ended, and what to do next (rules 20, 21 and 130).

An account can be suspended for several causes at once, and its password can be missing or expired. One event therefore does
not say whether the user has access, so these emails are built from the state that the event leaves.

For example, a physician's license and DEA registration have both lapsed. When she renews the license, she is not told that her
account is reinstated. She gets an *update*: the email about the DEA registration, which also says that we received the renewal.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date
from typing import Final, cast

from pydantic import JsonValue

from handlers.accounts.states import CREDENTIAL_NAMES, REASON_TEXTS
from handlers.accounts.validity import describe_license_list, find_blocking_credentials
from handlers.context import Context
from handlers.program.dates import format_long_date
from messages.credential import SANCTIONS
from store.accounts import access_emails, credentials
from store.accounts.accounts import Account
from store.accounts.credentials import HeldCredential
from store.accounts.suspensions import Cause
from store.data_import.invitations import Invitee

STILL_SUSPENDED: Final = "still suspended"
"""This is part of the deduplication key of an email that says that one cause has ended and another remains."""


@dataclass(frozen=True, slots=True)
class _Obstacle:
    """A reason why an account stays suspended."""

    cause: Cause
    credential: HeldCredential | None = None
    """The credential that is no longer active, or None for an administrator's suspension."""
    until_on: date | None = None


@dataclass(frozen=True, slots=True)
class _Event:
    """The beginning or end of one suspension of an account."""

    account: Account
    ended: Cause | None
    """The cause that has ended, which makes the email an update. It is None if a suspension began."""
    reason: str | None


async def notify_of_access(
    context: Context, account: Account, *, began: Cause | None = None, ended: Cause | None = None, reason: str | None
) -> None:
    """Email the user the state of the account after the suspension for one cause ``began`` or ``ended``.

    ``reason`` says why it did. The change must be stored already.
    """
    end_dates = await access_emails.load_end_dates(context.tx, account.account_id)
    if not end_dates:
        _notify_reinstated(context, account, reason)
        return
    obstacles = await _list_obstacles(context, account, end_dates)
    if not obstacles:  # The remaining causes are about to end too, and the last of them sends the email.
        return
    # The email is about the cause that has just begun, or else about the first one. It only mentions the others.
    main = next((obstacle for obstacle in obstacles if obstacle.cause == began), obstacles[0])
    others = [obstacle for obstacle in obstacles if obstacle is not main]
    event = _Event(account, ended, reason)
    if main.credential is None:
        _notify_suspended_by_administrator(context, event, main.until_on, others)
    else:
        _notify_lapsed(context, event, main.credential, others)


async def _list_obstacles(context: Context, account: Account, end_dates: dict[Cause, date | None]) -> list[_Obstacle]:
    """Return what keeps an account suspended. Credentials come first, because the user can do something about them.

    Several credentials can lapse or be renewed at once. Their suspensions are stored one by one, so a known status counts
    for more than a stored suspension.
    """
    held = {
        credential.kind: credential for credential in await credentials.list_for_account(context.tx, account.account_id)
    }
    role = context.programme.roles.named(account.role)
    obstacles = []
    for kind in sorted(find_blocking_credentials(role, held.values(), end_dates, context.today, context.policy)):
        # An account that was imported as suspended may have no status on file.
        credential = held.get(kind) or HeldCredential(account.account_id, kind, lapses_on=context.today)
        obstacles.append(_Obstacle(cast("Cause", f"credential:{kind}"), credential))
    if "administrator" in end_dates:
        obstacles.append(_Obstacle("administrator", until_on=end_dates["administrator"]))
    return obstacles


def _notify_suspended_by_administrator(
    context: Context, event: _Event, until_on: date | None, others: Sequence[_Obstacle]
) -> None:
    variables = _build_common_variables(event, others)
    # The reason of an update says why another suspension ended, so it cannot explain this one.
    variables["reason"] = REASON_TEXTS["other"] if event.ended else event.reason
    ends_on = until_on.isoformat() if until_on else None
    if others:  # The template promises access on the day ``until``, which holds only if nothing else is in the way.
        variables.update(until=None, ends_on=ends_on)
    else:
        variables.update(until=ends_on)
    context.notify("account.suspended", event.account.email, variables, dedup_key=_build_update_key(context, event))


def _notify_lapsed(context: Context, event: _Event, credential: HeldCredential, others: Sequence[_Obstacle]) -> None:
    variables: dict[str, JsonValue] = {
        **_build_common_variables(event, others),
        "credential": CREDENTIAL_NAMES[credential.kind],
        "renewal_page": f"renew_{credential.kind}",
        # A renewal that is on hold has a date in the future.
        "lapsed_on": min(credential.lapses_on, context.today).isoformat(),
        "listed_on": describe_license_list(credential).get("listed_on"),
        "sanction": credential.status if credential.status in SANCTIONS else None,
    }
    context.notify(
        "credential.lapsed", event.account.email, variables, dedup_key=_build_lapse_key(context, event, credential)
    )


def _build_common_variables(event: _Event, others: Sequence[_Obstacle]) -> dict[str, JsonValue]:
    variables: dict[str, JsonValue] = {"name": event.account.name}
    if others:
        variables["other_causes"] = [_describe(obstacle) for obstacle in others]
    if event.ended:
        variables["update"] = event.reason
    return variables


def _describe(obstacle: _Obstacle) -> str:
    if obstacle.credential is None:
        until = f" until {format_long_date(obstacle.until_on)}" if obstacle.until_on else ""
        return f"An administrator has suspended your account{until}."
    name = CREDENTIAL_NAMES[obstacle.credential.kind]
    if obstacle.credential.status in SANCTIONS:
        return f"Your {name} is no longer active. Please contact the office that issued it."
    return f"Your {name} is no longer active. Please renew it."


def _build_update_key(context: Context, event: _Event) -> str:
    """Return the deduplication key of an update. For another email, return the empty key, which selects the default."""
    if event.ended is None:
        return ""
    return f"{event.account.account_id}:{event.ended}:{STILL_SUSPENDED}:{context.dedup_key}"


def _build_lapse_key(context: Context, event: _Event, credential: HeldCredential) -> str:
    if update_key := _build_update_key(context, event):
        return update_key
    return f"{credential.account_id}:{credential.kind}:{context.dedup_key}"


def _notify_reinstated(context: Context, account: Account, reason: str | None) -> None:
    variables: dict[str, JsonValue] = {"name": account.name}
    if reason is not None:
        variables["reason"] = reason
    if not account.password_hash:
        variables["next_step"] = "set_password"
    elif account.password_expires_on <= context.today:
        variables["next_step"] = "reset_password"
    context.notify(
        "account.reinstated", account.email, variables, dedup_key=f"{account.account_id}:{context.dedup_key}"
    )
    if not account.password_hash:  # An imported user gets no invitation while the account is suspended.
        notify_invited(context, account)


def notify_invited(context: Context, user: Account | Invitee) -> None:
    """Tell an imported user how to set a password. Each account gets this email once, even if its address changes."""
    # The email names the day on which this system takes over, if that is still to come.
    begins_on = context.policy.first_day.isoformat() if context.today < context.policy.first_day else None
    variables = {"name": f"{user.first_name} {user.last_name}", "begins_on": begins_on}
    context.notify("account.invited", user.email, variables, dedup_key=user.account_id, is_per_address=False)
