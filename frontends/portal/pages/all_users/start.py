"""Serve the public pages about the service, the session keep-alive and the health check."""

import asyncio

from starlette.responses import JSONResponse, Response

from frontends.portal import documents
from frontends.portal.navigation import get_home_path
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from frontends.portal.sending import Refused
from messages.session import SessionChecked


@page("/", "anyone")
async def start(context: RequestContext) -> Response:
    """Tell visitors what the service is. Users go to the page on which their work begins."""
    if context.visitor is None:
        return context.render("about/start.html", "Search and report controlled substance prescriptions")
    return context.redirect(get_home_path(context.visitor))


@page("/privacy", "anyone")
async def privacy(context: RequestContext) -> Response:
    """Say what the service stores, and who sees it."""
    return context.render("about/privacy.html", "Privacy")


@page("/accessibility", "anyone")
async def accessibility(context: RequestContext) -> Response:
    """Say what was tested, what was not, and where to report a barrier."""
    return context.render("about/accessibility.html", "Accessibility")


@page("/stay", "anyone")
async def stay_signed_in(context: RequestContext) -> Response:
    """Say how long the session lasts now. The request itself has counted as activity."""
    return JSONResponse(context.visitor.seconds_left if context.visitor else 0)


@page("/health", "anyone")
async def health(context: RequestContext) -> Response:
    """Return 200 if the back end replies and documents can be stored, and otherwise 503. The check stores nothing."""
    try:
        await context.send(SessionChecked, session=context.session)  # ``session`` is the hash of the browser's secret.
    except Refused as refused:
        if refused.answer.code != "session_over":  # A monitor has no session, so this is the normal reply.
            return JSONResponse({"status": "failing"}, 503)
    folder_health = await asyncio.to_thread(documents.check_folder, context.site.settings.documents)
    if not folder_health.can_keep:
        return JSONResponse(
            {"status": "failing", "cause": "disk_full" if folder_health.disk_fault else "documents"}, 503
        )
    if folder_health.disk_fault:  # The disk is nearly full.
        return JSONResponse({"status": "ok", "warning": "disk_full"})
    return JSONResponse({"status": "ok"})
