"""The form that pauses and resumes, on the pages Broker and Schedule."""

from __future__ import annotations

from starlette.responses import Response

from handlers.sweeps import sweeps
from store.operations import paused
from workers.web.console.request_context import Visit


async def pause(visit: Visit) -> Response:
    """Pause or resume a queue, a relay or a sweep on all machines."""
    part, decision = visit.field("part"), visit.decision()
    path = "/schedule" if part in sweeps() else "/broker"
    if decision is None:
        return visit.refuse(path)
    change = paused.resume if visit.field("do") == "resume" else paused.pause
    now = visit.now
    done = await visit.site.store.write(
        lambda tx: change(tx, part, operator=decision.operator, why=decision.why, now=now)
    )
    word = "works again" if visit.field("do") == "resume" else "is paused on all machines within 10 seconds"
    return visit.go(path, f"{part} {word}.") if done else visit.refuse(path, "Nothing was done. It was so already.")
