"""Suspend an account as long as there is a cause, and reinstate it when the last cause has ended (rules 20–23).

A cause is an administrator's decision or an expired credential: the state controlled substance (CSP) registration, the
DEA registration or the state license.
"""

from collections.abc import Iterable, Mapping

from handlers.accounts.access_notices import notify_of_access
from handlers.accounts.change_requests import end_request
from handlers.accounts.states import CREDENTIAL_NAMES, State
from handlers.accounts.validity import find_blocking_credentials
from handlers.context import Context
from store.accounts import accounts, change_requests, delegates, prescriber_numbers, sessions, suspensions
from store.accounts.accounts import Account
from store.accounts.credentials import HeldCredential, Kind
from store.accounts.suspensions import AccountChange, Cause
from store.patients import unread_alerts
from store.reviews import additional_dea_numbers, reviews

LICENSING_ACTOR = "licensing register"
"""The actor in an account's history for changes that the licensing system caused."""
CALENDAR_ACTOR = "date"
"""The actor in an account's history for changes that happen because a date was reached."""
ROLES_ACTOR = "roles file"
"""The actor in an account's history for changes that happen because a role no longer needs a credential."""

CREDENTIAL_CAUSES: dict[Kind, Cause] = {
    "csp": "credential:csp",
    "dea": "credential:dea",
    "license": "credential:license",
}
"""The suspension cause for each kind of credential."""


async def record_account_change(
    context: Context, account_id: str, change_type: str, ground: str, actor: str, reason: str | None = None
) -> None:
    """Add an entry to the account's history (rule 20).

    ``change_type`` is the type of the change, ``ground`` is a reason code, ``actor`` is who made it, and ``reason`` is free
    text.
    """
    await suspensions.record(context.tx, account_id, AccountChange(change_type, ground, actor, reason, context.now))


async def set_account_state(context: Context, account: Account, state: State) -> None:
    """Store the state of an account. Email the delegates of a supervisor who loses or regains access (rule 23).

    Raises:
        Conflict: another transaction changed the state first.
    """
    previous_state = account.state
    if state == previous_state:
        return
    await accounts.set_state(context.tx, account, state)
    await sessions.end_all_for_holder(context.tx, account.account_id)
    if state in ("revoked", "deactivated"):
        for request in await change_requests.list_open(context.tx, account.account_id):
            await end_request(context, account, request, "withdrawn")  # a pending request for a new role, for example

    stays_open = {previous_state, state} == {"active", "suspended"}
    if not stays_open:
        # Several DEA numbers count as one prescriber only while the account is open, so its patients must be recalculated.
        additional_numbers = await additional_dea_numbers.load_account_numbers(context.tx, account.account_id)
        await additional_dea_numbers.recount(context.tx, additional_numbers)
        # This recomputes which DEA numbers and NPIs in dispensation records are linked to the account.
        await prescriber_numbers.rematch_account(context.tx, account.account_id)

    has_access_changed = "active" in (previous_state, state)
    if has_access_changed and context.programme.roles.named(account.role).delegates:
        await _notify_delegates(context, account, has_access=state == "active")


async def _notify_delegates(context: Context, supervisor: Account, *, has_access: bool) -> None:
    """Tell a supervisor's delegates that their access through this supervisor is paused or restored."""
    dedup_key = f"{supervisor.account_id}:{context.dedup_key}"
    async for page in delegates.active_delegates(context.tx, supervisor.account_id):
        for delegate in page:
            template_vars = {"name": delegate.name, "supervisor_name": supervisor.name}
            _notify_delegate(context, delegate.email, template_vars, dedup_key, has_access=has_access)


async def _notify_of_missed_changes(context: Context, delegate: Account) -> None:
    """Tell a reinstated delegate the present access of each supervisor whose restrictions changed in the meantime."""
    for link in await delegates.list_supervisors(context.tx, delegate.account_id):
        if link.state != "approved":
            continue
        if await suspensions.has_changed_during_absence(context.tx, link.supervisor_id, absent_id=delegate.account_id):
            template_vars = {"name": delegate.name, "supervisor_name": link.name}
            dedup_key = f"{link.supervisor_id}:{context.dedup_key}"
            _notify_delegate(context, delegate.email, template_vars, dedup_key, has_access=link.is_supervisor_active)


