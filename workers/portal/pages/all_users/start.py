"""Serve the public pages about the service, the session keep-alive and the health check."""

from __future__ import annotations

import asyncio

from starlette.responses import JSONResponse, Response

from messages.session import SessionChecked
from workers.portal import documents
from workers.portal.navigation import home_of
from workers.portal.request_context import Visit
from workers.portal.routing import page
from workers.portal.sending import Refused


@page("/", "anyone")
async def start(visit: Visit) -> Response:
    """Tell visitors what the service is. Users go to the page on which their work begins."""
    if visit.visitor is None:
        return visit.render("about/start.html", "Check and report prescriptions for controlled substances")
    return visit.redirect(home_of(visit.visitor))


@page("/privacy", "anyone")
async def privacy(visit: Visit) -> Response:
    """Say what the service stores, and who sees it."""
    return visit.render("about/privacy.html", "Privacy")


@page("/accessibility", "anyone")
async def accessibility(visit: Visit) -> Response:
    """Say what was tested, what was not, and where to report a barrier."""
    return visit.render("about/accessibility.html", "Accessibility")


@page("/stay", "anyone")
async def stay_signed_in(visit: Visit) -> Response:
    """Say how long the session lasts now. The request itself has counted as activity."""
    return JSONResponse(visit.visitor.seconds_left if visit.visitor else 0)


@page("/health", "anyone")
async def health(visit: Visit) -> Response:
    """Return 200 if the back end replies and documents can be stored, and otherwise 503. The check stores nothing."""
    try:
        await visit.send(SessionChecked, session=visit.session)
    except Refused as refused:
        if refused.answer.code != "session_over":  # A monitor has no session, so this is the normal reply.
            return JSONResponse({"status": "failing"}, 503)
    folder_health = await asyncio.to_thread(documents.condition_of, visit.site.settings.documents)
    if not folder_health.can_keep:
        return JSONResponse(
            {"status": "failing", "cause": "disk_full" if folder_health.disk_fault else "documents"}, 503
        )
    if folder_health.disk_fault:  # The disk is nearly full.
        return JSONResponse({"status": "ok", "warning": "disk_full"})
    return JSONResponse({"status": "ok"})
