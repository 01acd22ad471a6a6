"""Check a repeated message whose answer gives access: a report, a permitted query, or a login (rules 20, 23, 109).

Other messages get their first answer again, because it only says what happened then.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace

from pydantic import JsonValue

from handlers.context import AnyContext
from handlers.outcomes import Defer, Refuse
from handlers.rights.check import check_person
from store.history import requests

CheckRepeat = Callable[[AnyContext, Mapping[str, JsonValue]], Awaitable[None]]
"""Takes the stored result of the first answer, and raises ``Refuse`` if that no longer holds. It must write nothing.

``prepared`` in its context is a ``Refuse`` if the repeated message was refused while it was prepared.
"""


async def refusal_of_repeat(
    context: AnyContext, first_result: Mapping[str, JsonValue], check_more: CheckRepeat | None
) -> Refuse | None:
    """Return why the first answer must not be given again, or None."""
    try:
        await check_person(context)
        if check_more is not None:
            await check_more(context, first_result)
    except Refuse as raised:
        refusal = raised.with_traceback(None)  # it may be a constant, and its frames hold the message
        return replace(refusal, result={"outcome": "disallowed"}) if context.message.rights.is_query else refusal
    except Defer as missing:
        return Refuse(missing.code, missing.text)
    return None


async def record_of_repeat(context: AnyContext) -> str:
    """Return whose fills a repeated answer has, for the audit trail. Empty if the message names no request."""
    request_id = getattr(context.message, "request_id", None) if context.message.family == "history" else None
    request = await requests.get(context.tx, request_id) if request_id else None
    return "" if request is None else request.record
