"""Send the two main reminders on a new local development site, without waiting for the next morning."""

import asyncio
from dataclasses import replace
from datetime import date, datetime
from functools import partial

from handlers.context import Context, ProgramSettings
from handlers.sweeps import Sweep, run_in_pages, sweeps
from store.contract import Store, Transaction
from store.messaging import outbox

_POLL_SECONDS = 0.2
_POLLS_MAX = 100
"""The sample fills need about a second to become a treatment. Under a site's own rules, they may never cause a reminder."""


async def send_reminders_now(
    store: Store, programme: ProgramSettings, job_name: str, today: date, now: datetime
) -> bool:
    """Run a daily job outside its schedule, and have its emails sent at once. Return whether it had any.

    The run is not recorded, so the job still runs at its usual time. The outbox then drops the same emails as duplicates.
    """
    job = sweeps()[job_name]
    assert isinstance(job, Sweep)
    return await store.write(partial(_queue_emails, programme=programme, job=job, today=today, now=now))


async def send_reminders_when_due(
    store: Store, programme: ProgramSettings, job_name: str, today: date, now: datetime
) -> None:
    """Do the same as soon as the job finds something to remind of, or give up after 20 seconds."""
    for _ in range(_POLLS_MAX):
        if await send_reminders_now(store, programme, job_name, today, now):
            return
        await asyncio.sleep(_POLL_SECONDS)


async def _queue_emails(tx: Transaction, *, programme: ProgramSettings, job: Sweep, today: date, now: datetime) -> bool:
    context = Context(tx=tx, programme=programme, now=programme.policy.day_begins(today))
    emails = [replace(email, due_at=None) async for page in run_in_pages(job, context) for email in page]
    await outbox.stage_all(tx, emails, now)
    return bool(emails)
