"""Describe the addresses whose emails bounce as tasks for administrators.

A task names the account or the pharmacies that use the address. It gives the address only for a pharmacy, which can have
several contacts (rule 27).
"""

from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import date, datetime, timedelta
from typing import Final, NamedTuple

from handlers.digest import TASK_DAYS, DigestContext, DigestEntry
from handlers.program.dates import format_count
from messages.values.sentences import join_with_and
from store.contract import format_db_timestamp
from store.dispensing import contact_access, contact_changes, dispenser_histories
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
    """Return a task for each account whose address fails, and count the addresses whose owner is unknown."""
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
    period_end = context.since_last.end
    return [
        _Failure(address, problem, sorted(dispensers_by_address.get(address.address_key, ())))
        for problem, addresses in ((_SUPPRESSED, suppressed), (_FORWARDED, still_sent))
        for address in addresses
        if context.is_dashboard or address.since_at < period_end
    ]


async def _describe_account(context: DigestContext, failure: _Failure) -> DigestEntry:
    account_id = failure.address.account_id or ""
    text = failure.problem.text.format("this user") + await _mention_pharmacies(context, failure.dispenser_keys)
    return replace(_build_task(context, failure, account_id, text), reference=account_id)


async def _describe_contact(context: DigestContext, failure: _Failure) -> DigestEntry:
    """Return a row that links to the first of the contact's pharmacies."""
    address = failure.address.address_key
    first_key, *other_keys = failure.dispenser_keys
    pharmacy = (await dispenser_histories.load_histories(context.tx, [first_key]))[first_key]
    name_in_text = "" if context.is_dashboard else pharmacy.name  # The Dashboard has the name in the link.
    text = ", ".join(filter(None, (name_in_text, pharmacy.contact_phone, failure.problem.text.format(address))))
    text += await _mention_pharmacies(context, other_keys)
    task = _build_task(context, failure, f"(contact) {address}", text)
    return replace(task, reference=pharmacy.number, name=pharmacy.name)


async def _count_others(context: DigestContext, failures: Sequence[_Failure]) -> list[DigestEntry]:
    """Return one row for each problem. The email counts only the new addresses, because the row names nobody to call."""
    new_since = context.while_new.start
    shown = [failure for failure in failures if context.is_dashboard or failure.address.since_at >= new_since]
    if not shown:
        return []
    former_contacts = await _load_former_contacts(context)
    in_use = [failure for failure in shown if failure.address.address_key not in former_contacts]
    entries = []
    for problem in (_SUPPRESSED, _FORWARDED):
        if times := [failure.address.since_at for failure in in_use if failure.problem == problem]:
            entries.append(_describe_others(context, problem, times))
    return entries


async def _load_former_contacts(context: DigestContext) -> set[str]:
    """Return every address that was ever a pharmacy's contact. One that no open pharmacy uses needs no task."""
    ever_open = await contact_access.load_open_dispensers(context.tx, date.min)
    return {*ever_open, *await contact_changes.load_removed_addresses(context.tx)}


def _describe_others(context: DigestContext, problem: _Problem, failing_since: Sequence[datetime]) -> DigestEntry:
    """Count addresses whose owner we do not know. It may still be a pharmacy, if the address is not its registered contact."""
    addresses = format_count(len(failing_since), "address", "addresses")
    new_since = context.while_new.start
    return DigestEntry(
        f"{addresses} belonging to a pharmacy, applicant, or other contact{problem.others_suffix}",
        task=f"(others){problem.task_suffix}",
        newest=format_db_timestamp(max(failing_since)),
        number=len(failing_since),
        new_number=sum(since_at >= new_since for since_at in failing_since),
        since=context.policy.local_date(min(failing_since)),
    )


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
    pharmacies = await dispenser_histories.load_histories(context.tx, sorted(keys)[:_NAMED_PHARMACIES_MAX])
    names = [
        f"{pharmacy.name} ({', '.join(filter(None, (pharmacy.number, pharmacy.contact_phone)))})"
        for _, pharmacy in sorted(pharmacies.items())
    ]
    if unnamed_count := len(keys) - len(names):
        names.append(f"{unnamed_count} more")
    return f"; also the contact of {join_with_and(names)}"
