"""Check the reminders about tickets and complaints just before they are sent (rules 25, 71 and 74)."""

from handlers.reminders import QueuedEmail, Variables, Withhold, reminder
from handlers.rights.conduct_cases import lacks_reviewer
from store.help_desk import ticket_targets


@reminder("ticket.target_warning", key=r"(?P<owner>[^:]+):(?P<period>\d+):(?P<what>\w+):.+")
async def _check_deadline_warning(email: QueuedEmail) -> Variables | Withhold:
    return email.keep_if(
        await ticket_targets.is_open(email.tx, email.owner, int(email.key["period"]), email.key["what"])
    )


@reminder("conduct.needs_reviewer", key=r"(?P<owner>[^:]+):\d+:.+")
async def _check_request_for_reviewer(email: QueuedEmail) -> Variables | Withhold:
    return email.keep_if(await lacks_reviewer(email, email.owner))
