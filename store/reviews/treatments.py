"""Store what is computed from the records of each patient: records by month, treatments and missed reviews (rules 51–55)."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from functools import lru_cache
from typing import NamedTuple

from store import fill_rows
from store.contract import Transaction

RecordKey = fill_rows.RecordKey
"""The key of a fill: a ``FillKey``, or a plain tuple with the same values."""
_Missed = tuple[str, str, str]  # date written, prescriber and patient
_NO_LIMIT = 2**31 - 1  # for a paged statement of which all rows are needed


@lru_cache(maxsize=1024)
def month_of(day: str) -> int:
    """Return the month of a day as a number: 2026-12-17 is 202612. No day is 0."""
    return int(day[:4] + day[5:7]) if day else 0


RETURNED = "returned"
"""The mark of a person's record that an earlier release stored as an animal's. No prescriber could see it then."""
FUTURE_DUTY = 2


class PatientRecord(NamedTuple):
    """A record under its patient, in the order of the table's columns."""

    month: int
    patient_key: str
    filled_on: str
    dispenser: str
    prescription_number: str
    fill_number: int
    quantity: str
    partial_fill: int
    zip: str
    prescriber: str
    written_on: str
    days_supply: int
    product_id: str
    """The product's number; the numbers of a compound's ingredients, separated by blanks."""
    has_duty: int
    """0 if the record is exempt or for an animal: it belongs to the patient's history, but raises no duty.

    ``FUTURE_DUTY`` if it is part of a treatment, but no review can have been missed for it.
    """

    @property
    def products(self) -> Sequence[str]:
        """Return the numbers by which the drugs are looked up."""
        return self.product_id.split()

    @property
    def key(self) -> RecordKey:
        """Return the columns that identify the record (rule 48)."""
        return (
            self.dispenser, self.prescription_number, self.filled_on, self.fill_number, self.quantity, self.partial_fill,
        )  # fmt: skip


class Treatment(NamedTuple):
    """A course of treatment of one patient by one prescriber, in the order of the table's columns.

    ``prescribed_on`` is the date written of the first record. ``supply_ends_on`` is the last day covered. ``ends_on`` is the last
    day on which another record continues the course. ``missed`` has the dates written that had no review in time (rule 51).
    """

    patient_id: str
    prescriber: str
    began_on: str
    prescribed_on: str
    last_filled_on: str
    supply_ends_on: str
    ends_on: str
    records: int
    is_schedule_v_only: int
    reviewed_on: str | None
    due_on: str | None
    missed: str


class Mark(NamedTuple):
    """A patient who must be counted again since a day. ``marks`` is higher after each new mark."""

    patient_key: str
    marks: int
    since_on: str


def duty_of(marks: str, *, is_animal: bool) -> int:
    """Return ``has_duty`` of a record with these marks."""
    if is_animal or "exempt:" in marks:
        return 0
    return FUTURE_DUTY if RETURNED in marks else 1


async def add_records(tx: Transaction, records: Sequence[PatientRecord], *, may_exist: bool = True) -> bool:
    """Store new records; return False if some of them existed already, because a process died after it stored them."""
    statement = "treatments.add_record" if may_exist else "treatments.add_new_record"
    await tx.insert_all("treatments.add_month", [(month,) for month in sorted({one.month for one in records})])
    return await tx.insert_all(statement, [one[:] for one in records]) == len(records)


async def drop_records(tx: Transaction, records: Iterable[PatientRecord]) -> None:
    """Delete records that were voided or changed."""
    await tx.insert_all("treatments.drop_record", sorted({one[:8] for one in records}))


async def mark(tx: Transaction, patient_keys: Iterable[str]) -> None:
    """Mark patients, so that they are counted again soon."""
    await mark_since(tx, dict.fromkeys(patient_keys, ""))


async def mark_since(tx: Transaction, days: Mapping[str, str]) -> None:
    """Mark patients, so that they are counted again since a day. Each patient has its own day."""
    await tx.insert_all("treatments.mark", [(key, 1, day) for key, day in sorted(days.items())])


async def months(tx: Transaction) -> list[int]:
    """Return the months that have records."""
    return [row["month"] for row in await tx.rows("treatments.months")]


