"""The sections of the administrators' daily digest that cover the license list, failures and the audit trail.

They are in the order of the email. The first argument is a section's place among those of all features. It is also stored, so
it never changes, and neither does a ``key``.
"""

import sys
from collections.abc import Sequence
from datetime import timedelta

from handlers.digest import (
    DigestContext,
    DigestEntry,
    SectionRows,
    digest_section,
    first_rows,
    follow_up_section,
    format_on_demand,
    query_rows,
)
from handlers.operations import license_lists, unverified_registrations
from handlers.operations._failing_addresses import list_address_tasks, list_contact_tasks
from handlers.operations._failure_rows import describe_dead_letters, describe_unsent_emails, list_failing_components
from messages.values.date_display import format_date
from store.accounts import license_holds
from store.accounts.license_lists import count_awaiting, load_awaiting
from store.contract import format_db_timestamp
from store.operations import audit, overview

_FORWARD = "Please forward this list to your system administrator."
_ENDED_SANCTION_LISTED_FOR = timedelta(days=30)
"""By then, four more weekly lists have confirmed the end of a sanction."""


@follow_up_section(
    36,
    "Sanctions that a license list has ended",
    "A license list shows these registrations as active again, so they no longer block the accounts. Confirm each one with "
    "the licensing office. If the sanction still applies, suspend the account.",
    key="ended-sanctions",
    page="admin_account",
    stays_done=True,
)
async def ended_sanctions(context: DigestContext) -> list[DigestEntry]:
    """Return the accounts whose CSP registration was suspended, surrendered or revoked until a recent list (rule 21)."""
    return [
        DigestEntry(
            context.with_age(
                f"was {ended.ended_sanction} until a license list showed it as active", ended.sanction_ended_at
            ),
            ended.account_id,
            separator=":",
            task=ended.account_id,
            newest=format_db_timestamp(ended.sanction_ended_at),
            since=context.policy.local_date(ended.sanction_ended_at),
        )
        for ended in await license_holds.list_ended_sanctions(context.tx, context.now - _ENDED_SANCTION_LISTED_FOR)
    ]


async def _load_unverified(context: DigestContext, among: Sequence[DigestEntry] | None = None) -> SectionRows:
    roles = context.programme.roles
    accounts = await unverified_registrations.find_accounts(
        context.tx,
        context.policy,
        roles,
        context.now,
        overdue=license_lists.select_overdue_accounts(context.policy, roles, context.today),
        among=None if among is None else [entry.reference for entry in among],
    )
    return format_on_demand(
        accounts,
        lambda account: DigestEntry(
            account.reason, account.account_id, separator=":", task=account.task or account.account_id
        ),
    )


@digest_section(
    37,
    "CSP registrations to verify",
    "These accounts are still active, but the license lists do not confirm their registrations. Check each one with the "
    "licensing office. Then correct the CSP number, suspend the account, or mark the task as done.",
    key="unverified-registrations",
    page="admin_account",
    follow_up=unverified_registrations.FOLLOW_UP,
    recheck=_load_unverified,
)
async def registrations_to_verify(context: DigestContext) -> SectionRows:
    """Return the accounts that the lists lack, or have shown as in renewal for months (rule 21)."""
    return await _load_unverified(context)


@follow_up_section(
    38,
    "License list",
    "Please ask your system administrator to load the state’s current license list.",
    key="license-list-needed",
)
async def license_list_needed(context: DigestContext) -> list[DigestEntry]:
    """Return why a new license list is needed (rule 21). If the task was marked as done, a new reason brings it back."""
    alert = await license_lists.find_alert(context.tx, context.policy, context.programme.roles, context.today)
    return [DigestEntry(alert.text, task=alert.about)] if alert else []


