"""Check the reminders about tickets and complaints just before they are sent (rules 25, 71 and 74)."""

from __future__ import annotations

from collections import Counter
from typing import Any, cast

from handlers.digest import DigestContext
from handlers.help_desk.digest import tickets_awaiting
from handlers.reminders import (
    DAY_AND_ADDRESS,
    NO_LONGER_TRUE,
    QueuedEmail,
    Variables,
    Withhold,
    exempt_from_check,
    reminder,
)
from handlers.rights.conduct_cases import lacks_reviewer
from store.help_desk import ticket_targets

exempt_from_check(
    "ticket.target_missed", because="Administrators learn of a missed deadline even if staff have acted since."
)
exempt_from_check(
    "conduct.reported", because="Administrators learn of every complaint, even if one of them has closed it."
)

_COUNT_VARIABLES = {"urgent": "urgent_count", "newly late": "late_count", "new": "new_count"}


@reminder("ticket.awaiting", key=DAY_AND_ADDRESS)
async def _check_ticket_list(email: QueuedEmail) -> Variables | Withhold:
    """Drop the tickets that staff have dealt with. An earlier day's list is replaced by the next one."""
    if not email.is_from_today:
        return NO_LONGER_TRUE
    rows = await tickets_awaiting(DigestContext(tx=email.tx, programme=email.programme, now=email.now))
    statuses = {entry.reference: entry.text for entry in await rows.read(0, rows.row_count)}
    variables = cast("dict[str, Any]", dict(email.variables))
    listed = variables["tickets"]
    remaining = [ticket | {"status": statuses[ticket["number"]]} for ticket in listed if ticket["number"] in statuses]
    if not remaining:
        return NO_LONGER_TRUE
    finished = Counter(ticket.get("highlight") for ticket in listed if ticket["number"] not in statuses)
    for highlight, name in _COUNT_VARIABLES.items():
        if finished[highlight]:
            variables[name] -= finished[highlight]
    return variables | {"tickets": remaining, "count": rows.number}


@reminder("ticket.target_warning", key=r"(?P<owner>[^:]+):(?P<period>\d+):(?P<what>\w+):.+")
async def _check_deadline_warning(email: QueuedEmail) -> Variables | Withhold:
    return email.keep_if(
        await ticket_targets.is_open(email.tx, email.owner, int(email.key["period"]), email.key["what"])
    )


@reminder("conduct.needs_reviewer", key=r"(?P<owner>[^:]+):\d+:.+")
async def _check_request_for_reviewer(email: QueuedEmail) -> Variables | Withhold:
    return email.keep_if(await lacks_reviewer(email, email.owner))
