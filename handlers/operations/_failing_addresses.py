"""Describe the addresses whose emails bounce as tasks for administrators.

A task names the account or the pharmacies that use the address. It gives the address only for a pharmacy, which can have
several contacts (rule 27).
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import date, timedelta
from typing import Final, NamedTuple

from handlers.digest import TASK_DAYS, DigestContext, DigestEntry
from handlers.program.dates import format_count
from messages.values.sentences import join_with_and
from store.contract import format_db_timestamp
from store.dispensing import contact_access, contact_changes, dispensers
from store.messaging import bounces, forwarding_failures
from store.messaging.bounces import FailingAddress

_NAMED_PHARMACIES_MAX: Final = 3
"""A chain's head office can be the contact of hundreds."""


class _Problem(NamedTuple):
    """The wording and the task keys of one way in which an address fails."""

    text: str
    """It has a placeholder for the recipient."""
    others_suffix: str
    task_suffix: str


_SUPPRESSED: Final = _Problem("emails to {} are bouncing", others_suffix="", task_suffix="")
_FORWARDED: Final = _Problem(
    "emails to {} are still sent, but bounce from a group member or a forwarding address",
    others_suffix=", with bounces from a group member or a forwarding address",
    task_suffix=" forwarded",
)


class _Failure(NamedTuple):
    """One failing address."""

    address: FailingAddress
    problem: _Problem
    dispenser_keys: Sequence[str]
    """The open dispensers that have it as a contact."""


async def list_address_tasks(context: DigestContext) -> list[DigestEntry]:
    """Return a task for each account whose address fails, and count the addresses of neither an account nor a pharmacy."""
    failures = await _load_failures(context)
    entries = [await _describe_account(context, failure) for failure in failures if failure.address.account_id]
    others = [failure for failure in failures if not failure.address.account_id and not failure.dispenser_keys]
    return entries + await _count_others(context, others)


async def list_contact_tasks(context: DigestContext) -> list[DigestEntry]:
    """Return a task for each failing address of a pharmacy's contact who has no account."""
    return [
        await _describe_contact(context, failure)
        for failure in await _load_failures(context)
        if failure.dispenser_keys and not failure.address.account_id
    ]


async def _load_failures(context: DigestContext) -> list[_Failure]:
    """Return each failing address once, the suppressed ones first."""
    suppressed = await bounces.list_suppressed_in_use(context.tx)
    forwarded = await forwarding_failures.list_recent(context.tx, context.now - timedelta(days=TASK_DAYS))
    if not suppressed and not forwarded:
        return []
    suppressed_keys = {address.address_key for address in suppressed}
    still_sent = [address for address in forwarded if address.address_key not in suppressed_keys]
    dispensers_by_address = await contact_access.load_open_dispensers(context.tx, context.today)
    _, period_end = context.since_last
    return [
        _Failure(address, problem, sorted(dispensers_by_address.get(address.address_key, ())))
        for problem, addresses in ((_SUPPRESSED, suppressed), (_FORWARDED, still_sent))
        for address in addresses
        if context.includes_today or address.since_at < period_end
    ]


async def _describe_account(context: DigestContext, failure: _Failure) -> DigestEntry:
    account_id = failure.address.account_id or ""
    text = failure.problem.text.format("this user") + await _mention_pharmacies(context, failure.dispenser_keys)
    return replace(_build_task(context, failure, account_id, text), reference=account_id)


async def _describe_contact(context: DigestContext, failure: _Failure) -> DigestEntry:
    """Return a row that links to the first of the contact's pharmacies."""
    address = failure.address.address_key
    first_key, *other_keys = failure.dispenser_keys
    pharmacy = (await dispensers.load_histories(context.tx, [first_key]))[first_key]
    name_in_text = "" if context.includes_today else pharmacy.name  # The Dashboard has the name in the link.
    text = ", ".join(filter(None, (name_in_text, pharmacy.contact_phone, failure.problem.text.format(address))))
    text += await _mention_pharmacies(context, other_keys)
    task = _build_task(context, failure, f"(contact) {address}", text)
    return replace(task, reference=pharmacy.number, name=pharmacy.name)


async def _count_others(context: DigestContext, failures: Sequence[_Failure]) -> list[DigestEntry]:
    """Return one row for each problem. The email counts only the new addresses, because the row names nobody to call."""
    period_start, _ = context.while_new
    listed = [failure for failure in failures if context.includes_today or failure.address.since_at >= period_start]
    if not listed:
        return []
    # No open pharmacy uses these addresses, so one that was ever a contact has been replaced, or its pharmacy has closed.
    contacts = await contact_access.load_open_dispensers(context.tx, date.min)
    former_contacts = {*contacts, *await contact_changes.load_removed_addresses(context.tx)}
    needed = [failure for failure in listed if failure.address.address_key not in former_contacts]
    entries = []
    for problem in (_SUPPRESSED, _FORWARDED):
        if times := [failure.address.since_at for failure in needed if failure.problem == problem]:
            count = format_count(len(times), "address", "addresses")
            entries.append(
                DigestEntry(
                    f"{count} belonging to a pharmacy, applicant, or other contact{problem.others_suffix}",
                    task=f"(others){problem.task_suffix}",
                    newest=format_db_timestamp(max(times)),
                    number=len(times),
                    new_number=sum(since_at >= period_start for since_at in times),
                    since=context.policy.local_date(min(times)),
                )
            )
    return entries


def _build_task(context: DigestContext, failure: _Failure, subject: str, text: str) -> DigestEntry:
    since_at = failure.address.since_at
    return DigestEntry(
        text,
        task=subject + failure.problem.task_suffix,
        newest=format_db_timestamp(since_at),
        since=context.policy.local_date(since_at),
    )


async def _mention_pharmacies(context: DigestContext, keys: Collection[str]) -> str:
    """Return the end of a row that names these dispensers, or an empty string if there are none."""
    if not keys:
        return ""
    pharmacies = await dispensers.load_histories(context.tx, sorted(keys)[:_NAMED_PHARMACIES_MAX])
    names = [
        f"{pharmacy.name} ({', '.join(filter(None, (pharmacy.number, pharmacy.contact_phone)))})"
        for _, pharmacy in sorted(pharmacies.items())
    ]
    if unnamed_count := len(keys) - len(names):
        names.append(f"{unnamed_count} more")
    return f"; also the contact of {join_with_and(names)}"
