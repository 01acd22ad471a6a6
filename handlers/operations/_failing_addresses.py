"""Describe the addresses whose emails bounce as tasks for administrators.

A task names the account or the pharmacies that use the address. It gives the address only for a pharmacy, which can have
several contacts (rule 27).
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from datetime import timedelta
from typing import Final, NamedTuple

from handlers.digest import TASK_DAYS, DigestContext, DigestEntry
from handlers.program.dates import format_count
from messages.values.sentences import join_with_and
from store.contract import format_db_timestamp
from store.dispensing import contact_access, dispensers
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


async def list_address_tasks(context: DigestContext) -> list[DigestEntry]:
    """Return the tasks about failing addresses. The email mentions each once, and the task list keeps it."""
    suppressed = await bounces.list_suppressed_in_use(context.tx)
    forwarded = await forwarding_failures.list_recent(context.tx, context.now - timedelta(days=TASK_DAYS))
    return [
        *await _describe_all(context, suppressed, _SUPPRESSED),
        *await _describe_all(context, forwarded, _FORWARDED),
    ]


async def _describe_all(
    context: DigestContext, addresses: Sequence[FailingAddress], problem: _Problem
) -> list[DigestEntry]:
    period_start, period_end = context.since_last
    listed = [
        address for address in addresses if context.includes_today or period_start <= address.since_at < period_end
    ]
    dispensers_by_address = await contact_access.load_open_dispensers(context.tx, context.today) if listed else {}
    entries = []
    other_times = []
    for address in listed:
        newest = format_db_timestamp(address.since_at)
        pharmacies = await _name_pharmacies(context, dispensers_by_address.get(address.address_key, ()))
        if address.account_id:
            text = problem.text.format("this user") + (f"; also the contact of {pharmacies}" if pharmacies else "")
            task = address.account_id + problem.task_suffix
            entries.append(DigestEntry(text, reference=address.account_id, task=task, newest=newest))
        elif pharmacies:
            text = f"{pharmacies}: {problem.text.format(address.address_key)}"
            entries.append(
                DigestEntry(text, task=f"(contact) {address.address_key}{problem.task_suffix}", newest=newest)
            )
        else:
            other_times.append(newest)
    if other_times:
        count = len(other_times)
        text = f"{format_count(count, 'address', 'addresses')} belonging to a pharmacy, applicant, or other contact"
        text += problem.others_suffix
        entries.append(DigestEntry(text, task=f"(others){problem.task_suffix}", newest=max(other_times), number=count))
    return entries


async def _name_pharmacies(context: DigestContext, keys: Collection[str]) -> str:
    """Return the names and numbers of these dispensers, or an empty string if there are none."""
    if not keys:
        return ""
    pharmacies = await dispensers.load_histories(context.tx, sorted(keys)[:_NAMED_PHARMACIES_MAX])
    names = [
        f"{pharmacy.name} ({', '.join(filter(None, (pharmacy.number, pharmacy.contact_phone)))})"
        for _, pharmacy in sorted(pharmacies.items())
    ]
    if unnamed_count := len(keys) - len(names):
        names.append(f"{unnamed_count} more")
    return join_with_and(names)
