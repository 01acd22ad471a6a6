"""Scheduled jobs (sweeps) that compute the quarterly statistics for administrators, and email prescribers theirs (rule 128)."""

from collections.abc import AsyncIterator
from typing import Final

from handlers.context import Context
from handlers.measures.comparing import compare_with_peers
from handlers.measures.counting import measure
from handlers.measures.publishing import publish, shown_quarters
from handlers.measures.quarters import Quarter
from handlers.measures.results import Figures, NotMeasurable
from handlers.reviews.rule_start import find_first_counted_day
from handlers.sweeps import change, scheduled
from messages.lists.figures import ListedQuarter
from store.measures import figures

_REFRESH_DAYS: Final = 7  # a state's quarter takes half an hour or more, and late reports and merges change it little
_MAILING_DAY: Final = 15  # pharmacies have had two weeks to report and correct the quarter's last fills
_CAVEAT: Final = "These statistics may not include PMP reviews completed in the program's previous system."


@scheduled
async def quarter_figures(context: Context) -> AsyncIterator[None]:
    """Compute one quarter for the Statistics page, if the setting `figures_page` is on (rule 128)."""
    quarter = await _find_due_quarter(context) if context.policy.figures_page else None
    if quarter is None:
        return
    try:
        published = publish(await _measure_quarter(context, quarter), context.now)
    except NotMeasurable as error:
        if error.code == "not_ready":  # this is temporary, and the earlier statistics stay in the meantime
            return
        published = ListedQuarter(quarter=str(quarter), computed_at=context.now, notes=(str(error),))
    await change(context, lambda write_context: figures.store_quarter(write_context.tx, published))
    yield


async def _find_due_quarter(context: Context) -> Quarter | None:
    """Return the newest quarter whose statistics are missing or stale. A date in the future came from a wrong clock."""
    for quarter in shown_quarters(context.today):
        stored = await figures.load_quarter(context.tx, str(quarter))
        if stored.computed_at is None:
            return quarter
        was_unmeasurable = stored.all is None  # ``all`` has the values for all patients
        refresh_days = 1 if was_unmeasurable else _REFRESH_DAYS
        age_days = (context.today - context.policy.local_date(stored.computed_at)).days
        if not 0 <= age_days < refresh_days:
            return quarter
    return None


@scheduled
async def prescriber_figures(context: Context) -> AsyncIterator[None]:
    """Email prescribers their statistics on the 15th day after each quarter, if the setting `figures_email` is on (rule 128).

    If that day is missed or the data is still incomplete, the job retries daily until the next quarter ends.
    """
    policy = context.policy
    today = context.today
    current_quarter = Quarter.of(today)
    quarter = current_quarter.previous
    mailing_date = current_quarter.first_on.replace(day=_MAILING_DAY)
    has_all_reviews = quarter.first_on >= find_first_counted_day(policy, today)
    is_due = policy.figures_email and today >= mailing_date and has_all_reviews
    if not is_due or await figures.is_mailed(context.tx, str(quarter)):
        return
    try:
        statistics = await _measure_quarter(context, quarter)
    except NotMeasurable:
        return
    if statistics.is_partial:  # a month's fills are missing
        return
    # Only prescribers with fills of Schedule II to V drugs in the quarter get the email.
    by_account = {
        prescriber.account_id: prescriber for prescriber in statistics.prescribers if prescriber.scheduled_fills
    }
    prescribers = [
        (recipient, by_account[recipient.account_id])
        async for page in figures.recipients(context.tx)
        for recipient in page
        if recipient.account_id in by_account
    ]
    period = f"{quarter.first_on:%B} through {quarter.last_on:%B %Y}"
    for recipient, template_context in compare_with_peers(prescribers):
        context.notify(
            "review.quarter_figures",
            recipient.email,
            # ``may_lack_reviews`` is set if imported prescriptions count, whose reviews may be in the previous system.
            template_context | {"period": period, "caveat": _CAVEAT if statistics.may_lack_reviews else None},
            dedup_key=f"{recipient.account_id}:{quarter}",
            is_per_address=False,  # A changed email address does not get a second copy.
        )
        yield
    await change(context, lambda write_context: figures.finish_mailing(write_context.tx, str(quarter), today))


async def _measure_quarter(context: Context, quarter: Quarter) -> Figures:
    return await measure(
        lambda read_function: read_function(context.tx), quarter, context.policy, context.now, context.programme.roles
    )
