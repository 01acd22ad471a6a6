"""Collect the dispensed supplies of a patient, with all that is known about each (rules 88 to 90)."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from typing import Final

from handlers.outcomes import Refuse
from handlers.patients.normalization import identity_in
from handlers.patients.originals import Original, read_original
from handlers.patients.persons import owned_by
from handlers.patients.unprojected_records import Unread
from handlers.program.policy import Policy
from handlers.reviews.attribution import attribute_rows, read_number_pair
from handlers.reviews.projection import record_in
from handlers.reviews.refills import with_refills
from handlers.reviews.shared_numbers import AttributedRow, separate_prescribers
from handlers.reviews.supply import REACH_DAYS, Supply, may_count, reported_on, supply_of
from handlers.reviews.treatments import plus
from store.contract import Row, Transaction
from store.dispensing import drugs
from store.dispensing.drugs import Drug, Knowledge
from store.history import fills
from store.reviews.treatments import PatientRecord

FILLS_MAX: Final = 2000
_ROWS_MAX: Final = 10_000
"""So many records are read for a report, with those before its period."""
_NOTHING_KNOWN: Final = Knowledge({}, {})

Read = tuple[PatientRecord, Row]


@dataclass(frozen=True, slots=True)
class Dispensed:
    """One supply: its record, its text as it was sent, and its monitored drugs. A compound has several."""

    record: PatientRecord
    row: Row
    original: Original
    drugs: tuple[Drug, ...]
    supply: Supply
    known: Knowledge = _NOTHING_KNOWN


@dataclass(frozen=True, slots=True)
class Dispensings:
    """The supplies of a patient, newest first. Records that came after ``complete_to`` may be missing.

    ``earlier`` were filled before the period. It is None if they were not read.
    """

    supplies: Sequence[Dispensed]
    complete_to: datetime | None
    earlier: Sequence[Dispensed] | None = None


async def dispensed_to(
    tx: Transaction,
    people: Collection[str],
    *,
    born_on: Collection[str],
    from_on: date,
    to_on: date,
    policy: Policy,
    today: date = date.max,
    with_earlier: bool = False,
    rows: Sequence[Row] | None = None,
) -> Dispensings:
    """Return all supplies of these patient ids that were filled between two days, and on request those that may reach into them.

    Records that arrived a moment ago are searched by birth date: ``born_on``, and those in older records. Nothing is searched if
    ``rows`` has all their records.

    Raises:
        Refuse: There are more than ``FILLS_MAX``.
    """
    first_day = from_on.isoformat()
    reach = max(REACH_DAYS, policy.alert_window_days) if with_earlier else 0
    reach_on = plus(first_day, -reach)
    read: tuple[Sequence[Read], datetime | None] | None
    if rows is not None and len(rows) <= _ROWS_MAX:
        last_day = to_on.isoformat()
        read = _newest_first((record_in(row), row) for row in rows if reach_on <= row["filled_on"] <= last_day), None
    else:
        read = await _read(tx, people, born_on, date.fromisoformat(reach_on), to_on)
    if read is None and with_earlier:
        read, with_earlier = await _read(tx, people, born_on, from_on, to_on), False
    count = 0 if read is None else sum(record.filled_on >= first_day for record, _ in read[0])
    if read is None or count > FILLS_MAX:
        raise Refuse(
            "too_many_fills", f"There are more than {FILLS_MAX:,} fills. Ask for a shorter period.", field="period"
        )
    records, complete_to = read
    recent = plus(to_on.isoformat(), -reach)  # a short period needs the same chain of refills as a year does
    newest_first = [
        one for one in records if one[0].filled_on >= recent or may_count(one[0], first_day, policy.alert_window_days)
    ]
    found = _with_drugs(await _by_person(tx, newest_first), await _knowledge(tx, newest_first), today, policy)
    return Dispensings(found[:count], complete_to, found[count:] if with_earlier else None)


async def _read(
    tx: Transaction, people: Collection[str], born_on: Collection[str], from_on: date, to_on: date
) -> tuple[Sequence[Read], datetime | None] | None:
    """Return the records, newest first, and until when they are complete; None if there are too many."""
    unread = Unread(tx)
    await unread.read(born_on)
    owned = await owned_by(tx, people, unread=unread)
    known = await fills.of_keys(tx, owned.keys, from_on=from_on, to_on=to_on, most=_ROWS_MAX + 1)
    if len(known) > _ROWS_MAX:
        return None
    if owned.records is None:  # otherwise the unread records of all keys are read already
        dated = known if known and len(owned.keys) == 1 else await fills.newest(tx, owned.keys)
        unread.note({identity_in(row).patient_key: row["patient_born_on"] for row in (*dated, *unread.rows)})
        await unread.read_keys(owned.keys)
    new = (row for row in unread.rows if from_on.isoformat() <= row["filled_on"] <= to_on.isoformat())
    records = [(record_in(row), row) for row in (*known, *new)]
    found = {record.key: (record, row) for record, row in records if owned.has(record)}
    return _newest_first(found.values()), unread.complete_to


def _newest_first(found: Iterable[Read]) -> list[Read]:
    return sorted(found, key=lambda one: (one[0].filled_on, one[0].key), reverse=True)


async def dispensed_by(
    tx: Transaction,
    rows: Sequence[Row],
    policy: Policy,
    today: date = date.max,
) -> list[Dispensed]:
    """Return the supplies in these records, in the same order, whoever the patients are."""
    found = await _by_person(tx, [(record_in(row), row) for row in rows])
    known = await _knowledge(tx, found)
    by_patient: dict[str, list[Read]] = {}
    for one in found:
        by_patient.setdefault(one[0].patient_key, []).append(one)
    supplies = {
        one.record.key: one for group in by_patient.values() for one in _with_drugs(group, known, today, policy)
    }
    return [supplies[record.key] for record, _ in found]


def shown_to(found: Iterable[Dispensed], *, is_administrator: bool) -> list[Dispensed]:
    """Leave out what is collected, but shown to administrators only (rule 88)."""
    return [one for one in found if is_administrator or not one.supply.is_hidden]


async def _by_person(tx: Transaction, found: Sequence[Read]) -> Sequence[Read]:
    """Return the records with one number for each prescriber. Their rows keep the number that was reported."""
    rows = [row for _, row in found]
    if len(set(map(read_number_pair, rows))) <= 1:  # most histories, which so need no query
        return found
    records = await attribute_rows(tx, [record for record, _ in found], rows)
    attributed = [AttributedRow(record.key, record.prescriber, row) for record, row in zip(records, rows, strict=True)]
    (identifiers,) = await separate_prescribers(tx, [attributed])
    separated = [record._replace(prescriber=identifiers.get(record.key, record.prescriber)) for record in records]
    return list(zip(separated, rows, strict=True))


async def _knowledge(tx: Transaction, found: Iterable[Read]) -> Knowledge:
    return await drugs.knowledge_of(tx, {product for record, _ in found for product in record.products})


def _with_drugs(found: Sequence[Read], known: Knowledge, today: date, policy: Policy) -> list[Dispensed]:
    """Return the supplies of one patient, in the same order. An early refill may wait for the supply before."""
    read = [(record, row, read_original(row["original"])) for record, row in found]
    supplies = [
        supply_of(
            record,
            row["original"],
            fields,
            known,
            min(today, reported_on(row, policy.zone)),
            row["marks"],
            said_at=row["said_at"],
            revision=row["revision"],
        )
        for record, row, fields in read
    ]
    used = {supply.key: supply for supply in with_refills(supplies)}
    return [
        Dispensed(record, row, fields, supply.drugs, used[supply.key], known)
        for (record, row, fields), supply in zip(read, supplies, strict=True)
    ]
