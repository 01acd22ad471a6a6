"""Keep a pasted list of patients in the user's session. It is encrypted, and the back end never receives it."""

from __future__ import annotations

from datetime import datetime

from pydantic import BaseModel, Field, ValidationError

from workers.portal.pasted_patients import PastedRow
from workers.portal.request_context import RequestContext
from workers.portal.session_cache import SessionCache


class Schedule(BaseModel):
    """A pasted list, and how far the user has come."""

    list_id: str
    """A random ID, so that a button on an older page cannot search for a row of a newer list."""
    text: str
    rows: list[PastedRow]
    is_confirmed: bool = False
    """Whether the user has confirmed that these are current patients."""
    supervisor: str | None = None
    outcomes: dict[int, str] = Field(default_factory=dict)
    """The outcome of each search so far, by line number."""
    paused_until: datetime | None = None

    def list_remaining(self, after_line: int = 0) -> list[PastedRow]:
        """Return the patients who were not searched yet, beginning with those after a line."""
        remaining = [row for row in self.rows if row.patient and row.line not in self.outcomes]
        return sorted(remaining, key=lambda row: row.line <= after_line)


async def load_schedule(context: RequestContext) -> Schedule | None:
    """Return the session's list, if it has one."""
    try:
        return Schedule.model_validate_json(await _open_cache(context).get("list") or b"")
    except ValidationError:  # There is none, or it has expired.
        return None


async def save_schedule(context: RequestContext, schedule: Schedule) -> bool:
    """Keep the list for another hour, and return whether that worked."""
    return await _open_cache(context).put("list", schedule.model_dump_json().encode(), is_of_user=True)


async def delete_schedule(context: RequestContext) -> None:
    """Delete the session's list."""
    await _open_cache(context).clear()


def _open_cache(context: RequestContext) -> SessionCache:
    return SessionCache(context.site, context.secret, topic="schedule")
