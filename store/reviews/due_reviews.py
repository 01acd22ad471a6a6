"""Count and list the reviews that prescribers must still do (rule 55)."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date

from store.contract import Transaction
from store.reviews.treatments import Treatment, load_by_pairs

_NO_LIMIT = 2**31 - 1  # This makes a paged statement return all rows.


@dataclass(frozen=True, slots=True)
class ReviewCounts:
    """The reviews that one prescriber still has to do."""

    due: int = 0
    """How many are due soon, but not overdue."""
    overdue: int = 0
    has_turn: bool = False
    """Whether a reminder should be sent today."""
    due_today: int = 0
    """How many of those that are due soon are due today."""
    earliest_due_on: date = date.max
    """The earliest due date, including those of overdue reviews."""

    def __add__(self, other: ReviewCounts) -> ReviewCounts:
        return ReviewCounts(
            due=self.due + other.due,
            overdue=self.overdue + other.overdue,
            has_turn=self.has_turn or other.has_turn,
            due_today=self.due_today + other.due_today,
            earliest_due_on=min(self.earliest_due_on, other.earliest_due_on),
        )


async def count_due_reviews(
    tx: Transaction, *, today: date, due_by: date, triggering_due_dates: Sequence[date]
) -> Mapping[str, ReviewCounts]:
    """Return the reviews that each prescriber must still do (rule 55).

    Reviews of running treatments count if they are due by ``due_by``. A due date in ``triggering_due_dates`` causes a reminder.
    A review stops being overdue once the last supply has ended and the latest fill is 14 days old.
    """
    reminded = json.dumps([day.isoformat() for day in triggering_due_dates])
    rows = await tx.rows("treatments.due", today=today, to_on=due_by, reminded=reminded)
    return {
        prescriber: ReviewCounts(
            due=total - overdue,
            overdue=overdue,
            has_turn=reminders > 0,
            due_today=due_today,
            earliest_due_on=date.fromisoformat(earliest_due_on),
        )
        for prescriber, total, overdue, reminders, due_today, earliest_due_on in rows
    }


async def load_due_treatments(tx: Transaction, prescriber: str, *, today: date, to_on: date) -> list[Treatment]:
    """Return the treatments on one prescriber's list of reviews that are overdue, or due by ``to_on`` (rule 55)."""
    # The portal's list uses the same statement. Empty parameters turn off its paging and its filters.
    rows = await tx.rows(
        "lists.reviews_due",
        owner=prescriber,
        today=today,
        due_to=to_on,
        after="",
        only="",
        state="",
        limit=_NO_LIMIT,
    )
    if not rows:
        return []
    listed = {(row["patient_id"], row["due_on"]) for row in rows}
    running = await load_by_pairs(tx, since={(row["stored_id"], prescriber): today.isoformat() for row in rows})
    return [course for course in running if (course.person or course.patient_id, course.due_on) in listed]
