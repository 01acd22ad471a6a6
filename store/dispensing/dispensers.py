"""Store who must report, through which senders, how far each one reported, and who is exempt (rules 40–43 and 61)."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date
from typing import Final, Literal, NamedTuple

from messages.message import normalise_address
from store.contract import Row, Transaction
from store.fields import count_with, read, run_with
from store.paging import paged

Kind = Literal["pharmacy", "practitioner", "veterinarian"]
Period = tuple[date, date]
"""The first and the last day of a period."""
Facility = Literal["", "institutional", "treatment_programme", "licensed_facility"]
_FOR_GOOD: Final = "9999-12-31"
_TEMPORARILY_CLOSED: Final = "temporarily_closed"
"""It is stored as an exemption without a reason. So every release stops its reminders, and none marks a record as exempt."""


class Exemption(NamedTuple):
    """An exemption of a dispenser, from its first to its last day (rule 43)."""

    reason: str
    from_on: str
    to_on: str


@dataclass(frozen=True, slots=True)
class Dispenser:
    """A registered dispenser. ``dispenser`` is the number that identifies it: DEA, or else NPI, or else NCPDP."""

    dispenser: str
    name: str
    kind: Kind
    facility: Facility
    dea: str
    npi: str
    ncpdp: str
    contact_email: str
    submitters: tuple[str, ...]
    contact_phone: str = ""
    covered_to: str = ""
    exemptions: tuple[Exemption, ...] = ()
    further_contacts: tuple[str, ...] = ()
    has_gaps: bool = field(default=False, compare=False)
    """Whether days before ``covered_to`` are missing (rule 42). Only ``by_number`` and ``get`` load it."""

    @property
    def contacts(self) -> tuple[str, ...]:
        """Return the addresses that get the dispenser's e-mails and may report for it, each once."""
        return _distinct((self.contact_email, *self.further_contacts))

    @property
    def numbers(self) -> tuple[str, ...]:
        """Return all numbers of the dispenser."""
        return tuple(number for number in (self.dea, self.npi, self.ncpdp) if number)

    def exempt_on(self, day: str) -> str | None:
        """Return the reason why the dispenser is exempt on a day, or None."""
        reasons = (e.reason for e in self.exemptions if e.from_on <= day <= e.to_on)
        return next((reason for reason in reasons if reason != _TEMPORARILY_CLOSED), None)


class Report(NamedTuple):
    """A report of a dispenser: the last day that it covers, and the day on which it arrived (rule 42)."""

    number: str
    covered_to: str
    reported_on: str


@dataclass(frozen=True, slots=True)
class OverdueDispenser:
    """A dispenser without a report for the days after ``covered_to``.

    Zero reports and exemptions may cover some of these days.
    """

    dispenser: str
    name: str
    kind: Kind
    dea: str
    npi: str
    ncpdp: str
    contact_email: str
    contact_phone: str
    covered_to: date
    closed_on: date | None
    zero_periods: tuple[Period, ...]
    exemptions: tuple[Period, ...]


async def register(tx: Transaction, one: Dispenser, *, on: date, seq: int) -> None:
    """Store the data of a dispenser and replace earlier data.

    Its further contacts stay. How far it reported changes only if it had closed.
    """
    await run_with(tx, "dispensers.put", one, submitters=json.dumps(one.submitters), registered_on=on, seq=seq)
    await _put_numbers(tx, one)
    await tx.run("dispensers.forget_submitters", dispenser=one.dispenser)
    await tx.insert_all("dispensers.put_submitter", [(sender, one.dispenser) for sender in sorted({*one.submitters})])


async def change(tx: Transaction, dispenser: Dispenser, *, seq: int) -> None:
    """Store the name, kind, numbers, first contact and phone number of a registered dispenser."""
    await run_with(tx, "dispensers.change", dispenser, seq=seq)
    await _put_numbers(tx, dispenser)


async def _put_numbers(tx: Transaction, dispenser: Dispenser) -> None:
    await tx.run("dispensers.forget_numbers", dispenser=dispenser.dispenser)
    await tx.insert_all("dispensers.put_number", [(number, dispenser.dispenser) for number in dispenser.numbers])


