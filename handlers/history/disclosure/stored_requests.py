"""Store a new request for a report, and find the earlier one that a message repeats or names (rules 24, 112)."""

from datetime import timedelta
from typing import Any

from handlers.context import HandlerContext
from handlers.history.disclosure.permission import Asker
from handlers.outcomes import Refuse
from handlers.rights.refused_queries import record_refused_query
from store.history import requests
from store.history.requests import Request


def new_request(context: HandlerContext[Any], asker: Asker) -> Request:
    """Return a request that is not stored yet. The caller adds what was asked for."""
    return Request(
        request_id=context.message.request_id,
        requester_id=context.message.requester,
        on_behalf_of=asker.on_behalf_of,
        audience=asker.audience,
        state="received",
        from_on=asker.period.from_on,
        to_on=asker.period.to_on,
        asked_at=context.now,
    )


async def store_new_request(context: HandlerContext[Any], new: Request) -> Request:
    """Store a new request, and return it with its number."""
    stored = await requests.insert(context.tx, new, seq=context.seq)
    assert stored is not None, "the id was looked up in this transaction"
    if new.audience == "examiner" and (died_on := getattr(context.message, "date_of_death", None)):
        await requests.set_date_of_death(context.tx, new.request_id, died_on)
    return stored


async def find_existing_request(context: HandlerContext[Any], new: Request) -> Request | None:
    """Return the stored request that ``new`` repeats, if any. Reusing an ID for a different search is refused."""
    await requests.lock_id(context.tx, new.request_id)  # The first message with this ID may still be running.
    existing = await requests.get(context.tx, new.request_id)
    if existing is None:
        return None
    if existing.question != new.question or not _has_same_period(context, existing, new):
        raise Refuse(
            "request_exists",
            "This request_id has already been used for a different request. Use a new ID.",
            field="request_id",
        )
    return existing


def _has_same_period(context: HandlerContext[Any], existing: Request, new: Request) -> bool:
    """Return whether a request asks for the period that an earlier one asked for."""
    if existing.decided_at is not None:  # The administrator's decision may have replaced the period.
        return True
    shift = timedelta()
    if context.message.period is None and new.to_on == context.today:  # The default period moves at midnight.
        shift = context.today - context.policy.local_date(existing.asked_at)
    return (existing.from_on, existing.to_on) == (new.from_on - shift, new.to_on - shift)


async def require_own_request(context: HandlerContext[Any]) -> Request:
    """Return the request that a message names, if the same user made it."""
    request = await requests.get(context.tx, context.message.request_id)
    if request is None or request.requester_id != context.message.requester:
        raise await record_foreign_request(context, "No request with this ID was found for this user.")
    return request


async def record_foreign_request(context: HandlerContext[Any], text: str) -> Refuse:
    """Record that a user asked for the report of a request that is not theirs, so that audits list it (rules 24, 124)."""
    refusal = Refuse("request_unknown", text, field="request_id", keeps_writes=True)
    await record_refused_query(context, refusal, context.message.requester, on_behalf_of=None)
    return refusal
