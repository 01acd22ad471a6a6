"""Find the accounts that keep their access only because we have not processed a message (rules 20, 21)."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable
from datetime import date, datetime, timedelta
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
from store.operations import flow, paused, queue_samples
from store.operations.clocks import is_from_future

DECISION_NAMES: Final = {
    AccountSuspended.kind: "a suspension",
    AccountRevoked.kind: "a revocation",
    AccountDeactivated.kind: "a deactivation",
}
LIST_KINDS: Final = (CredentialRosterReceived.kind, ImportLicenses.kind)
_KINDS: Final = frozenset({*DECISION_NAMES, CredentialChanged.kind, *LIST_KINDS})
_FAMILIES: Final = ("account", "credential", "import")
_QUEUES: Final = tuple(f"pmp.{family}" for family in _FAMILIES)
_STARTUP: Final = timedelta(minutes=2)
"""After a stop of the whole site, the first heartbeat can come this long before the first samples."""
_CREDENTIALS: Final = {"csp": "CSP registration", "dea": "DEA registration", "license": "license"}
_REMAINING_ACCESS: Final = {
    "active": "still has access",
    "suspended": "is suspended but can regain access",
    "deactivated": "is deactivated but can still act for a pharmacy",
}


async def list_candidates(context: Context) -> list[HeldMessage]:
    """Return the held messages whose type can end an account's access, oldest first."""
    held = [message for family in _FAMILIES for message in await held_messages.list_of_family(context.tx, family)]
    return sorted((message for message in held if message.kind in _KINDS), key=lambda message: message.seq)


async def list_tasks(context: DigestContext) -> list[DigestEntry]:
    """Return one urgent task for each active account whose access a held message would end."""
    tasks: dict[str, DigestEntry] = {}
    for held in await list_candidates(context):
        envelope = await held_messages.load_envelope(context.tx, held.seq)
        message = envelope and read_held_message(envelope, context.programme.vault)
        if envelope is None or message is None:
            continue
        message_context = context.for_message(message, envelope, seq=held.seq, received_at=held.received_at)
        async for account, decision in _iter_withdrawals(message_context):
            account_id = account.account_id
            if account.state == "active" and account_id not in tasks and await is_authorized(message_context):
                tasks[account_id] = DigestEntry(
                    f"still has access, because {decision} (received {context.ago(held.received_at)}) could not be processed",
                    account_id,
                    separator=":",
                    newest=format_db_timestamp(held.received_at),
                    since=context.policy.local_date(held.received_at),
                    is_urgent=True,
                )
    return list(tasks.values())


async def list_queue_tasks(context: DigestContext) -> list[DigestEntry]:
    """Return an urgent task for each delayed queue that may hold such a message. We cannot see which ones it holds."""
    samples = await queue_samples.load(context.tx)
    paused_components = {pause.part for pause in await paused.pauses(context.tx)}
    now = await _find_present_time(context, samples.values())
    return [
        DigestEntry(
            f"The queue {queue} {delay}, so a suspension or revocation may be waiting",
            item=queue,
            since=context.policy.local_date(sample.watermark),
            is_urgent=True,
        )
        for queue, sample in samples.items()
        if queue in _QUEUES and (delay := _describe_delay(sample, now, is_paused=queue in paused_components))
    ]


async def _find_present_time(context: DigestContext, samples: Iterable[queue_samples.QueueSample]) -> datetime:
    """Return the time of the newest sample or heartbeat. A daily job's own time is midnight, and a preview's is in the future."""
    sampled_at = max((sample.sampled_at for sample in samples), default=context.now)
    latest_possible = context.now if context.includes_today else context.now + timedelta(days=1)
    heartbeats = [
        process.seen_at
        for process in await flow.list_processes(context.tx, since=sampled_at)
        if process.seen_at - process.started_at > _STARTUP and not is_from_future(process.seen_at, latest_possible)
    ]
    return max([sampled_at, *heartbeats])


def _describe_delay(sample: queue_samples.QueueSample, now: datetime, *, is_paused: bool) -> str | None:
    lateness = sample.find_lateness(now)
    if lateness == "unread":
        return "is not being read"
    messages = format_count(sample.message_count, "message")
    if is_paused and sample.message_count:
        return f"is paused with {messages}"
    return f"is far behind with {messages}" if lateness == "slow" else None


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
    if isinstance(message, AccountSuspended):
        end_dates = await access_emails.load_end_dates(context.tx, account.account_id)
        suspended_until = end_dates.get("administrator", context.today) or date.max
        if (message.until or date.max) <= max(suspended_until, context.today):
            return False
    if account.state == "deactivated" and not isinstance(message, AccountDeactivated):
        is_contact = bool(await dispensers.load_by_contact(context.tx, account.email))
        return is_contact and not await is_barred(context, account.email)
    return account.is_open
