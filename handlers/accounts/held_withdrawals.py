"""Find the accounts that are still active only because we have not processed a message (rules 20, 21)."""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import datetime
from typing import Final

from handlers.accounts.main_numbers import get_reported_at
from handlers.context import AnyContext, Context, HandlerContext
from handlers.digest import DigestContext, DigestEntry
from handlers.program.dates import format_count
from handlers.rights.held import is_authorized
from handlers.secrets.held_messages import read_held_message
from messages.account import AccountDeactivated, AccountRevoked, AccountSuspended
from messages.credential import SANCTIONS, CredentialChanged, CredentialRosterReceived
from messages.message import Message
from store.accounts import accounts, credentials
from store.contract import format_db_timestamp
from store.messaging import held_messages
from store.messaging.held_messages import HeldMessage
from store.operations import paused, queue_samples
from store.operations.waiting import USUAL_WAIT_MAX

_DECISIONS: Final = {
    AccountSuspended.kind: "a suspension",
    AccountRevoked.kind: "a revocation",
    AccountDeactivated.kind: "a deactivation",
}
_KINDS: Final = frozenset({*_DECISIONS, CredentialChanged.kind, CredentialRosterReceived.kind})
_QUEUES: Final = ("pmp.account", "pmp.credential", "pmp.import")
_CREDENTIALS: Final = {"csp": "CSP registration", "dea": "DEA registration", "license": "license"}


async def list_candidates(context: Context) -> list[HeldMessage]:
    """Return the held messages whose type can end an account's access, oldest first."""
    held = await held_messages.list_of_family(context.tx, "account")
    held += await held_messages.list_of_family(context.tx, "credential")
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
        async for account_id, decision in _iter_withdrawals(message_context):
            if account_id not in tasks and await is_authorized(message_context):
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
    # Samples are compared with the newest one, because a daily job's time is midnight, and a dry run's may be in the future.
    newest_at = max((sample.sampled_at for sample in samples.values()), default=context.now)
    return [
        DigestEntry(
            f"The queue {queue} {delay}, so a suspension or revocation may be waiting",
            item=queue,
            since=context.policy.local_date(sample.watermark),
            is_urgent=True,
        )
        for queue, sample in samples.items()
        if queue in _QUEUES and (delay := _describe_delay(sample, newest_at, is_paused=queue in paused_components))
    ]


def _describe_delay(sample: queue_samples.QueueSample, newest_at: datetime, *, is_paused: bool) -> str | None:
    if newest_at - sample.sampled_at > USUAL_WAIT_MAX:
        return "is not being read"
    messages = format_count(sample.message_count, "message")
    if is_paused and sample.message_count:
        return f"is paused with {messages}"
    is_late = sample.wait > USUAL_WAIT_MAX and sample.queue != "pmp.import"  # An ordinary import takes hours.
    return f"is far behind with {messages}" if is_late else None


async def list_discard_tasks(context: AnyContext) -> list[str]:
    """Return a task for each account that keeps its access if this message is discarded."""
    return [
        f"Account {account_id} still has access, because {decision} was discarded. If it still applies, end that access."
        async for account_id, decision in _iter_withdrawals(context)
    ]


async def has_newer_status(context: HandlerContext[CredentialChanged]) -> bool:
    """Return whether the credential's status was reported again after this message."""
    message = context.message
    holdings = await credentials.list_holdings(context.tx, message.credential, message.account_id, message.number)
    return any(holding.as_of and holding.as_of > get_reported_at(context) for holding in holdings)


async def _iter_withdrawals(context: AnyContext) -> AsyncIterator[tuple[str, str]]:
    """Yield each active account whose access the message would end, with a description of the decision."""
    message = context.message
    if message.kind in _DECISIONS:
        account = await accounts.get(context.tx, message.account_id)
        is_over = isinstance(message, AccountSuspended) and message.until is not None and message.until < context.today
        if account is not None and account.state == "active" and not is_over:
            yield account.account_id, _DECISIONS[message.kind]
        return
    for kind, account_id, number, status in _list_ended_credentials(message):
        for holding in await credentials.list_holdings(context.tx, kind, account_id, number):
            if holding.state == "active" and holding.role in context.programme.roles.needing(kind):
                yield holding.account_id, f"a report that the {_CREDENTIALS[kind]} is {status}"


def _list_ended_credentials(message: Message) -> list[tuple[credentials.Kind, str | None, str | None, str]]:
    """Return the type, account ID, number and status of each credential that a message reports as no longer valid."""
    if isinstance(message, CredentialRosterReceived):  # A list's expirations do not suspend anyone at once.
        return [("csp", None, row.csp_number, row.status) for row in message.holders if row.status in SANCTIONS]
    if isinstance(message, CredentialChanged) and message.status != "active":
        return [(message.credential, message.account_id, message.number, message.status)]
    return []
