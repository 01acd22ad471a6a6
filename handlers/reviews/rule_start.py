"""Apply a stricter review rule only from its date (rules 51 and 55).

No history of settings is kept, so today's rule is applied to all records. What it finds before its date is then withheld. Unlike
the go-live date, this restarts no interval.
"""

from datetime import date

from handlers.program.policy import Policy
from store.reviews.treatments import Treatment


def find_rule_start(policy: Policy, today: date) -> date | None:
    """Return the date of a stricter rule, once it has arrived. A mistyped year must not hide every missed review."""
    begins_on = policy.review_rule_begins_on
    return begins_on if begins_on and begins_on <= today else None


def find_first_counted_day(policy: Policy, today: date) -> date:
    """Return the first date written for which reviews are counted."""
    return max(policy.first_day, find_rule_start(policy, today) or date.min)


def apply_rule_start(course: Treatment, starts_on: date) -> Treatment:
    """Return the course without the missed reviews from before a day, and with no review due before it."""
    first_day = starts_on.isoformat()
    missed = " ".join(written_on for written_on in course.missed.split() if written_on >= first_day)
    due_on = course.due_on and max(course.due_on, first_day)
    return course._replace(missed=missed, due_on=due_on)