async def set_further_contacts(tx: Transaction, dispenser: Dispenser) -> None:
    """Replace the contacts that a dispenser has beside its first one."""
    key, further = dispenser.dispenser, dispenser.contacts[1:]
    await tx.run("dispensers.set_further_contacts", dispenser=key, further_contacts=json.dumps(further))
    await tx.run("dispensers.forget_further_contacts", dispenser=key)
    await tx.insert_all("dispensers.put_further_contact", [(normalise_address(address), key) for address in further])


async def is_key(tx: Transaction, number: str) -> bool:
    """Return whether a dispenser is stored under this number. It may have other numbers by now."""
    return await tx.row("dispensers.has_key", dispenser=number) is not None


async def by_number(tx: Transaction, numbers: Collection[str]) -> Mapping[str, Dispenser] | None:
    """Return the dispensers with these numbers. Return None if the programme has registered no dispensers at all."""
    rows = await tx.rows("dispensers.among", numbers=json.dumps(sorted(numbers)))
    if not rows:
        return None if await tx.row("dispensers.any") is None else {}
    keys = json.dumps(sorted({row["dispenser"] for row in rows}))
    exemptions = defaultdict(list)
    for row in await tx.rows("dispensers.exemptions", dispensers=keys):
        exemptions[row["dispenser"]].append(
            Exemption(row["reason"] or _TEMPORARILY_CLOSED, row["from_on"], row["to_on"])
        )
    return {row["number"]: _dispenser(row, exemptions[row["dispenser"]], has_gaps=row["gaps"] > 0) for row in rows}


async def has_closed(tx: Transaction, number: str, *, by: date) -> bool:
    """Return whether the dispenser with this number closed on that day or earlier."""
    return await tx.row("dispensers.closed_by", number=number, day=by.isoformat()) is not None


async def get(tx: Transaction, number: str) -> Dispenser | None:
    """Return the dispenser with this number, or None."""
    return ((await by_number(tx, [number])) or {}).get(number)


async def contact_of_submitter(tx: Transaction, sender: str) -> str | None:
    """Return the first of ``contacts_of_submitter``, or None."""
    return next(iter(await contacts_of_submitter(tx, sender)), None)


async def contacts_of_submitter(tx: Transaction, sender: str) -> Sequence[str]:
    """Return the addresses that are contacts of all open dispensers for which a sender is registered."""
    first = await tx.row("dispensers.first_of_submitter", sender=sender)
    contacts = _distinct((first["contact_email"], *json.loads(first["further_contacts"]))) if first else ()
    return [
        address
        for address in contacts
        if await tx.row("dispensers.other_of_submitter", sender=sender, address=normalise_address(address)) is None
    ]


def _distinct(addresses: Sequence[str]) -> tuple[str, ...]:
    found: dict[str, str] = {}
    for address in filter(None, addresses):
        found.setdefault(normalise_address(address), address)
    return tuple(found.values())


async def of_contact(tx: Transaction, address: str) -> Sequence[Dispenser]:
    """Return the dispensers with this contact address, without their exemptions."""
    return [_dispenser(row, ()) for row in await tx.rows("dispensers.of_contact", address=normalise_address(address))]


async def submitters_of_contact(tx: Transaction, address: str) -> Sequence[str]:
    """Return the senders that report only for dispensers with this contact address."""
    rows = await tx.rows("dispensers.submitters_of_contact", address=normalise_address(address))
    return [row["sender"] for row in rows]


async def record_reports(tx: Transaction, reports: Sequence[Report]) -> None:
    """Store how far dispensers have reported. An earlier day changes nothing, and unknown numbers are ignored."""
    if reports:
        await tx.run("dispensers.reported", reports=json.dumps(reports))


