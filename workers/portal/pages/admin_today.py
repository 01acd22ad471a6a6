"""What waits for the administrators."""

from __future__ import annotations

from starlette.responses import Response

from notifier.pages import pages
from workers.portal.routing import page
from workers.portal.visit import Visit


@page("/admin/today", "administer")
async def today(visit: Visit) -> Response:
    """Show the sections of the daily e-mail as they are now. Each row leads to the page where one acts."""
    found = await visit.read_list("today")
    return visit.render("today.html", "Today", sections=found.items, path_of=pages("", {}))
