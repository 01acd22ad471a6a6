"""Follow up on law enforcement requests: close, remind and expire (rules 96, 97)."""

from collections.abc import AsyncIterator
from functools import partial

from handlers.context import Context
from handlers.history.searches.reminders import explain_lost_purpose, find_reminder_day, is_report_retrievable
from handlers.program.dates import format_local_datetime
from handlers.sweeps import change, scheduled, skipping_failure
from store.accounts import accounts
from store.history import requests
from store.history.requests import Request


@scheduled
async def history_expiry(context: Context) -> AsyncIterator[None]:
    """Remind investigators of approved reports, expire those not retrieved in time, and close requests whose case is closed."""
    for task in (_expire_uncollected, _remind_of_approved, _close_pointless):
        async for _ in task(context):
            yield  # Each task yields after a page, so that the job can commit its changes in short transactions.


async def _expire_uncollected(context: Context) -> AsyncIterator[None]:
    async for page in requests.uncollected(context.tx, today=context.today):
        for request_number in page:
            await change(context, partial(_expire, request_number=request_number))
        yield


async def _remind_of_approved(context: Context) -> AsyncIterator[None]:
    async for request_ids in requests.iter_approved(context.tx):
        for request_id in request_ids:
            with skipping_failure(context):
                await _remind_if_due(context, request_id)
        yield


async def _close_pointless(context: Context) -> AsyncIterator[None]:
    async for pending in requests.page_pending(context.tx):
        for request in pending:
            with skipping_failure(context):
                if await explain_lost_purpose(context.tx, request, context.today):
                    await change(context, partial(_close_if_pointless, request=request))
        yield


async def _remind_if_due(context: Context, request_id: str) -> None:
    request = await requests.peek(context.tx, request_id)
    assert request is not None, "requests are never deleted"
    reminder_on = find_reminder_day(request, context.today, context.policy)
    if reminder_on is None or not await is_report_retrievable(context.tx, request_id, context.today):
        return
    investigator = await accounts.get(context.tx, request.requester_id)
    assert investigator is not None
    assert request.collect_until is not None
    # With ``last_day``, the email about the decision reads as a reminder.
    context.notify(
        "history.decided",
        investigator.email,
        {
            "name": investigator.name,
            "request_id": request_id,
            "asked_at_text": format_local_datetime(request.asked_at, context.policy),
            "last_day": request.collect_until.isoformat(),
        },
        dedup_key=f"{request_id}:{reminder_on.isoformat()}",
        is_per_address=False,
        due_at=context.reminders_due_at,
    )


async def _close_if_pointless(context: Context, request: Request) -> None:
    """Check again before closing, because this may run in a later transaction."""
    if reason := await explain_lost_purpose(context.tx, request, context.today):
        await requests.close_pending(context.tx, request.request_id, reason=reason, now=context.now)


async def _expire(context: Context, request_number: int) -> None:
    await requests.expire_one(context.tx, request_number, today=context.today)