def _notify_delegate(
    context: Context, address: str, template_vars: Mapping[str, str], dedup_key: str, *, has_access: bool
) -> None:
    if has_access:
        context.notify("delegate.access_resumed", address, template_vars, dedup_key=dedup_key)
    else:
        context.notify("delegate.access_rests", address, template_vars, dedup_key=dedup_key)


async def end_suspension(context: Context, account: Account, cause: Cause, reason: str, *, actor: str) -> bool:
    """End the suspension for one cause. Reinstate the account, or tell its user which causes are left.

    Return False if the account was not suspended for this cause.
    """
    if not await suspensions.end(context.tx, account.account_id, cause=cause, now=context.now):
        return False
    await record_account_change(
        context, account.account_id, change_type="suspension_ended", ground=cause, actor=actor, reason=reason
    )
    if account.state != "suspended":
        return True
    if await suspensions.list_causes(context.tx, account.account_id):
        await notify_of_access(context, account, ended=cause, reason=reason)
    else:
        await reinstate(context, account, reason)
    return True


async def end_unneeded_suspension(context: Context, account: Account, kind: Kind, *, actor: str) -> bool:
    """End the suspension for a credential on which the account no longer depends. Return False if there is none."""
    reason = f"Your access no longer depends on the {CREDENTIAL_NAMES[kind]} that is no longer active."
    return await end_suspension(context, account, CREDENTIAL_CAUSES[kind], reason, actor=actor)


def list_unneeded_causes(context: Context, account: Account) -> dict[Cause, Kind]:
    """Return the causes of suspension whose credential the account's role does not need, each with that credential."""
    required_kinds = context.programme.roles.named(account.role).credentials
    return {cause: kind for kind, cause in CREDENTIAL_CAUSES.items() if kind not in required_kinds}


async def reinstate(context: Context, account: Account, reason: str | None) -> None:
    """Make an account active again, and email its user."""
    await set_account_state(context, account, "active")
    await notify_of_access(context, account, reason=reason)
    await _notify_of_missed_changes(context, account)
    numbers = await reviews.load_prescriber_numbers(context.tx, account.account_id)
    raised_from = context.policy.alerts_listed_from(context.today)
    await unread_alerts.renew_unsent(context.tx, numbers, raised_from=raised_from, today=context.today)
    context.publish("account.reinstated", {"account_id": account.account_id})


async def update_credential_suspensions(context: Context, held_credentials: Iterable[HeldCredential]) -> int:
    """Suspend accounts that need an expired credential, and reinstate them after its renewal (rule 21).

    Return how many suspensions began or ended. A second run changes nothing.
    """
    changed_count = 0
    for credential in held_credentials:
        account = await accounts.get_for_update(context.tx, credential.account_id)
        if account is None or not account.is_open:
            continue
        kind, cause = credential.kind, CREDENTIAL_CAUSES[credential.kind]
        role = context.programme.roles.named(account.role)
        causes = await suspensions.list_causes(context.tx, account.account_id)
        is_blocking = kind in find_blocking_credentials(role, [credential], causes, context.today, context.policy)
        if is_blocking == (cause in causes):
            continue
        if is_blocking:
            await _suspend(context, account, cause)
        elif kind in role.credentials:
            reason = f"We received the renewal of your {CREDENTIAL_NAMES[kind]}."
            await end_suspension(context, account, cause, reason, actor=LICENSING_ACTOR)
        else:
            await end_unneeded_suspension(context, account, kind, actor=ROLES_ACTOR)
        changed_count += 1
    return changed_count


async def _suspend(context: Context, account: Account, cause: Cause) -> None:
    # The suspension has no end date. It lasts until the credential is renewed.
    await suspensions.begin(context.tx, account.account_id, cause=cause, until_on=None, now=context.now)
    await record_account_change(
        context, account.account_id, change_type="suspended", ground=cause, actor=LICENSING_ACTOR
    )
    await set_account_state(context, account, "suspended")
    await notify_of_access(context, account, began=cause, reason=None)
    context.publish("account.suspended", {"account_id": account.account_id, "cause": cause})