async def month_page(tx: Transaction, month: int, *, after: str, limit: int) -> dict[str, bool]:
    """Return the patients of the next ``limit`` records of a month in order, and whether each has treatments."""
    rows = await tx.rows("treatments.month_page", month=month, after=after, limit=limit)
    return {patient_key: bool(is_treated) for patient_key, is_treated in rows}


async def drop_page(tx: Transaction, month: int, patient_keys: Sequence[str]) -> None:
    """Delete the records of a month for the patients that ``month_page`` returned."""
    await tx.run("treatments.drop_page", month=month, first=patient_keys[0], last=patient_keys[-1])


async def next_patients(tx: Transaction, *, month: int | None, after: str, most: int) -> list[str]:
    """Return the next patients with treatments; with a month, those who have records in it but no treatments."""
    if month is None:
        rows = await tx.rows("treatments.next_treated", after=after, most=most)
    else:
        rows = await tx.rows("treatments.next_untreated", month=month, after=after, most=most)
    return [row["patient_key"] for row in rows]


async def count_by(tx: Transaction, numbers: str) -> None:
    """Store the policy's numbers by which all patients are counted."""
    await tx.run("treatments.count_by", numbers=numbers)


async def request_recount(tx: Transaction) -> None:
    """Let all patients be counted again soon, because the table of drugs has changed."""
    await count_by(tx, "")


async def is_any_stale(tx: Transaction) -> bool:
    """Return whether a marked patient waits."""
    return await tx.row("treatments.is_any_stale") is not None


async def stale(tx: Transaction, *, most: int) -> list[Mark]:
    """Return some marked patients."""
    return [Mark._make(row) for row in await tx.rows("treatments.stale", most=most)]


async def unmark(tx: Transaction, marks: Iterable[Mark]) -> None:
    """Delete marks, except for patients who were marked again."""
    await tx.insert_all("treatments.unmark", [one[:2] for one in marks])


async def records_since(tx: Transaction, months: Mapping[str, int]) -> list[PatientRecord]:
    """Return the records of each key since a month. Each key has its own month."""
    rows = await tx.rows("treatments.records_since", months=json.dumps(months))
    return [PatientRecord._make(row) for row in rows]


async def zips_of(tx: Transaction, keys: Iterable[str]) -> Sequence[tuple[str, str]]:
    """Return each key with each ZIP code in its records."""
    months = dict.fromkeys(sorted(set(keys)), 0)
    return sorted({(one.patient_key, one.zip) for one in await records_since(tx, months)}) if months else ()


async def of_patients(tx: Transaction, patients: Iterable[str]) -> list[Treatment]:
    """Return all treatments of these patients."""
    return [
        Treatment._make(row) for row in await tx.rows("treatments.of_patients", patients=json.dumps(sorted(patients)))
    ]


async def of_pairs(tx: Transaction, since: Mapping[tuple[str, str], str]) -> list[Treatment]:
    """Return the treatments of pairs of patient and prescriber that ended on a day or later. Each pair has its own day."""
    pairs = json.dumps([(*pair, day) for pair, day in since.items()])
    return [Treatment._make(row) for row in await tx.rows("treatments.of_pairs", pairs=pairs)]


async def replace(tx: Transaction, before: Collection[Treatment], after: Collection[Treatment]) -> None:
    """Replace treatments and their missed reviews by others. Write only the differences."""
    gone = {one[:3]: one for one in before}
    changed = [one[:] for one in after if gone.pop(one[:3], None) != one]  # The drivers read plain tuples faster.
    await tx.insert_all("treatments.drop_treatment", list(gone))
    await tx.insert_all("treatments.put_treatment", changed)
    was_missed, is_missed = _missed(before), _missed(after)
    dropped: list[tuple[str, str, str]] = []
    added: list[tuple[str, str, str]] = []
    for pair, now in (dict.fromkeys(was_missed, "") | is_missed).items():
        was = was_missed.get(pair, "")
        if now.startswith(was):  # Mostly a day is appended. Then the length of the course does not matter.
            added += [(day, *pair) for day in now[len(was) :].split()]
        else:
            for day in set(was.split()).symmetric_difference(now.split()):
                (dropped if day in was else added).append((day, *pair))
    if dropped:
        await drop_missed(tx, dropped)
    await tx.insert_all("treatments.add_missed", sorted(added))


