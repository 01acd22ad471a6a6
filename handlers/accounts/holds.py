"""Judge a license list as a whole before it suspends anyone for an expiration (rule 21).

A list arrives in batches, and the first batch cannot show whether the whole list is plausible. So a row that would suspend an
account for an expiration, or end a sanction, is *pending* until the list is complete. If the pending rows would suspend too many
of the prescribers on the list, or end too many sanctions, they are *held* until another list replaces them or an operator
confirms them. Otherwise they take effect. A new sanction and a renewal never wait.
"""

from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from datetime import date, datetime
from typing import Final, Literal

from handlers.accounts.precedence import Report
from handlers.accounts.suspensions import CREDENTIAL_CAUSES, update_credential_suspensions
from handlers.accounts.validity import assess_validity, find_blocking_credentials
from handlers.context import AnyContext, Context
from handlers.program.expiration_limits import HELD_ACCOUNTS_MIN, is_implausible
from handlers.rights.users import lock_account
from messages.credential import SANCTIONS
from store.accounts import accounts, credentials, license_holds, license_lists, suspensions
from store.accounts.credentials import HeldCredential
from store.accounts.license_holds import Hold, PendingRows

type Apply = Callable[[Context, Iterable[HeldCredential]], Awaitable[object]]
"""Suspends or reinstates the accounts that have these credentials."""
Effect = Literal["suspended", "reinstated", "unconfirmed", "pending"]
_KIND: Final = "csp"
"""A license list covers only state controlled substance (CSP) registrations."""
_CAUSE: Final = CREDENTIAL_CAUSES[_KIND]


async def apply_list(
    context: AnyContext,
    reports: Sequence[Report],
    *,
    has_more: bool = False,
    apply: Apply = update_credential_suspensions,
) -> list[tuple[str, Effect]]:
    """Apply the rows that one message has stored, or make them pending. Return each effect on an account, with the row's key."""
    listed = await _list_required(context)
    ended_sanctions = await _record_ended_sanctions(context, reports, listed)
    waiting = await _select_waiting(context, listed, ended_sanctions, has_more=has_more)
    effects: list[tuple[str, Effect]] = []
    for credential in listed:
        if credential in waiting:
            await put_on_hold(context, credential, "pending", ended_sanction=ended_sanctions.get(credential, ""))
            effects.append((await _get_key(context, credential), "pending"))
        elif effect := await _apply_now(context, credential, apply):
            effects.append((await _get_key(context, credential), effect))
    return effects


async def _select_waiting(
    context: Context, listed: Sequence[HeldCredential], unsanctioned: Collection[HeldCredential], *, has_more: bool
) -> set[HeldCredential]:
    """Return the registrations whose rows must wait for the whole list. ``unsanctioned`` are those whose sanction would end."""
    expiring = {
        credential
        for credential in listed
        if is_listed_expiration(context, credential) and not await _is_suspended(context, credential)
    }
    doubtful = expiring.union(unsanctioned)
    may_decide_now = not has_more and len(unsanctioned) < HELD_ACCOUNTS_MIN
    if doubtful and may_decide_now and await _is_plausible_in_worst_case(context, len(listed), len(expiring)):
        return set()
    return doubtful


async def _list_required(context: AnyContext) -> list[HeldCredential]:
    """Return the registrations that this message has stored, and that an open account needs."""
    pages = credentials.changed_by_message(context.tx, context.seq)
    return [credential async for page in pages for credential in page if await is_required(context, credential)]


async def is_required(context: Context, credential: HeldCredential) -> bool:
    """Return whether the account's role needs this credential."""
    account = await accounts.get(context.tx, credential.account_id)
    assert account is not None  # accounts are never deleted
    return credential.kind in context.programme.roles.named(account.role).credentials


def is_listed_expiration(context: Context, credential: HeldCredential) -> bool:
    """Return whether a credential has lapsed according to a list, without a sanction."""
    is_from_list = credential.source == "list" and credential.status not in SANCTIONS
    return is_from_list and assess_validity(context, credential) == "lapsed"


async def _is_suspended(context: Context, credential: HeldCredential) -> bool:
    return _CAUSE in await suspensions.list_causes(context.tx, credential.account_id)


