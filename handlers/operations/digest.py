"""The digest's sections about failures: dead letters, e-mails, addresses and parts of the system; and the audit trail."""

from __future__ import annotations

from handlers.digest import DigestContext, Entry, Rows, digest_section, first_rows, follow_up_section
from handlers.operations.component_failures import select_current
from store.contract import as_text
from store.messaging import bounces
from store.operations import audit, failures, flow, overview
from store.operations.failures import Failure
from store.operations.overview import Cause, OutboxCount

_FORWARD = "Forward this list to your system operator."


@follow_up_section(80, "Messages that failed", _FORWARD)
async def dead_letters(context: DigestContext) -> list[Entry]:
    """Return the open dead letters by cause."""
    return [_cause(cause, context) for cause in await overview.causes(context.tx, context.since_last[1])]


@follow_up_section(81, "E-mails that were not sent", _FORWARD)
async def mails_not_left(context: DigestContext) -> list[Entry]:
    """Return how many e-mails are held, and how many were refused since the last digest."""
    found = await overview.mails_not_left(context.tx, refused_since=context.since_last[0])
    return [_mails(one, context) for one in found]


@follow_up_section(
    82,
    "Addresses that reject e-mail",
    "Call these people, and correct their addresses. Your system operator has the whole list, and can restore an address.",
    page="admin_account",
)
async def addresses_marked(context: DigestContext) -> list[Entry]:
    """Return the accounts that get no e-mail any more, and count the other addresses. An address is not listed (rule 27)."""
    stopped = await bounces.stopped_with_accounts(context.tx)
    entries = [Entry("gets no e-mail", account, task=account, newest=at) for account, at in stopped if account]
    if others := [at for account, at in stopped if not account]:
        text = f"pharmacies, applicants or former users: {len(others)}"
        entries.append(Entry(text, task="(others)", newest=max(others), number=len(others)))
    return entries


def _cause(cause: Cause, context: DigestContext) -> Entry:
    text = f"{cause.count} of {cause.kind}: {cause.code}, the oldest {_age(cause, context)}"
    return Entry(text, task=cause.cause, newest=as_text(cause.newest_at), number=cause.count)


def _mails(one: OutboxCount, context: DigestContext) -> Entry:
    text = f"{one.count} {one.state}, the oldest {_age(one, context)}"
    return Entry(text, task=one.state, newest=one.newest_at, number=one.count)


def _age(one: Cause | OutboxCount, context: DigestContext) -> str:
    return context.ago(one.oldest_at) if one.oldest_at else "today"


@follow_up_section(79, "Parts of the system that fail", _FORWARD)
async def failing(context: DigestContext) -> list[Entry]:
    """Return the parts of the system that fail now."""
    since = context.since_last[0]
    stored = await failures.current(context.tx, after=since)
    processes = await flow.processes(context.tx, since=since)
    return [_failure(failure, context) for failure in select_current(stored, processes, context.now)]


def _failure(one: Failure, context: DigestContext) -> Entry:
    since = context.policy.local_date(one.since_at).isoformat()
    text = f"{one.part}: {one.error}, {one.failures} times since {since}"
    return Entry(text, task=one.part, newest=as_text(one.since_at))


@digest_section(
    99,
    "Heads of the audit trail",
    "Keep this e-mail. With this line, your system operator can prove that no older entry was removed or changed.",
    needs_you=False,
    is_listed=False,
)
async def audit_heads(context: DigestContext) -> Rows:
    """Return the last hashes of the audit trail. On Mondays they are sent even if nothing waits."""
    heads = await audit.heads(context.tx)
    is_monday = context.today.isoweekday() == 1
    return first_rows([Entry(audit.as_short_text(heads))], len(heads) if is_monday else 0) if heads else Rows()
