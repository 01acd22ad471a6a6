"""Decide whether an investigator's request still has a purpose, and when to remind of an approved one (rules 96, 97)."""

from datetime import date, timedelta
from typing import Final

from handlers.program.policy import Policy
from handlers.reminders import QueuedEmail, Variables, Withhold, reminder
from store.accounts import accounts
from store.contract import Transaction
from store.history import approvals, requests
from store.history.requests import Request
from store.reviews import reviews

_WEEK: Final = timedelta(days=7)


@reminder("history.decided")
async def _check_approved_report(email: QueuedEmail) -> Variables | Withhold:
    return email.keep_if(await is_report_retrievable(email.tx, email.owner, email.today))


async def explain_lost_purpose(tx: Transaction, request: Request, today: date) -> str | None:
    """Return why the report of a request could not be retrieved even after an approval, or None if it could."""
    account = await accounts.get(tx, request.requester_id)
    if account is None or not account.is_open:
        return "The requester's account was closed before a decision was made."
    if request.case_number and not await reviews.is_case_active(
        tx, request.case_number, request.requester_id, today=today
    ):
        return "The case was closed before a decision was made."
    return None


async def is_report_retrievable(tx: Transaction, request_id: str, today: date) -> bool:
    """Return whether an approved report has not been retrieved, and its investigator can retrieve it today."""
    request = await requests.peek(tx, request_id)
    if request is None or request.state != "approved" or request.collect_until is None or request.collect_until < today:
        return False
    account = await accounts.get(tx, request.requester_id)
    if account is None or account.state != "active" or await explain_lost_purpose(tx, request, today):
        return False
    return not await approvals.is_case_reopened(tx, request_id)


def find_reminder_day(request: Request, today: date, policy: Policy) -> date | None:
    """Return the day of the latest reminder that is due: a week after the approval, or a week before the last day."""
    if request.decided_at is None or request.collect_until is None:
        return None
    decided_on = policy.local_date(request.decided_at)
    last_reminder_on = max(request.collect_until - _WEEK, decided_on + timedelta(days=1))
    days = (min(decided_on + _WEEK, last_reminder_on), last_reminder_on)
    return max((day for day in days if day <= today), default=None)
