"""Publish the terms of use, announce them at a login, and record that a user has accepted them (rule 26)."""

from handlers.accounts.signed_in import find_unaccepted_terms
from handlers.context import AnyContext, HandlerContext
from handlers.outcomes import DONE, Defer, Done, Refuse
from handlers.registry import handles
from handlers.rights.users import ACCOUNT_UNKNOWN
from messages.account import (
    AccountTermsAccepted,
    AccountTermsCanceled,
    AccountTermsPublished,
)
from messages.values.date_display import format_date
from store.accounts import accounts, terms
from store.accounts.accounts import Account


async def announce_new_terms(context: AnyContext, account: Account) -> str | None:
    """Return the version of the terms that the user must accept, or None. Send one email for each version (rule 26)."""
    current_terms = await find_unaccepted_terms(context, account)
    if current_terms is None:
        return None
    if not await terms.has_accepted_any(context.tx, account.account_id):  # For an imported user, nothing was updated.
        return current_terms.version
    context.notify(
        "account.terms_updated",
        account.email,
        {
            "name": account.name,
            "version": current_terms.version,
            "effective_on": current_terms.effective_on.isoformat(),
        },
        dedup_key=f"{account.account_id}:{current_terms.version}",
    )
    return current_terms.version


@handles(AccountTermsPublished)
async def publish_terms(context: HandlerContext[AccountTermsPublished]) -> Done:
    """Store new terms of use. Users get an email at the first login after they take effect (rule 26)."""
    message = context.message
    current = await terms.get_current(context.tx, context.today)
    if current and message.effective_on < current.effective_on:
        text = f"These terms would never apply, because the current ones took effect on {format_date(current.effective_on)}."
        raise Refuse("not_valid", text, field="effective_on")
    # Of two versions with one effective date, a replay must not make this the later.
    published_at = context.received_at
    if not await terms.publish(
        context.tx, message.version, message.effective_on, by=message.administrator, now=published_at, text=message.text
    ):
        raise Refuse("version_exists", "This version of the terms of use has already been published.", field="version")
    context.publish("account.terms_published", {"version": message.version})
    return Done(provides=(f"terms:{message.version}",))  # wakes the acceptances that arrived first


@handles(AccountTermsCanceled)
async def cancel_terms(context: HandlerContext[AccountTermsCanceled]) -> Done:
    """Cancel a version that nobody has been asked to accept yet (rule 26)."""
    scheduled = await _require_terms(context, context.message.version)
    if scheduled.effective_on <= context.today:
        text = "Terms cannot be canceled on or after their effective date. Publish a new version instead."
        raise Refuse("not_possible", text, field="version")
    await terms.cancel(context.tx, scheduled.version, now=context.now)
    return DONE


async def _require_terms(context: AnyContext, version: str) -> terms.Terms:
    """Return a version, or let the message wait until it is published."""
    published = await terms.get(context.tx, version)
    if published is None:
        text = "This version of the terms of use has not been published."
        raise Defer("terms_unknown", text, waits_for=f"terms:{version}")
    return published


@handles(AccountTermsAccepted)
async def accept_terms(context: HandlerContext[AccountTermsAccepted]) -> Done:
    """Store when a user accepted a version of the terms. Only the first time counts (rule 26)."""
    message = context.message
    if await accounts.get(context.tx, message.account_id) is None:
        raise ACCOUNT_UNKNOWN
    await _require_terms(context, message.version)
    accepted_at = min(message.accepted_at, context.received_at)
    await terms.accept(context.tx, message.account_id, message.version, accepted_at=accepted_at, now=context.now)
    return DONE