async def _get_key(context: Context, credential: HeldCredential) -> str:
    number = await credentials.get_number(context.tx, credential.account_id, _KIND)
    return credentials.match_key(_KIND, number or "")


async def _record_ended_sanctions(
    context: Context, reports: Sequence[Report], listed: Sequence[HeldCredential]
) -> dict[HeldCredential, str]:
    """Store for the administrators which accounts' sanctions the rows end, and return these sanctions."""
    sanction_by_key = {
        report.status.key: report.previous.status
        for report in reports
        if report.is_accepted and report.previous and report.previous.status in SANCTIONS
    }
    if not sanction_by_key:
        return {}
    ended_sanctions = {}
    for credential in listed:
        key = await _get_key(context, credential)
        if key in sanction_by_key and credential.status not in SANCTIONS:
            await license_holds.record_ended_sanction(context.tx, key, sanction_by_key[key], context.now)
            ended_sanctions[credential] = sanction_by_key[key]
    return ended_sanctions


async def _is_plausible_in_worst_case(context: Context, listed_count: int, expiring_count: int) -> bool:
    """Return whether a message's list would be plausible even if its other messages suspended all other prescribers."""
    if await license_holds.count_pending_ends(context.tx):  # This message's sanctions may add up with those.
        return False
    prescriber_count = await count_prescribers(context)
    unlisted_count = max(prescriber_count - listed_count, 0)
    return not is_implausible(expiring_count + unlisted_count, prescriber_count)


async def count_prescribers(context: Context, *, reported_since: date | None = None) -> int:
    """Count the active accounts that need a CSP registration."""
    return await license_lists.count_active(context.tx, context.programme.roles.needing(_KIND), reported_since)


async def _apply_now(context: Context, credential: HeldCredential, apply: Apply) -> Effect | None:
    account = await lock_account(context, credential.account_id)
    role = context.programme.roles.named(account.role)
    causes = await suspensions.list_causes(context.tx, account.account_id)
    is_blocking = _KIND in find_blocking_credentials(role, [credential], causes, context.today, context.policy)
    if is_blocking != (_CAUSE in causes):
        await apply(context, [credential])
        return "suspended" if is_blocking else "reinstated"
    return "unconfirmed" if not is_blocking and assess_validity(context, credential) == "unconfirmed" else None


async def put_on_hold(context: Context, credential: HeldCredential, hold: Hold, *, ended_sanction: str = "") -> None:
    """Keep the list's row for an account from taking effect."""
    key = await _get_key(context, credential)
    await license_holds.put_on_hold(context.tx, key, hold, ended_sanction=ended_sanction, now=context.now)


async def must_hold(context: Context, pending: PendingRows) -> bool:
    """Return whether the pending rows are implausible.

    They are compared with the prescribers who are on their list, and not with all of them. Otherwise a wrong list would pass
    if it was cut short, or if its load was interrupted.
    """
    ended_count = await license_holds.count_pending_ends(context.tx)
    if ended_count >= HELD_ACCOUNTS_MIN:
        return True
    counts = await license_holds.count_accounts(context.tx, listed_since=pending.listed_on)
    earlier_count = (await license_holds.count_accounts(context.tx)).total() - counts.total()
    prescriber_count = await count_prescribers(context, reported_since=pending.listed_on)
    suspension_count = counts.total() - ended_count
    return is_implausible(suspension_count, prescriber_count, held_count=earlier_count)


async def release(
    context: Context,
    key: str,
    hold: Hold,
    *,
    arrived_by: datetime | None = None,
    apply: Apply = update_credential_suspensions,
) -> int:
    """Let a row take effect, unless it was replaced in the meantime. Return how many accounts it suspends."""
    if not await license_holds.move(context.tx, key, hold, to=None, arrived_by=arrived_by):
        return 0
    effects = []
    for account_id in await license_holds.list_open_accounts(context.tx, key):
        for credential in await credentials.list_for_account(context.tx, account_id):
            if credential.kind == _KIND and await is_required(context, credential):
                effects.append(await _apply_now(context, credential, apply))
    return effects.count("suspended")