def _missed(courses: Iterable[Treatment]) -> dict[tuple[str, str], str]:
    """Return the missed dates of each prescriber and patient. All fills of one prescription count once."""
    days: dict[tuple[str, str], str] = {}
    for one in courses:
        pair = one.prescriber, one.patient_id
        days[pair] = f"{days.get(pair, '')} {one.missed}"
    return days


async def missed_page(tx: Transaction, *, after: _Missed, limit: int) -> dict[_Missed, bool]:
    """Return the next missed reviews in order, and whether a course lists each."""
    written_on, prescriber, patient_id = after
    rows = await tx.rows(
        "treatments.missed_page", written_on=written_on, prescriber=prescriber, patient_id=patient_id, limit=limit
    )
    return {tuple(row[:3]): bool(row["is_founded"]) for row in rows}


async def drop_missed(tx: Transaction, missed: Iterable[_Missed]) -> None:
    """Delete missed reviews."""
    await tx.run("treatments.drop_missed", missed=json.dumps(sorted(missed)))


@dataclass(frozen=True, slots=True)
class ReviewCounts:
    """The reviews of a prescriber on one day: how many are due soon, how many overdue, and whether to remind."""

    due: int = 0
    overdue: int = 0
    has_turn: bool = False

    def __add__(self, other: ReviewCounts) -> ReviewCounts:
        return ReviewCounts(self.due + other.due, self.overdue + other.overdue, self.has_turn or other.has_turn)


async def due(tx: Transaction, *, today: date, to_on: date, reminded_on: Sequence[date]) -> Mapping[str, ReviewCounts]:
    """Return the reviews that each prescriber must still do (rule 55).

    Reviews of running treatments count if they are due by ``to_on``. A reminder is due if the due date is in ``reminded_on``.
    A review is not overdue if the last supply ended before its due date.
    """
    reminded = json.dumps([day.isoformat() for day in reminded_on])
    rows = await tx.rows("treatments.due", today=today.isoformat(), to_on=to_on.isoformat(), reminded=reminded)
    return {
        prescriber: ReviewCounts(standing - overdue, overdue, turns > 0)
        for prescriber, standing, overdue, turns in rows
    }


async def load_due_treatments(tx: Transaction, prescriber: str, *, today: date, to_on: date) -> list[Treatment]:
    """Return the treatments on one prescriber's list of reviews that are overdue, or due by ``to_on`` (rule 55)."""
    rows = await tx.rows(
        "lists.reviews_due",
        owner=prescriber,
        today=today.isoformat(),
        due_to=to_on.isoformat(),
        after="",
        only="",
        state="",
        most=_NO_LIMIT,
    )
    if not rows:
        return []
    listed = {(row["patient_id"], row["due_on"]) for row in rows}
    running = await of_pairs(tx, {(patient_id, prescriber): today.isoformat() for patient_id, _ in listed})
    return [treatment for treatment in running if (treatment.patient_id, treatment.due_on) in listed]


async def missed_counts(tx: Transaction, *, from_on: date, to_on: date) -> Mapping[str, int]:
    """Return how many prescriptions each prescriber wrote without a review in time between two days (rule 51)."""
    missed = await missed_by_prescriber(tx, from_on=from_on, to_on=to_on)
    return {prescriber: number for prescriber, number, _ in missed}


async def missed_by_prescriber(tx: Transaction, *, from_on: date, to_on: date) -> list[tuple[str, int, str]]:
    """Return each prescriber of ``missed_counts`` with that number and the day of the last such prescription."""
    rows = await tx.rows("treatments.missed_counts", from_on=from_on.isoformat(), to_on=to_on.isoformat())
    return [(row["prescriber"], row["missed"], row["last_on"]) for row in rows]


async def counts(tx: Transaction) -> Mapping[str, int]:
    """Return the number of rows in each computed table."""
    (row,) = await tx.rows("treatments.counts")
    return {
        name.replace("_", " "): row[name] for name in ("records", "treatments", "missed_reviews", "clinical_alerts")
    }
