"""Email the people who must act after a discard. A series of discards makes one email for each recipient."""

from collections.abc import Callable, Sequence
from datetime import timedelta
from typing import Any, Final

from handlers.context import AnyContext, Context
from handlers.dispensing.feedback.failed_files import DISCARDED_CHECK
from handlers.dispensing.intake.discarded import FollowUp
from handlers.program.dates import format_local_datetime
from handlers.rights.administrators import list_administrator_addresses
from store.messaging import waiting_emails

_DELAY: Final = timedelta(minutes=2)
"""An email waits this long for the operator's next discard."""
_SUBMISSIONS_MAX: Final = 25

type _Variables = dict[str, Any]


async def email_submitters(context: AnyContext, follow_up: FollowUp) -> None:
    """Ask for the data of a discarded submission."""
    received_at_text = format_local_datetime(context.received_at, context.policy)
    message = f"{follow_up.name}, received {received_at_text}. {follow_up.advice}"
    row = {"check": DISCARDED_CHECK, "severity": "file", "message": message}

    def add_submission(earlier: _Variables) -> _Variables:
        return {
            "received_at_text": received_at_text,
            "faults": [*earlier.get("faults", ()), row][:_SUBMISSIONS_MAX],
            "faults_total": earlier.get("faults_total", 0) + 1,
        }

    for address in follow_up.recipients:
        await _notify_once("submission.failed", context, address, add_submission)


async def email_administrators(context: Context, tasks: Sequence[str]) -> list[str]:
    """Tell all administrators what a discard has left for them to do, if anything. Return their addresses."""

    def add_tasks(earlier: _Variables) -> _Variables:
        earlier_tasks = earlier.get("tasks", ())
        earlier_count = earlier.get("message_count", len(earlier_tasks))  # Release 0.12.0 did not count.
        return {"tasks": sorted({*earlier_tasks, *tasks}), "message_count": earlier_count + 1}

    addresses = await list_administrator_addresses(context) if tasks else []
    for address in addresses:
        await _notify_once("administrators.discarded", context, address, add_tasks)
    return addresses


async def _notify_once(name: str, context: Context, address: str, extend: Callable[[_Variables], _Variables]) -> None:
    """Change the variables of the email that is waiting for this recipient, or begin a new one."""
    due_at = context.now + _DELAY
    email = await waiting_emails.find(context.tx, name, address, dedup_key="discarded", now=context.now)
    if email is None or not await waiting_emails.update(context.tx, email, extend(email.variables), due_at=due_at):
        context.notify(name, address, extend({}), dedup_key=f"discarded:{context.seq}", due_at=due_at)
