"""The start page, and the address with which the script keeps a session alive."""

from __future__ import annotations

from starlette.responses import JSONResponse, Response

from workers.portal.navigation import home_of
from workers.portal.routing import page
from workers.portal.visit import Visit


@page("/", "anyone")
async def start(visit: Visit) -> Response:
    """Go to the page on which the user's work begins."""
    return visit.redirect(home_of(visit.visitor))


@page("/stay", "anyone")
async def stay_signed_in(visit: Visit) -> Response:
    """Say how long the session lasts now. The request itself has counted as activity."""
    return JSONResponse(visit.visitor.seconds_left if visit.visitor else 0)
