"""Tell a user whether they can sign in after a suspension began or ended, and what to do next (rules 20, 21 and 130).

An account can be suspended for several causes at once, and its password can be missing or expired. One event therefore does
not say whether the user has access, so these emails are built from the state that the event leaves.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date
from typing import Final, NamedTuple, cast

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
from store.switching.invitations import Invitee

STILL_SUSPENDED: Final = "still suspended"
"""This is part of the deduplication key of an email that says that one cause has ended and another remains."""


@dataclass(frozen=True, slots=True)
class _Obstacle:
    """A reason why an account stays suspended."""

    cause: Cause
    credential: HeldCredential | None = None
    """The credential that is no longer active, or None for an administrator's suspension."""
    until_on: date | None = None


class _Email(NamedTuple):
    """What an email says about the obstacle that is its subject."""

    template: str
    variables: dict[str, JsonValue]
    occasion: str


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
    main = next((obstacle for obstacle in obstacles if obstacle.cause == began), obstacles[0])
    others = [obstacle for obstacle in obstacles if obstacle is not main]
    if ended is None:
        _notify_suspended(context, account, main, others, reason)
    else:
        _notify_still_suspended(context, account, main, others, ended, update=reason)


def _notify_suspended(
    context: Context, account: Account, main: _Obstacle, others: Sequence[_Obstacle], reason: str | None
) -> None:
    email = _build_email(context, main, reason, is_only_obstacle=not others)
    variables = _build_shared_variables(account, others) | email.variables
    context.notify(email.template, account.email, variables, occasion=email.occasion)


def _notify_still_suspended(
    context: Context,
    account: Account,
    main: _Obstacle,
    others: Sequence[_Obstacle],
    ended: Cause,
    *,
    update: str | None,
) -> None:
    """Say why one cause has ended (``update``). An administrator's suspension that remains gets only a general reason."""
    email = _build_email(context, main, REASON_TEXTS["other"], is_only_obstacle=not others)
    variables = {**_build_shared_variables(account, others), "update": update, **email.variables}
    occasion = f"{account.account_id}:{ended}:{STILL_SUSPENDED}:{context.occasion}"
    context.notify(email.template, account.email, variables, occasion=occasion)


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


def _build_shared_variables(account: Account, others: Sequence[_Obstacle]) -> dict[str, JsonValue]:
    variables: dict[str, JsonValue] = {"name": account.name}
    if others:
        variables["other_causes"] = [_describe(obstacle) for obstacle in others]
    return variables


def _describe(obstacle: _Obstacle) -> str:
    if obstacle.credential is None:
        until = f" until {format_long_date(obstacle.until_on)}" if obstacle.until_on else ""
        return f"An administrator has suspended your account{until}."
    name = CREDENTIAL_NAMES[obstacle.credential.kind]
    if obstacle.credential.status in SANCTIONS:
        return f"Your {name} is no longer active. Please contact the office that issued it."
    return f"Your {name} is no longer active. Please renew it."


def _build_email(context: Context, obstacle: _Obstacle, reason: str | None, *, is_only_obstacle: bool) -> _Email:
    if obstacle.credential is not None:
        return _build_lapse_email(context, obstacle.credential)
    ends_on = obstacle.until_on.isoformat() if obstacle.until_on else None
    # The template promises access on the day ``until``, which holds only if nothing else is in the way.
    if is_only_obstacle:
        return _Email("account.suspended", {"reason": reason, "until": ends_on}, context.occasion)
    return _Email("account.suspended", {"reason": reason, "until": None, "ends_on": ends_on}, context.occasion)


def _build_lapse_email(context: Context, credential: HeldCredential) -> _Email:
    variables: dict[str, JsonValue] = {
        "credential": CREDENTIAL_NAMES[credential.kind],
        "renewal_page": f"renew_{credential.kind}",
        # A renewal that is on hold has a date in the future.
        "lapsed_on": min(credential.lapses_on, context.today).isoformat(),
        "listed_on": describe_license_list(credential).get("listed_on"),
        "sanction": credential.status if credential.status in SANCTIONS else None,
    }
    return _Email("credential.lapsed", variables, f"{credential.account_id}:{credential.kind}:{context.occasion}")


def _notify_reinstated(context: Context, account: Account, reason: str | None) -> None:
    variables: dict[str, JsonValue] = {"name": account.name}
    if reason is not None:
        variables["reason"] = reason
    if not account.password_hash:
        variables["next_step"] = "set_password"
    elif account.password_expires_on <= context.today:
        variables["next_step"] = "reset_password"
    context.notify("account.reinstated", account.email, variables, occasion=f"{account.account_id}:{context.occasion}")
    if not account.password_hash:  # An imported user gets no invitation while the account is suspended.
        notify_invited(context, account)


def notify_invited(context: Context, user: Account | Invitee) -> None:
    """Tell an imported user how to set a password. Each account gets this email once, even if its address changes."""
    # The email names the day on which this system takes over, if that is still to come.
    begins_on = context.policy.first_day.isoformat() if context.today < context.policy.first_day else None
    variables = {"name": f"{user.first_name} {user.last_name}", "begins_on": begins_on}
    context.notify("account.invited", user.email, variables, occasion=user.account_id, is_per_address=False)