@digest_section(
    39,
    "Expired registrations that no license list has confirmed",
    "These accounts are still active. If a new list does not settle them, check each registration with the licensing "
    "office. Then record the renewal, or suspend the account.",
    key="expired-registrations-that-no-license-list-has-confirmed",
    page="admin_account",
)
async def unconfirmed_expirations(context: DigestContext) -> SectionRows:
    """Return the accounts whose CSP registration expired more than 30 days ago, earliest first (rule 21)."""
    overdue = license_lists.select_overdue_accounts(context.policy, context.programme.roles, context.today)
    if overdue is None:
        return SectionRows()

    async def load_entries(offset: int, limit: int) -> list[DigestEntry]:
        return [
            DigestEntry(
                f"expired {format_date(account.lapses_on - timedelta(days=1))}",
                account.account_id,
                separator=":",
                since=account.lapses_on,
            )
            for account in await load_awaiting(context.tx, overdue, offset=offset, limit=limit)
        ]

    return await query_rows(
        await count_awaiting(context.tx, overdue, limit=sys.maxsize), load_entries, page_rows=context.page_rows
    )


@follow_up_section(79, "Failing system components", _FORWARD, key="failing")
async def failing(context: DigestContext) -> list[DigestEntry]:
    """Return the components that are failing now. An unavailable section has its own notice."""
    return await list_failing_components(context)


@follow_up_section(80, "Messages that could not be processed", _FORWARD, key="dead-letters")
async def dead_letters(context: DigestContext) -> list[DigestEntry]:
    """Return the open dead letters by cause."""
    causes = await overview.group_dead_letters(context.tx, context.since_last.end)
    return [describe_dead_letters(cause, context) for cause in causes]


@follow_up_section(81, "Emails that were not sent", _FORWARD, key="mails-not-left")
async def mails_not_left(context: DigestContext) -> list[DigestEntry]:
    """Return how many emails are held, and how many were refused since the last business day."""
    period = context.while_new
    counts = await overview.count_unsent_emails(context.tx, refused_since=period.start, refused_until=period.end)
    return [describe_unsent_emails(emails, context) for emails in counts]


@follow_up_section(
    82,
    "Undeliverable email addresses",
    "Call these users to get a working email address, or deactivate the account if the user has left. We try "
    "each address again from time to time, and remove it from this list when it works. Your system administrator can list "
    "the suppressed addresses.",
    key="addresses-marked",
    # Each row links to this portal page, for the account in its ``reference``.
    page="admin_account",
    stays_done=True,
)
async def addresses_marked(context: DigestContext) -> list[DigestEntry]:
    """Return the accounts whose emails bounce, and count such addresses whose owner is unknown."""
    return await list_address_tasks(context)


@follow_up_section(
    83,
    "Pharmacies whose emails bounce",
    "Call each pharmacy. Then replace its contact under “Edit details” on its page, or mark the task as done.",
    key="pharmacies-whose-emails-bounce",
    page="admin_pharmacy",
    about="Pharmacy",
    stays_done=True,
)
async def bouncing_contacts(context: DigestContext) -> list[DigestEntry]:
    """Return the pharmacies with a contact whose emails bounce, unless the contact's account is listed instead."""
    return await list_contact_tasks(context)


@digest_section(
    99,
    "Audit trail checkpoint",
    "Please keep this email. Your system administrator can use the code below to verify that no earlier audit trail entry "
    "has been changed or deleted.",
    key="audit-trail-checkpoint",
    needs_you=False,  # The email's subject does not count this section as a task.
    is_listed=False,  # The section appears only in the email, and not in the portal's task list.
)
async def audit_heads(context: DigestContext) -> SectionRows:
    """Return the last hash of each chain of the audit trail. On Mondays they are sent even if no task is pending."""
    heads = await audit.heads(context.tx)
    if not heads:
        return SectionRows()
    is_monday = context.today.isoweekday() == 1
    pending_count = len(heads) if is_monday else 0  # The digest is sent only if some section has a count.
    return first_rows([DigestEntry(audit.format_heads(heads))], number=pending_count)
