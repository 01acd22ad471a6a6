"""Store the changes that a user reports, such as a new workplace, and decide whether the user is still eligible (rule 22)."""

from handlers.accounts.suspensions import record_account_change
from handlers.context import Context, HandlerContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.registry import handles
from handlers.rights.patients import build_roster_rule
from handlers.rights.users import lock_account
from messages.account import (
    AccountEligibilityKept,
    AccountProfileChanged,
)
from store.accounts import accounts, suspensions
from store.accounts.accounts import Account
from store.registration import agencies

_STATUS_FIELDS = ("employment", "role")
"""The fields whose new value is recorded in the account's history. For all others, only the name is recorded."""
_STATUS_TEXTS = {
    "employed": "is employed", "self_employed": "is self-employed", "on_leave": "is on leave",
    "ended": "is no longer employed", "retired": "has retired", "given_up": "no longer works in this role",
    "kept": "still works in this role",
}  # fmt: skip


def check_open(account: Account) -> None:
    """Refuse a change to a revoked or deactivated account."""
    if not account.is_open:
        raise Refuse("account_closed", "This account has been revoked or deactivated (rule 20).", field="account_id")


def _summarize_change(message: AccountProfileChanged) -> str:
    """Return the entry for the account's history, such as ``employment: is on leave, phone``."""
    values = message.model_dump(exclude_none=True, exclude={"account_id"})
    phrases = []
    for name in sorted(values):
        if name in _STATUS_FIELDS:
            phrases.append(f"{name}: {_STATUS_TEXTS[values[name]]}")
        else:
            phrases.append(name)
    return ", ".join(phrases)


@handles(AccountProfileChanged)
async def change_profile(context: HandlerContext[AccountProfileChanged]) -> Done:
    """Store the reported profile. Ask administrators to check a change that ends eligibility (rule 22)."""
    message = context.message
    account = await lock_account(context, message.account_id)
    check_open(account)
    # Only the fields that the message sets are changed.
    await accounts.set_profile(context.tx, account, message)
    await record_account_change(
        context,
        account.account_id,
        change_type="profile",
        ground="reported",
        actor="user",
        reason=_summarize_change(message),
    )
    ineligibility_reason = None
    if message.employment in ("ended", "retired"):
        ineligibility_reason = f"employment_{message.employment}"
    elif message.role == "given_up":
        ineligibility_reason = "role_given_up"
    if ineligibility_reason is not None:
        # This suspends nothing. It asks the administrators to check whether the user is still eligible.
        await suspensions.report_eligibility(context.tx, account.account_id, ineligibility_reason, context.now)
        context.publish(
            "account.eligibility_in_question", {"account_id": account.account_id, "why": ineligibility_reason}
        )
    context.publish("account.profile_changed", {"account_id": account.account_id})
    # The reply says whether the change was referred to the administrators.
    return Done({"before_administrators": ineligibility_reason is not None})


@handles(AccountEligibilityKept)
async def keep_eligibility(context: HandlerContext[AccountEligibilityKept]) -> Done:
    """Record an administrator's decision to keep an account whose eligibility was in question (rules 8, 22).

    Either the user reported a change such as retirement, or their law enforcement agency dropped them from its staff
    list.
    """
    account = await lock_account(context, context.message.account_id)
    administrator = context.message.administrator
    was_reported = await suspensions.decide_eligibility(
        context.tx, account.account_id, state="kept", by=administrator, now=context.now
    )
    was_delisted = await _keep_if_delisted(context, account)
    if not was_delisted and not was_reported:
        raise Refuse(
            "nothing_to_look_at", "This account has no changes pending administrator review.", field="account_id"
        )
    await record_account_change(
        context,
        account.account_id,
        change_type="eligibility_kept",
        ground="reported" if was_reported else "delisted",
        actor=administrator,
    )
    return DONE


async def _keep_if_delisted(context: Context, account: Account) -> bool:
    """End the task about a user who is not on the agency's list. Return False if there is none."""
    if not account.is_open:  # A closed account's address may be another account's now.
        return False
    return await agencies.keep_account_open(context.tx, account.email, build_roster_rule(context))
