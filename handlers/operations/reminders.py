"""Update the support staff's list just before it is sent, and state why the other emails to staff need no check."""

from handlers.digest import Section, sections
from handlers.operations._daily_digest import load_email_context
from handlers.operations._daily_email import build_ticket_list
from handlers.operations.highlights import highlight_rows, load_listings
from handlers.reminders import DAY_AND_ADDRESS, NO_LONGER_TRUE, QueuedEmail, Variables, Withhold, reminder


@reminder("ticket.awaiting", key=DAY_AND_ADDRESS)
async def _refresh_ticket_list(email: QueuedEmail) -> Variables | Withhold:
    """List the tickets that await the staff now. An earlier day's list is replaced by the next one."""
    if not email.is_from_today:
        return NO_LONGER_TRUE
    digest = await load_email_context(email)
    section = _get_support_section()
    rows = await section.find(digest)
    listings = await load_listings(digest, section)
    tickets = await highlight_rows(digest, section, rows, listings)
    return build_ticket_list(email.today, tickets) if tickets.entries else NO_LONGER_TRUE


def _get_support_section() -> Section:
    """Return the help desk's section of tickets, which is the only one that the support staff get."""
    return next(section for section in sections() if section.is_for_support_staff)
