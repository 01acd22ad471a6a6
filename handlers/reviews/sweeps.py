"""Run the two daily jobs that email prescribers about due reviews and clinical alerts (rules 27, 29, 55).

A prescriber must *review* a patient's prescription history at intervals during a long treatment. For example, a physician's next
review is due on a Thursday. By default, she is reminded on the two Mondays before, on that Thursday, and then each Monday while
the review is overdue. An email counts all her reviews, and names no patient.

Both jobs have ``catches_up``, which tells the scheduler that one run also covers any days that were missed since the last one.
"""

from collections.abc import AsyncIterator, Mapping

from handlers.context import Context
from handlers.reviews._clinical_alert_emails import email_new_alerts
from handlers.reviews.reminders import (
    build_reminder_variables,
    includes_weekly_reminder,
    last_announced_due_date,
    list_triggering_due_dates,
    page_prescribers,
)
from handlers.sweeps import scheduled
from store.operations import sweep_runs
from store.reviews import due_reviews
from store.reviews.due_reviews import ReviewCounts
from store.reviews.reviews import Prescriber


@scheduled
async def review_due(context: Context) -> AsyncIterator[None]:
    """Remind prescribers of due and overdue PMP reviews, on Mondays and on each day when a review is due (rule 55).

    A reminder that was missed while the site was down is sent on the next run.
    """
    policy = context.policy
    # This list of dates normally has only today. After a downtime, it also has the days without a run.
    covered_days = await sweep_runs.days_since_last_run(context.tx, "review_due", context.today)
    is_weekly_reminder = includes_weekly_reminder(covered_days, policy)
    # A review counts as due soon up to this date, which by default is 14 days from today.
    due_soon_until = last_announced_due_date(context.today, policy)
    # A review that is due on one of these dates causes an email on any weekday. These are the covered days, unless the
    # program has chosen to send reminders a fixed number of days before each due date.
    triggering_due_dates = list_triggering_due_dates(covered_days, policy)
    counts_by_prescriber_number = await due_reviews.count_due_reviews(
        context.tx, today=context.today, due_by=due_soon_until, triggering_due_dates=triggering_due_dates
    )
    if not counts_by_prescriber_number:
        return
    async for prescribers in page_prescribers(context):
        for prescriber in prescribers:
            counts = _sum_counts(prescriber, counts_by_prescriber_number)
            has_reviews = counts.due + counts.overdue > 0
            has_triggering_due_date = counts.has_turn  # One of these reviews has such a date.
            if has_triggering_due_date or (is_weekly_reminder and has_reviews):
                _send_reminder(context, prescriber, counts)
        yield  # The scheduler can now commit this page's emails.


def _sum_counts(prescriber: Prescriber, counts_by_number: Mapping[str, ReviewCounts]) -> ReviewCounts:
    """Add up the reviews under all of a prescriber's numbers (DEA numbers and NPI), so that one email covers them."""
    own_counts = (counts_by_number[number] for number in prescriber.numbers if number in counts_by_number)
    return sum(own_counts, start=ReviewCounts())


def _send_reminder(context: Context, prescriber: Prescriber, counts: ReviewCounts) -> None:
    """Request the email. Its deduplication key allows one for each account and day, even if the job runs again."""
    context.notify(
        "review.due_digest",
        prescriber.email,
        {"name": prescriber.name, **build_reminder_variables(counts)},
        dedup_key=f"{prescriber.account_id}:{context.dedup_key}",  # A daily job's own key is its date.
        is_per_address=False,  # A changed email address does not get a second copy.
        due_at=context.reminders_due_at,  # A person's reminders of this morning are merged into one email.
    )


@scheduled
async def clinical_alerts(context: Context) -> AsyncIterator[None]:
    """Email prescribers the number of their new clinical alerts (rule 29).

    The deduplication key includes the date of the newest alert, so alerts from a missed day are sent later, and only once.
    """
    async for _ in email_new_alerts(context):
        yield
