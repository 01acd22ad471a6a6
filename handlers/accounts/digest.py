"""Build the sections of the administrators' daily digest email that cover accounts and credentials (rules 5, 21, 22).

A section's decorator gives its position in the email, its title, the action to take and the portal page that its rows
link to. ``needs_you=False`` marks a section as informational. Each ``DigestEntry`` is one row: a text and the ID that it is
about. CSP is the state's controlled substance practitioner registration.

A section has room for a limited number of rows, which ``first_rows`` and ``collect_rows`` return. The rows of a
``follow_up_section`` are tasks that an administrator can mark as done, and ``task`` is the key of each. ``about`` says what the
rows' references are if there is no page to link to.

Rule numbers refer to docs/rules.md.
"""

from __future__ import annotations

from functools import partial

from handlers.accounts.states import CREDENTIAL_NAMES
from handlers.digest import (
    DigestContext,
    DigestEntry,
    SectionRows,
    collect_rows,
    digest_section,
    first_rows,
    follow_up_section,
)
from messages.values.sentences import join_with_and
from store.accounts import credentials, suspensions

_make_entry = partial(DigestEntry, separator=":")  # A row then reads "reference: text".
_ELIGIBILITY_TEXTS = {
    "employment_ended": "no longer employed",
    "employment_retired": "retired",
    "role_given_up": "no longer works in this role",
}
_FIELD_LABELS = {"facility": "workplace", "job": "job title", "phone": "phone number"}
"""What the profile form calls the fields whose stored name differs."""


@digest_section(
    40, "Users who may no longer be eligible", "Decide whether each account should remain active.", page="admin_account"
)
async def eligibility_reports(context: DigestContext) -> SectionRows:
    """Return reported changes that may end an account's eligibility, oldest first (rule 22).

    A report's ``why`` is the code of the change, and ``context.ago`` gives text such as ``3 days ago``.
    """
    return await collect_rows(
        suspensions.open_eligibility_reports(context.tx),
        lambda report: _make_entry(
            f"{_ELIGIBILITY_TEXTS.get(report.why, report.why.replace('_', ' '))} (reported {context.ago(report.reported_at)})",
            reference=report.account_id,
        ),
    )


@digest_section(
    41,
    "Accounts suspended for an expired license or registration",
    "No action is needed unless the license or registration records are incorrect.",
    page="admin_account",
    needs_you=False,
)
async def expired_credentials(context: DigestContext) -> SectionRows:
    """Return accounts that were suspended since the last digest because of a credential, and still are (rule 21)."""
    since, _until = context.since_last
    pages = credentials.iter_recent_suspensions(context.tx, since)
    return await collect_rows(
        pages,
        lambda suspension: _make_entry(
            f"{CREDENTIAL_NAMES[suspension.cause.removeprefix('credential:')]} is no longer active",
            reference=suspension.account_id,
        ),
    )


@follow_up_section(
    42,
    "Prescribers without an account",
    "These prescribers have a state controlled substance practitioner (CSP) registration but no PMP account. "
    "Please remind them to register. If any of them have retired, notify the licensing office.",
    about="CSP number",
)
async def unregistered_holders(context: DigestContext) -> list[DigestEntry]:
    """Return the holders of valid CSP registrations who have no account, each with the name in the roster (rule 5)."""
    pages = credentials.unregistered_holders(context.tx, context.today)
    return [
        _make_entry(holder.name or "", reference=holder.number, task=holder.number)
        async for page in pages
        for holder in page
    ]


@digest_section(
    43,
    "Profile changes made by users",
    "If a user changed their name, open the account to see whether the new name needs your confirmation. Other changes "
    "need review only if they affect access.",
    page="admin_account",
    needs_you=False,
)
async def changes_reported(context: DigestContext) -> SectionRows:
    """Return who changed which parts of their profile since the last digest, without the values (rules 22, 27)."""
    since, until = context.since_last
    fields_by_account = await suspensions.reported_changes(context.tx, since, until)
    return first_rows(
        [
            _make_entry(_describe_changed_fields(fields), reference=account_id)
            for account_id, fields in fields_by_account.items()
        ]
    )


def _describe_changed_fields(fields: list[str]) -> str:
    """Summarize the changed profile fields in an account's history.

    The history has only the name of most fields, but it also has the new status of the employment or role. For example,
    ``["job", "phone", "employment: is on leave"]`` becomes ``updated their job title and phone number; is on leave``.
    """
    field_names = []
    statuses = []
    for field in fields:
        name, separator, status = field.partition(": ")
        if separator:
            statuses.append(status)
        else:
            field_names.append(_FIELD_LABELS.get(name, name))
    phrases = [f"updated their {join_with_and(field_names)}"] if field_names else []
    return "; ".join(phrases + statuses).replace("_", " ")
