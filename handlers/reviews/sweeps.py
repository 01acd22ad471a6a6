"""Prescribers are told that clinical alerts were raised: one e-mail a day each, naming nobody (rules 29, 27)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Sequence
from datetime import date, timedelta
from functools import partial

from handlers.context import Context
from handlers.reviews.treatments import DAY, reminded_on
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
    """Remind prescribers of due and overdue reviews, in one e-mail a day (rule 55).

    A reminder of a missed day is part of the next e-mail.
    """
    tx, today, policy = context.tx, context.today, context.policy
    days = await sweep_runs.days_since_last_run(tx, "review_due", today)
    counts = await treatments.due(
        tx,
        today=today,
        to_on=today + DAY * max(policy.review_reminder_days, default=0),
        reminded_on=sorted({due_on for day in days for due_on in reminded_on(day, policy)}),
    )
    if not counts:
        return
    async for prescribers in reviews.prescribers(tx):
        for prescriber in prescribers:  # a prescriber may have two numbers but gets one e-mail
            mine = sum((counts[number] for number in prescriber.numbers if number in counts), ReviewCounts())
            if mine.has_turn:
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
