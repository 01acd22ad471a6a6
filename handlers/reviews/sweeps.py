"""Email prescribers about clinical alerts and due reviews, without naming any patient (rules 27, 29, 55)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Sequence
from datetime import date, timedelta
from functools import partial

from handlers.context import Context
from handlers.reviews.reminders import includes_weekly_reminder, last_announced_due_date, list_triggering_due_dates
from handlers.sweeps import change, daily
from store.operations import sweep_runs
from store.patients import alerts
from store.patients.alert_notices import EMAIL_PERIOD
from store.patients.alerts import CrossingCount
from store.reviews import reviews, treatments
from store.reviews.reviews import Prescriber
from store.reviews.treatments import ReviewCounts


@daily("06:00", catches_up=True)
async def clinical_alerts(context: Context) -> AsyncIterator[None]:
    """E-mail prescribers how many new clinical alerts they have (rule 29).

    The occasion has the day of the newest alert. So alerts of a missed day are sent later, and none is sent twice.
    """
    tx, today = context.tx, context.today
    window = timedelta(days=context.policy.alert_window_days)
    last_on = await sweep_runs.last_before(tx, "clinical_alerts", today) or today - timedelta(days=1)
    noticed: dict[str, list[CrossingCount]] = defaultdict(list)
    async for page in alerts.crossing_counts(tx, from_on=today - EMAIL_PERIOD, today=today, raised_from=today - window):
        for one in page:
            noticed[one.prescriber].append(one)
    if not noticed:
        return
    async for prescribers in reviews.prescribers(tx):
        for prescriber in prescribers:
            mine = [count for number in prescriber.numbers for count in noticed.get(number, ())]
            if mine:
                newest = max(count.noticed_on for count in mine)
                since = min(last_on, newest)
                _send_alert_digest(context, prescriber, newest, [count for count in mine if count.noticed_on >= since])
                await change(context, partial(_mark_alerts_sent, counts=mine, raised_from=today - window))
        yield


async def _mark_alerts_sent(context: Context, *, counts: Sequence[CrossingCount], raised_from: date) -> None:
    await alerts.mark_sent(context.tx, counts, raised_from=raised_from)


def _send_alert_digest(
    context: Context, prescriber: Prescriber, noticed_on: date, counts: Sequence[CrossingCount]
) -> None:
    facts: dict[str, str | int] = {"name": prescriber.name, "alert_count": sum(count.alerts for count in counts)}
    if doubtful := sum(count.doubtful for count in counts):
        facts["doubtful_count"] = doubtful
    if with_doubted_fill := sum(count.with_doubted_fill for count in counts):
        facts["doubted_fill_count"] = with_doubted_fill
    context.notify(
        "review.alert_digest",
        prescriber.email,
        facts,
        occasion=f"{prescriber.account_id}:{noticed_on.isoformat()}",
        is_per_address=False,
        due_at=context.reminders_due_at,
    )


@daily("06:00", catches_up=True)
async def review_due(context: Context) -> AsyncIterator[None]:
    """Remind prescribers of due and overdue reviews, on Mondays and on each day when a review is due (rule 55).

    A reminder that was missed while the site was down is sent on the next run.
    """
    tx = context.tx
    policy = context.policy
    covered_days = await sweep_runs.days_since_last_run(tx, "review_due", context.today)
    is_weekly_reminder = includes_weekly_reminder(covered_days, policy)
    counts = await treatments.due(
        tx,
        today=context.today,
        to_on=last_announced_due_date(context.today, policy),
        reminded_on=list_triggering_due_dates(covered_days, policy),
    )
    if not counts:
        return
    async for prescribers in reviews.prescribers(tx):
        for prescriber in prescribers:  # a prescriber may have two numbers but gets one e-mail
            mine = sum((counts[number] for number in prescriber.numbers if number in counts), ReviewCounts())
            has_reviews = mine.due + mine.overdue > 0
            if mine.has_turn or (is_weekly_reminder and has_reviews):
                _send_review_digest(context, prescriber, mine)
        yield


def _send_review_digest(context: Context, prescriber: Prescriber, counts: ReviewCounts) -> None:
    context.notify(
        "review.due_digest",
        prescriber.email,
        {"name": prescriber.name, "due_count": counts.due, "overdue_count": counts.overdue},
        occasion=f"{prescriber.account_id}:{context.occasion}",
        is_per_address=False,
        due_at=context.reminders_due_at,
    )
