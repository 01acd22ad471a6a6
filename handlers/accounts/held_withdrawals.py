"""Find the accounts that keep their access only because we have not processed a message (rules 20, 21)."""

from collections.abc import AsyncIterator
from datetime import date, datetime
from typing import Final

from handlers.accounts._held_statuses import count_listed_lapses, list_ended_credentials, predict_changes
from handlers.context import AnyContext, Context, HandlerContext
from handlers.digest import DigestContext, DigestEntry
from handlers.program.dates import format_count
from handlers.rights.held import is_authorized
from handlers.rights.users import is_barred
from handlers.secrets.held_messages import read_held_message
from messages.account import AccountDeactivated, AccountRevoked, AccountSuspended
from messages.credential import SANCTIONS, CredentialChanged, CredentialRosterReceived
from messages.import_ import ImportLicenses
from store.accounts import access_emails, accounts
from store.accounts.accounts import Account
from store.contract import format_db_timestamp
from store.dispensing import dispensers
from store.messaging import held_messages
from store.messaging.held_messages import HeldMessage

DECISION_NAMES: Final = {
    AccountSuspended.kind: "a suspension",
    AccountRevoked.kind: "a revocation",
    AccountDeactivated.kind: "a deactivation",
}
LIST_KINDS: Final = (CredentialRosterReceived.kind, ImportLicenses.kind)
_KINDS: Final = frozenset({*DECISION_NAMES, CredentialChanged.kind, *LIST_KINDS})
FAMILIES: Final = ("account", "credential", "import")
"""The families of the messages that can end an account's access."""
_CREDENTIALS: Final = {"csp": "CSP registration", "dea": "DEA registration", "license": "license"}
_REMAINING_ACCESS: Final = {
    "active": "still has access",
    "suspended": "is suspended but can regain access",
    "deactivated": "is deactivated but can still act for a pharmacy",
}


async def list_candidates(context: Context) -> list[HeldMessage]:
    """Return the held messages whose type can end an account's access, oldest first."""
    held = [message for family in FAMILIES for message in await held_messages.list_of_family(context.tx, family)]
    return sorted((message for message in held if message.kind in _KINDS), key=lambda message: message.seq)


async def list_tasks(context: DigestContext) -> list[DigestEntry]:
    """Return one urgent task for each active account whose access a held message would end."""
    tasks: dict[str, DigestEntry] = {}
    async for message_context in _iter_readable_candidates(context):
        async for account, decision in _iter_withdrawals(message_context):
            account_id = account.account_id
            if account.state == "active" and account_id not in tasks and await is_authorized(message_context):
                tasks[account_id] = _build_task(context, account_id, decision, message_context.received_at)
    return list(tasks.values())


async def _iter_readable_candidates(context: Context) -> AsyncIterator[AnyContext]:
    """Yield a handler's context for each candidate that can be decrypted and parsed."""
    for held in await list_candidates(context):
        envelope = await held_messages.load_envelope(context.tx, held.seq)
        if envelope is None:
            continue
        message = read_held_message(envelope, context.programme.vault)
        if message is not None:
            yield context.for_message(message, envelope, seq=held.seq, received_at=held.received_at)


def _build_task(context: DigestContext, account_id: str, decision: str, received_at: datetime) -> DigestEntry:
    return DigestEntry(
        f"still has access, because {decision} (received {context.ago(received_at)}) could not be processed",
        account_id,
        separator=":",
        newest=format_db_timestamp(received_at),
        since=context.policy.local_date(received_at),
        is_urgent=True,
    )


async def list_discard_tasks(context: AnyContext) -> list[str]:
    """Return a task for each account that keeps or can regain its access if this message is discarded."""
    is_decision = context.message.kind in DECISION_NAMES
    remedy = (
        "If it still applies, repeat it." if is_decision else "Ask the licensing office to send the current status."
    )
    tasks = [
        f"Account {account.account_id} {_REMAINING_ACCESS[account.state]}, because {decision} was discarded. {remedy}"
        async for account, decision in _iter_withdrawals(context)
    ]
    # A list can have thousands of these, and the next list repeats them.
    if lapsed_count := await count_listed_lapses(context):
        lapsed = format_count(lapsed_count, "account")
        tasks.append(f"A license list that would have suspended {lapsed} was discarded. Have a current list loaded.")
    return tasks


async def has_newer_status(context: HandlerContext[CredentialChanged]) -> bool:
    """Return whether the credential's status on file takes precedence over this message's."""
    changes = await predict_changes(context)
    return bool(changes) and all(change.after is None for change in changes)


async def _iter_withdrawals(context: AnyContext) -> AsyncIterator[tuple[Account, str]]:
    """Yield each account whose access the message would end at once, with a description of the decision."""
    message = context.message
    if message.kind in DECISION_NAMES:
        account = await accounts.get(context.tx, message.account_id)
        if account is not None and await _would_restrict(context, account):
            yield account, DECISION_NAMES[message.kind]
        return
    for account, status in await list_ended_credentials(context):
        ending = status.status if status.status in SANCTIONS else "lapsed"
        yield account, f"a report that the {_CREDENTIALS[status.kind]} is {ending}"


async def _would_restrict(context: AnyContext, account: Account) -> bool:
    """Return whether an administrator's decision would take more access away than the account has lost already."""
    message = context.message
    if isinstance(message, AccountSuspended) and not await _extends_suspension(context, account, message.until):
        return False
    if account.state == "deactivated" and not isinstance(message, AccountDeactivated):
        is_contact = bool(await dispensers.load_by_contact(context.tx, account.email))
        return is_contact and not await is_barred(context, account.email)
    return account.is_open


async def _extends_suspension(context: Context, account: Account, until: date | None) -> bool:
    """Return whether a suspension would last beyond both today and an administrator's present one. None is indefinite."""
    end_dates = await access_emails.load_end_dates(context.tx, account.account_id)
    covered_until = context.today
    if "administrator" in end_dates:
        covered_until = max(covered_until, end_dates["administrator"] or date.max)
    return (until or date.max) > covered_until
