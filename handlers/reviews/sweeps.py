"""Email prescribers about clinical alerts and due reviews, without naming any patient (rules 27, 29, 55)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Sequence
from datetime import date, timedelta
from functools import partial

from handlers.context import Context
from handlers.program.schedule import DAILY_TIMES
from handlers.reviews.reminders import (
    build_reminder_variables,
    includes_weekly_reminder,
    last_announced_due_date,
    list_triggering_due_dates,
)
from handlers.rights.review_duty import is_exempt_role
from handlers.sweeps import change, daily
from messages.message import normalize_address
from store.messaging import address_pauses, mail_failures
from store.operations import sweep_runs
from store.patients import alerts, unread_alerts
from store.patients.alert_notices import EMAIL_PERIOD
from store.patients.alerts import CrossingCount
from store.reviews import reviews, treatments
from store.reviews.reviews import Prescriber
from store.reviews.treatments import ReviewCounts

_WAIT_AFTER_FAILURE = timedelta(days=6)
"""The next attempt is on the same weekday. By default, the fifth failure in 30 days then suppresses a mailbox that stays full."""


@daily(DAILY_TIMES["clinical_alerts"], catches_up=True)
async def clinical_alerts(context: Context) -> AsyncIterator[None]:
    """Email prescribers the number of their new clinical alerts (rule 29).

    The deduplication key includes the date of the newest alert, so alerts from a missed day are sent later, and only once.
    """
    tx = context.tx
    today = context.today
    # An alert is raised on the day when the threshold was reached, and may be detected later. It is emailed only if it was raised
    # within the alert window, and detected within ``EMAIL_PERIOD``.
    raised_from = today - timedelta(days=context.policy.alert_window_days)
    last_run_on = await sweep_runs.find_previous_run_date(tx, "clinical_alerts", today) or today - timedelta(days=1)
    # Each count has the alerts that were detected (``noticed_on``) for one DEA number or NPI on one day.
    counts_by_number: dict[str, list[CrossingCount]] = defaultdict(list)
    async for page in alerts.page_crossing_counts(
        tx, from_on=today - EMAIL_PERIOD, today=today, raised_from=raised_from
    ):
        for count in page:
            counts_by_number[count.prescriber].append(count)
    resumed_addresses = await _list_resumed_addresses(context, last_run_on)
    if not counts_by_number and not resumed_addresses:
        return
    async for prescribers in _page_prescribers(context):
        for prescriber in prescribers:
            if normalize_address(prescriber.email) in resumed_addresses:
                await _send_unread_alerts(context, prescriber, raised_from)
            own_counts = [count for number in prescriber.numbers for count in counts_by_number.get(number, ())]
            if not own_counts:
                continue
            newest_on = max(count.noticed_on for count in own_counts)
            # The email counts the alerts detected since the last run or, if there are none, those of the newest day. If that
            # day's email was already sent, the deduplication key drops this one.
            report_from = min(last_run_on, newest_on)
            reported_counts = [count for count in own_counts if count.noticed_on >= report_from]
            _send_alert_digest(context, prescriber, newest_on, reported_counts)
            # ``change`` runs the function in a write transaction, now or in a later step of the job.
            await change(context, partial(_mark_alerts_sent, counts=own_counts, raised_from=raised_from))
        yield


async def _list_resumed_addresses(context: Context, last_run_on: date) -> frozenset[str]:
    """Return the addresses that have missed emails, and are worth another attempt since the last run."""
    since = context.policy.day_begins(last_run_on)
    failed = await mail_failures.list_without_pause(
        context.tx, since - _WAIT_AFTER_FAILURE, context.now - _WAIT_AFTER_FAILURE
    )
    return failed | await address_pauses.list_resumed(context.tx, since, context.now)


async def _page_prescribers(context: Context) -> AsyncIterator[list[Prescriber]]:
    """Yield the active accounts that can open the pages to which these emails link."""
    roles = context.programme.roles
    async for page in reviews.prescribers(context.tx):
        yield [prescriber for prescriber in page if not is_exempt_role(roles, prescriber.role)]


async def _mark_alerts_sent(context: Context, *, counts: Sequence[CrossingCount], raised_from: date) -> None:
    await alerts.mark_sent(context.tx, counts, raised_from=raised_from)


async def _send_unread_alerts(context: Context, prescriber: Prescriber, raised_from: date) -> None:
    """Make up for the emails that failed, or were withheld while an address was suppressed.

    The deduplication key is that of yesterday's alerts, so this email takes the place of today's regular one.
    """
    counts = await unread_alerts.count(context.tx, prescriber.numbers, raised_from=raised_from, today=context.today)
    if counts:
        _send_alert_digest(context, prescriber, context.today - timedelta(days=1), counts)


def _send_alert_digest(
    context: Context, prescriber: Prescriber, noticed_on: date, counts: Sequence[CrossingCount]
) -> None:
    variables: dict[str, str | int] = {"name": prescriber.name, "alert_count": sum(count.alerts for count in counts)}
    if probable_match_count := sum(count.doubtful for count in counts):
        variables["doubtful_count"] = probable_match_count
    if questionable_fill_count := sum(count.with_doubted_fill for count in counts):
        variables["doubted_fill_count"] = questionable_fill_count
    context.notify(
        "review.alert_digest",
        prescriber.email,
        variables,
        occasion=f"{prescriber.account_id}:{noticed_on.isoformat()}",
        is_per_address=False,  # A changed email address does not get a second copy.
        due_at=context.reminders_due_at,
    )


@daily(DAILY_TIMES["review_due"], catches_up=True)
async def review_due(context: Context) -> AsyncIterator[None]:
    """Remind prescribers of due and overdue PMP reviews, on Mondays and on each day when a review is due (rule 55).

    A reminder that was missed while the site was down is sent on the next run.
    """
    tx = context.tx
    policy = context.policy
    covered_days = await sweep_runs.days_since_last_run(tx, "review_due", context.today)
    is_weekly_reminder = includes_weekly_reminder(covered_days, policy)
    # The result has the counts by DEA number or NPI. Reviews are counted if they are due by ``to_on``, and a due date in
    # ``reminded_on`` triggers an email today, whatever the day of the week.
    counts = await treatments.count_due_reviews(
        tx,
        today=context.today,
        to_on=last_announced_due_date(context.today, policy),
        reminded_on=list_triggering_due_dates(covered_days, policy),
    )
    if not counts:
        return
    async for prescribers in _page_prescribers(context):
        for prescriber in prescribers:
            # A prescriber may have several numbers, but gets one email.
            total = sum((counts[number] for number in prescriber.numbers if number in counts), ReviewCounts())
            has_reviews = total.due + total.overdue > 0
            has_triggering_due_date = total.has_turn
            if has_triggering_due_date or (is_weekly_reminder and has_reviews):
                _send_review_digest(context, prescriber, total)
        yield


def _send_review_digest(context: Context, prescriber: Prescriber, counts: ReviewCounts) -> None:
    context.notify(
        "review.due_digest",
        prescriber.email,
        {"name": prescriber.name, **build_reminder_variables(counts)},
        occasion=f"{prescriber.account_id}:{context.occasion}",
        is_per_address=False,  # A changed email address does not get a second copy.
        due_at=context.reminders_due_at,
    )
