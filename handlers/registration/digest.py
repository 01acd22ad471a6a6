"""The digest's sections about registrations and agency lists (rules 8, 11)."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from functools import partial

from handlers.digest import DigestContext, Entry, Rows, digest_section, first_rows, rows_of
from handlers.program.dates import day_text
from handlers.registration.states import Lateness, lateness
from store.accounts import numbers
from store.registration import agencies, registrations
from store.registration.registrations import WaitingRegistration

_WAITS_FOR = {"administrator": "", "authorisation": ", for the programme manager"}


async def _waiting(how_late: Lateness, context: DigestContext) -> Rows:
    """Return the registrations that wait for a decision, longest first (rule 11)."""

    def write(one: WaitingRegistration) -> Entry:
        days = context.days_since(one.since)
        waiting = "waiting since today" if days == "today" else f"waiting {days}"
        return Entry(f"{one.role}, {waiting}{_WAITS_FOR[one.state]}", one.registration_id)

    return await rows_of(_only(how_late, context), write)


async def _only(how_late: Lateness, context: DigestContext) -> AsyncIterator[Sequence[WaitingRegistration]]:
    today, policy = context.today, context.policy
    async for page in registrations.waiting_on_programme(context.tx):
        yield [one for one in page if lateness((today - policy.local_date(one.since)).days, policy) == how_late]


_DECIDE = "Approve or reject each one, or ask for what is missing."
_section = partial(digest_section, to_do=_DECIDE, page="admin_registration")
_section(10, "Registrations overdue for a decision")(partial(_waiting, "overdue"))
_section(11, "Registrations late for a decision")(partial(_waiting, "late"))
_section(12, "Registrations waiting for a decision")(partial(_waiting, "in_time"))


@digest_section(
    30,
    "Accounts missing from their agency's list",
    "Ask the agency. If the person has left, close the account.",
    page="admin_account",
)
async def delisted_accounts(context: DigestContext) -> Rows:
    """Return the accounts whose users are not on their agency's new list (rule 8)."""
    return await rows_of(
        agencies.delisted_accounts(context.tx),
        lambda one: Entry(f"{one.agency}, not on the list of {day_text(one.dropped_on)}", one.account_id),
    )


@digest_section(
    31,
    "Accounts that share an NPI or DEA number",
    "Check whose number it is, and close the other account. Until then, health record systems cannot ask with this number.",
    page="admin_account",
)
async def shared_numbers(context: DigestContext) -> Rows:
    """Return the accounts that got one number before new forms were compared (rules 3, 102)."""
    groups = [await numbers.rivals(context.tx, number) for number in await numbers.repeated(context.tx)]
    rows = (
        Entry(f"{one.state}, number also used by {{by}}", one.registration_id, by=other.registration_id, separator=":")
        for group in groups
        for one, other in zip(group, group[1:] + group[:1], strict=True)
    )
    return first_rows(list(dict.fromkeys(rows)))
