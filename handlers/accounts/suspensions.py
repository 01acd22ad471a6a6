"""Suspend an account while there is a cause for it, and reinstate it after the last one has ended (rules 20–23)."""

from __future__ import annotations

from collections.abc import Iterable

from handlers.accounts.change_requests import end_request
from handlers.accounts.states import CREDENTIALS, State
from handlers.context import Context
from store.accounts import accounts, change_requests, delegates, prescriber_numbers, sessions, suspensions
from store.accounts.accounts import Account
from store.accounts.credentials import HeldCredential, Kind
from store.accounts.suspensions import Cause, Change
from store.reviews import additional_dea_numbers

REGISTER = "licensing register"
CLOCK = "date"

CAUSES: dict[Kind, Cause] = {"csp": "credential:csp", "dea": "credential:dea", "license": "credential:license"}


async def record(
    context: Context, account_id: str, what: str, ground: str, actor: str, reason: str | None = None
) -> None:
    """Store a change in the account's history (rule 20)."""
    await suspensions.record(context.tx, account_id, Change(what, ground, actor, reason, context.now))


async def set_state(context: Context, account: Account, state: State) -> None:
    """Store the state of an account. E-mail the delegates of a supervisor who loses or regains access (rule 23).

    Raises:
        Conflict: another transaction changed the state first.
    """
    if state == account.state:
        return
    await accounts.set_state(context.tx, account, state)
    await sessions.end_all_of(context.tx, account.account_id)
    if state in ("revoked", "deactivated"):
        for request in await change_requests.open_of(context.tx, account.account_id):
            await end_request(context, account, request, "withdrawn")
    if {account.state, state} != {"active", "suspended"}:  # only the numbers of an open account count as one
        await additional_dea_numbers.recount(
            context.tx, await additional_dea_numbers.of_account(context.tx, account.account_id)
        )
        await prescriber_numbers.rematch_account(context.tx, account.account_id)
    if "active" not in (account.state, state) or not context.programme.roles.named(account.role).delegates:
        return
    occasion = f"{account.account_id}:{context.occasion}"
    async for page in delegates.active_delegates(context.tx, account.account_id):
        for delegate in page:
            facts = {"name": delegate.name, "supervisor_name": account.name}
            if state == "active":
                context.notify("delegate.access_resumed", delegate.email, facts, occasion=occasion)
            else:
                context.notify("delegate.access_rests", delegate.email, facts, occasion=occasion)


async def end_suspension(context: Context, account: Account, cause: Cause, reason: str, *, actor: str) -> bool:
    """End the suspension for one cause. Reinstate the account if no other cause is left.

    Return False if the account was not suspended for this cause.
    """
    if not await suspensions.end(context.tx, account.account_id, cause, now=context.now):
        return False
    await record(context, account.account_id, "suspension_ended", cause, actor, reason)
    if account.state == "suspended" and not await suspensions.causes(context.tx, account.account_id):
        await reinstate(context, account, reason)
    return True


async def reinstate(context: Context, account: Account, reason: str | None) -> None:
    """Make an account active again, and e-mail its user."""
    await set_state(context, account, "active")
    context.notify(
        "account.reinstated",
        account.email,
        {"name": account.name} if reason is None else {"name": account.name, "reason": reason},
        occasion=f"{account.account_id}:{context.occasion}",
    )
    context.publish("account.reinstated", {"account_id": account.account_id})


async def apply_credentials(context: Context, held: Iterable[HeldCredential]) -> int:
    """Suspend accounts that need an expired credential, and reinstate them after its renewal (rule 21).

    Return how many suspensions began or ended. A second run changes nothing.
    """
    changed = 0
    for one in held:
        account = await accounts.get_for_update(context.tx, one.account_id)
        if account is None or account.state not in ("active", "suspended"):
            continue
        if one.kind not in context.programme.roles.named(account.role).credentials:
            continue
        cause = CAUSES[one.kind]
        if one.lapses_on > context.today:
            reason = f"We received the renewal of your {CREDENTIALS[one.kind]}."
            changed += await end_suspension(context, account, cause, reason, actor=REGISTER)
        elif cause not in await suspensions.causes(context.tx, one.account_id):
            await _suspend(context, account, one, cause)
            changed += 1
    return changed


async def _suspend(context: Context, account: Account, held: HeldCredential, cause: Cause) -> None:
    await suspensions.begin(context.tx, account.account_id, cause, until_on=None, now=context.now)
    await record(context, account.account_id, "suspended", cause, REGISTER)
    await set_state(context, account, "suspended")
    context.notify(
        "credential.lapsed",
        account.email,
        {
            "name": account.name,
            "credential": CREDENTIALS[held.kind],
            "renewal_page": f"renew_{held.kind}",
            "lapsed_on": held.lapses_on.isoformat(),
        },
        occasion=f"{account.account_id}:{held.kind}:{context.occasion}",
    )
    context.publish("account.suspended", {"account_id": account.account_id, "cause": cause})
