"""Let administrators suspend, revoke, deactivate and reinstate accounts (rule 20).

A suspension has one or more causes: an administrator's decision, or an expired credential (a DEA registration, for
example). The account is active again only when no cause is left. The "ground" of a decision is a reason code, and its
"reason" is the administrator's own text.
"""

from handlers.accounts.access_notices import notify_of_access
from handlers.accounts.late_suspensions import bar_if_deactivated_since
from handlers.accounts.numbers import check_may_reopen
from handlers.accounts.states import NEXT_ACCOUNT_STATE, REASON_TEXTS, Decision, State
from handlers.accounts.suspensions import (
    CREDENTIAL_CAUSES,
    list_unneeded_causes,
    record_account_change,
    reinstate,
    set_account_state,
)
from handlers.accounts.validity import find_blocking_credentials
from handlers.context import Context, HandlerContext
from handlers.outcomes import Done, Refuse
from handlers.registry import handles
from handlers.rights.users import is_address_reused, lock_account
from messages.account import AccountDeactivated, AccountReinstated, AccountRevoked, AccountSuspended
from store.accounts import credentials, suspensions
from store.accounts.accounts import Account


async def _load_for_decision[M: (AccountSuspended, AccountRevoked, AccountDeactivated, AccountReinstated)](
    context: HandlerContext[M], decision: Decision
) -> tuple[Account, State]:
    """Lock the account and return it with its next state. Refuse a decision that its current state does not allow."""
    account = await lock_account(context, context.message.account_id)
    state = NEXT_ACCOUNT_STATE[account.state][decision]
    if state is None:
        text = f"This account is {account.state}, so it cannot be {decision} (rule 20)."
        raise Refuse("not_possible", text, field="account_id")
    return account, state


@handles(AccountSuspended)
async def suspend_account(context: HandlerContext[AccountSuspended]) -> Done:
    """Suspend an account until a date, or until an administrator reinstates it (rule 20)."""
    until = context.message.until
    if until is not None and until <= context.today:
        raise Refuse("until_is_past", "The suspension end date must be after today (rule 20).", field="until")
    if await bar_if_deactivated_since(context):
        return Done({"state": "deactivated"})
    account, state = await _load_for_decision(context, "suspended")
    await suspensions.begin(context.tx, account.account_id, cause="administrator", until_on=until, now=context.now)
    await _remove_access(context, account, state, is_temporary=until is not None)
    await notify_of_access(context, account, began="administrator", reason=_describe_reason(context.message))
    context.publish("account.suspended", {"account_id": account.account_id, "cause": "administrator"})
    return Done({"state": state})


@handles(AccountRevoked)
async def revoke_account(context: HandlerContext[AccountRevoked]) -> Done:
    """Revoke the access of an account (rule 20)."""
    account, state = await _load_for_decision(context, "revoked")
    await _remove_access(context, account, state)
    if not await is_address_reused(context.tx, account):
        context.notify(
            "account.revoked", account.email, {"name": account.name, "reason": _describe_reason(context.message)}
        )
    context.publish("account.revoked", {"account_id": account.account_id})
    return Done({"state": state})


@handles(AccountDeactivated)
async def deactivate_account(context: HandlerContext[AccountDeactivated]) -> Done:
    """Deactivate an account. Its address can be used for a new registration (rules 2, 20)."""
    account, state = await _load_for_decision(context, "deactivated")
    await _remove_access(context, account, state)
    context.notify(
        "account.deactivated", account.email, {"name": account.name, "reason": _describe_reason(context.message)}
    )
    context.publish("account.deactivated", {"account_id": account.account_id})
    return Done({"state": state})


async def _remove_access[Closing: (AccountSuspended, AccountRevoked, AccountDeactivated)](
    context: HandlerContext[Closing], account: Account, state: State, *, is_temporary: bool = False
) -> None:
    """Store the new state and its reason."""
    message = context.message
    await record_account_change(
        context,
        account.account_id,
        change_type=state,
        ground=message.ground,
        actor=message.administrator,
        reason=message.reason,
    )
    # The decision also settles whether the user is still eligible (rule 22), unless access will return by itself.
    if not is_temporary:
        await suspensions.decide_eligibility(
            context.tx, account.account_id, state="closed", by=message.administrator, now=context.now
        )
    await set_account_state(context, account, state)


def _describe_reason[Closing: (AccountSuspended, AccountRevoked, AccountDeactivated)](message: Closing) -> str:
    return "\n".join(filter(None, (REASON_TEXTS[message.ground], message.reason)))


@handles(AccountReinstated)
async def reinstate_account(context: HandlerContext[AccountReinstated]) -> Done:
    """Make an account active again. It stays suspended if it lacks a credential (rules 20, 21)."""
    message = context.message
    account, state = await _load_for_decision(context, "reinstated")
    await _check_may_reinstate(context, account)
    await suspensions.end(context.tx, account.account_id, cause="administrator", now=context.now)
    await record_account_change(
        context,
        account.account_id,
        change_type="reinstated",
        ground="administrator",
        actor=message.administrator,
        reason=message.reason,
    )
    if await _sync_credential_suspensions(context, account):
        state = "suspended"
        await set_account_state(context, account, state)
        update_lines = filter(
            None, ("An administrator has approved the reinstatement of your account.", message.reason)
        )
        await notify_of_access(context, account, ended="administrator", reason="\n".join(update_lines))
    else:
        await reinstate(context, account, message.reason)
    return Done({"state": state})


async def _check_may_reinstate(context: Context, account: Account) -> None:
    if context.programme.roles.find(account.role) is None:
        text = f'This account\'s role, "{account.role}", no longer exists. Ask your system administrator to restore it.'
        raise Refuse("not_possible", text, field="account_id")
    causes = await suspensions.list_causes(context.tx, account.account_id)
    if account.state != "suspended":
        await _check_identity_still_free(context, account)
        return
    causes_to_end = {"administrator", *list_unneeded_causes(context, account)}
    if causes_to_end.isdisjoint(causes):
        raise Refuse(
            "credential_lapsed",
            "This account was not suspended by an administrator. "
            "It will remain suspended until its credential is renewed (rule 21).",
            field="account_id",
        )


async def _check_identity_still_free(context: Context, account: Account) -> None:
    """Refuse to reopen a closed account whose email address, NPI or DEA number someone else has by now."""
    if await is_address_reused(context.tx, account):
        raise Refuse(
            "address_in_use",
            "This account's email address is already used by a pending registration or an active account (rule 2).",
            field="account_id",
        )
    await check_may_reopen(context.tx, account.account_id)


async def _sync_credential_suspensions(context: Context, account: Account) -> bool:
    """Begin or end a suspension for each credential, and return whether any suspension is left (rule 21).

    Credentials are not checked while an account is closed, so they may have expired or been renewed in the meantime.
    """
    tx, account_id = context.tx, account.account_id
    role = context.programme.roles.named(account.role)
    held = await credentials.list_for_account(tx, account_id)
    causes = await suspensions.list_causes(tx, account_id)
    blocking_kinds = find_blocking_credentials(role, held, causes, context.today, context.policy)
    for kind, cause in CREDENTIAL_CAUSES.items():
        if kind in blocking_kinds:
            await suspensions.begin(tx, account_id, cause=cause, until_on=None, now=context.now)
        else:
            await suspensions.end(tx, account_id, cause=cause, now=context.now)
    return bool(blocking_kinds)
