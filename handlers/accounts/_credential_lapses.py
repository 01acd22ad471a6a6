"""Suspend the accounts whose credentials have expired (rule 21).

An expiration from a license list may be the list's mistake. So the list's rows are *pending* until it is complete, and are then
*held* for an operator if they would suspend too many prescribers (``holds.py``).

These are steps of a sweep. Each bare ``yield`` lets the scheduler commit the changes that have been queued so far.
"""

from collections.abc import AsyncIterator, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from typing import Literal

from handlers.accounts import holds
from handlers.accounts.suspensions import (
    ROLES_ACTOR,
    end_unneeded_suspension,
    list_unneeded_causes,
    update_credential_suspensions,
)
from handlers.accounts.validity import assess_validity
from handlers.context import Context
from handlers.program.expiration_limits import is_implausible
from handlers.sweeps import change, get_gate, skipping_failure
from messages.credential import SANCTIONS
from store.accounts import accounts, credentials, license_holds
from store.accounts.credentials import UNDATED, HeldCredential, Kind

_LIST_COMPLETE_AFTER = timedelta(minutes=10)
"""A state's list takes a few minutes to load. Only `pmp import licenses` says when it has sent the last row."""
_PAGE_ROWS = 500


async def suspend_for_lapses(context: Context) -> AsyncIterator[None]:
    """Act on all expired credentials, including those that expired during a downtime, or before the account was opened."""
    listed_expirations = []
    async for page in credentials.lapsed_without_suspension(context.tx, context.today):
        for credential in page:
            with skipping_failure(context):
                match await _triage(context, credential):
                    case "suspend":
                        await change(context, partial(_suspend_unless_renewed, lapsed=credential))
                    case "judge together":
                        listed_expirations.append(credential)
        yield
    async for _ in _suspend_or_hold_all(context, listed_expirations):
        yield


async def _triage(context: Context, credential: HeldCredential) -> Literal["skip", "suspend", "judge together"]:
    """Decide about a credential whose date has passed. A suspension that must wait is noted as postponed."""
    if assess_validity(context, credential) != "lapsed":
        return "skip"
    if _postpone_if_blocked(context, credential):
        return "skip"
    if not holds.is_listed_expiration(context, credential):
        return "suspend"
    # A credential that the role does not need suspends nobody, so it must not make a list look implausible.
    return "judge together" if await holds.is_required(context, credential) else "skip"


def _postpone_if_blocked(context: Context, lapsed: HeldCredential) -> bool:
    """Postpone a suspension while a timely renewal may still be in a queue, and return whether it was postponed."""
    if lapsed.status in SANCTIONS:
        return False
    return get_gate(context).postpone(context.policy.day_begins(lapsed.lapses_on))


async def _suspend_or_hold_all(context: Context, expirations: Sequence[HeldCredential]) -> AsyncIterator[None]:
    """Suspend for these expirations, or hold all of them if they are implausibly many.

    They have passed since their list was loaded, so they were not among the lapses by which that list was judged.
    """
    if not expirations:
        return
    held_count = (await license_holds.count_accounts(context.tx))["held"]  # An interrupted run has held some already.
    is_held = is_implausible(len(expirations) + held_count, await holds.count_prescribers(context))
    for credential in expirations:
        await change(context, partial(_suspend_unless_renewed, lapsed=credential, is_held=is_held))
        yield


async def _suspend_unless_renewed(context: Context, lapsed: HeldCredential, *, is_held: bool = False) -> None:
    await accounts.get_for_update(context.tx, lapsed.account_id)  # first, because a renewal takes this lock too
    current_credentials = await credentials.list_for_account(context.tx, lapsed.account_id)
    still_lapsed = [
        credential
        for credential in current_credentials
        if credential.kind == lapsed.kind and assess_validity(context, credential) == "lapsed"
    ]
    for credential in still_lapsed:
        if is_held and holds.is_listed_expiration(context, credential):
            await holds.put_on_hold(context, credential, "held")
        else:
            await update_credential_suspensions(context, [credential])


async def judge_pending_rows(context: Context) -> AsyncIterator[None]:
    """Apply or hold the pending rows, once their list is complete."""
    pending = await license_holds.get_pending(context.tx)
    if pending is None or context.now - pending.hold_at < _LIST_COMPLETE_AFTER:
        return
    is_held = await holds.must_hold(context, pending)
    settle_row = _hold_row if is_held else _release_unless_postponed
    async for keys in license_holds.iter_keys(context.tx, "pending", page=_PAGE_ROWS):
        for key in keys:
            with skipping_failure(context):
                await settle_row(context, key, arrived_by=pending.hold_at)
        yield


async def _hold_row(context: Context, key: str, *, arrived_by: datetime) -> None:
    async def hold(writing: Context) -> None:
        await license_holds.move(writing.tx, key, "pending", to="held", arrived_by=arrived_by)

    await change(context, hold)


async def _release_unless_postponed(context: Context, key: str, *, arrived_by: datetime) -> None:
    """Apply a pending row, unless it would begin a suspension that must wait. A reinstatement never waits."""
    lapsed = await _find_lapse_after_release(context, key)
    if lapsed is None or not _postpone_if_blocked(context, lapsed):
        await change(context, partial(holds.release, hold="pending", key=key, arrived_by=arrived_by))


async def _find_lapse_after_release(context: Context, key: str) -> HeldCredential | None:
    """Return an open account's credential that would count as lapsed if this row were not on hold."""
    for account_id in await license_holds.list_open_accounts(context.tx, key):
        for credential in await credentials.list_for_account(context.tx, account_id):
            released = replace(credential, hold="")
            if credential.kind == "csp" and holds.is_listed_expiration(context, released):
                return credential
    return None


async def end_unneeded_suspensions(context: Context) -> AsyncIterator[None]:
    """End the suspensions for credentials that the roles file no longer requires."""
    async for page in credentials.iter_recent_suspensions(context.tx, since=UNDATED):
        for suspension in page:
            account = await accounts.get(context.tx, suspension.account_id)
            assert account is not None  # accounts are never deleted
            with skipping_failure(context):
                if kind := list_unneeded_causes(context, account).get(suspension.cause):
                    await change(context, partial(_end_if_unneeded, account_id=account.account_id, kind=kind))
        yield


async def _end_if_unneeded(context: Context, account_id: str, kind: Kind) -> None:
    account = await accounts.get_for_update(context.tx, account_id)  # It may have a new role by now.
    if account is not None and kind in list_unneeded_causes(context, account).values():
        await end_unneeded_suspension(context, account, kind, actor=ROLES_ACTOR)