async def exempt(tx: Transaction, dispenser: str, *, reason: str, from_on: date, to_on: date | None, seq: int) -> None:
    """Store an exemption (rule 43)."""
    days = {"from_on": from_on.isoformat(), "to_on": to_on.isoformat() if to_on else _FOR_GOOD}
    stored = "" if reason == _TEMPORARILY_CLOSED else reason
    await tx.run("dispensers.exempt", dispenser=dispenser, reason=stored, seq=seq, **days)


async def end_exemption(tx: Transaction, dispenser: str, *, ended_on: date) -> bool:
    """End the exemptions of a dispenser on a day. Return False if none lasted longer."""
    return await tx.run("dispensers.end_exemption", dispenser=dispenser, ended_on=ended_on.isoformat()) > 0


async def close(
    tx: Transaction,
    dispenser: str,
    *,
    closed_on: date,
    today: date,
    corrects: bool = False,
    stops_reminders: bool = False,
) -> bool:
    """Store the last day for which the dispenser must report. Return False if it closed before, unless this corrects the day."""
    days = {"closed_on": closed_on.isoformat(), "today": today.isoformat()}
    flags = {"corrects": int(corrects), "stops_reminders": int(stops_reminders)}
    return await tx.run("dispensers.close", dispenser=dispenser, **days, **flags) > 0


async def cancel_closing(tx: Transaction, dispenser: str) -> None:
    """Remove the closing day of a dispenser."""
    await tx.run("dispensers.cancel_closing", dispenser=dispenser)


async def count_reporting(tx: Transaction) -> int:
    """Return how many dispensers must report."""
    return await count_with(tx, "dispensers.reporting")


async def zero_periods(tx: Transaction, dispensers: Collection[str]) -> Mapping[str, Sequence[Period]]:
    """Return the periods of zero reports that are later than the other reports of each dispenser (rule 42)."""
    found = defaultdict(list)
    for row in await tx.rows("dispensers.zero_periods", dispensers=json.dumps(sorted(dispensers))):
        found[row["dispenser"]].append((date.fromisoformat(row["period_from"]), date.fromisoformat(row["period_to"])))
    return found


async def overdue(
    tx: Transaction, kind: Kind, *, covered_to: date, page: int = 1000
) -> AsyncIterator[Sequence[OverdueDispenser]]:
    """Yield the dispensers of a kind that submitted nothing for the time after a day, page by page (rule 42).

    A dispenser that reported up to its closing is left out.
    """
    after = {"after_day": ("covered_to", ""), "after": ("dispenser", "")}
    day = covered_to.isoformat()
    async for rows in paged(tx, "dispensers.behind", page=page, after=after, kind=kind, covered_to=day):
        yield await with_periods(tx, rows)


async def load_histories(tx: Transaction, keys: Collection[str]) -> Mapping[str, OverdueDispenser]:
    """Return these dispensers by their key, with their zero reports, exemptions and closing days."""
    if not keys:
        return {}
    rows = await tx.rows("dispensers.with_keys", dispensers=json.dumps(sorted(keys)))
    return {history.dispenser: history for history in await with_periods(tx, rows)}


async def with_periods(tx: Transaction, rows: Sequence[Row]) -> Sequence[OverdueDispenser]:
    """Return the dispensers in these rows, with their zero reports and exemptions."""
    names = [row["dispenser"] for row in rows]
    zeros, exemptions = await zero_periods(tx, names), defaultdict(list)
    for row in await tx.rows("dispensers.exemptions", dispensers=json.dumps(names)):
        exemptions[row["dispenser"]].append((date.fromisoformat(row["from_on"]), date.fromisoformat(row["to_on"])))
    return [
        read(
            OverdueDispenser,
            row,
            zero_periods=tuple(zeros.get(row["dispenser"], ())),
            exemptions=tuple(exemptions[row["dispenser"]]),
        )
        for row in rows
    ]


def _dispenser(row: Row, exemptions: Sequence[Exemption], *, has_gaps: bool = False) -> Dispenser:
    lists = {name: tuple(json.loads(row[name])) for name in ("submitters", "further_contacts")}
    return read(Dispenser, row, **lists, contact_phone="", exemptions=tuple(exemptions), has_gaps=has_gaps)
