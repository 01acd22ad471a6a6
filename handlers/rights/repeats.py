"""Recheck a duplicate message whose reply grants access: a patient report, a permitted query or a login (rules 20, 23, 109).

A duplicate normally gets the stored first reply again, because that only says what happened then. But the user may have
lost access since, so these replies need a new permission check.
"""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace

from pydantic import JsonValue

from handlers.context import AnyContext
from handlers.outcomes import Defer, Refuse
from handlers.rights.check import check_person
from store.history import requests

type CheckRepeat = Callable[[AnyContext, Mapping[str, JsonValue]], Awaitable[None]]
"""Takes the stored result of the first answer, and raises ``Refuse`` if that no longer holds. It must write nothing.

``prepared`` in its context is a ``Refuse`` if the repeated message was refused while it was prepared.
"""


async def recheck_duplicate(
    context: AnyContext, first_result: Mapping[str, JsonValue], check_more: CheckRepeat | None
) -> Refuse | None:
    """Return why the first answer must not be given again, or None."""
    try:
        await check_person(context)  # This is the usual check that the acting user has the required role.
        if check_more is not None:
            await check_more(context, first_result)
    except Refuse as error:
        refusal = error.with_traceback(None)  # A shared constant would keep the frames, and so the message, in memory.
        return replace(refusal, result={"outcome": "disallowed"}) if context.message.rights.is_query else refusal
    except Defer as deferral:  # A duplicate is answered at once, so it cannot wait.
        return Refuse(deferral.code, deferral.text)
    return None


async def find_audit_record_for_duplicate(context: AnyContext) -> str:
    """Return the audit trail's reference to the patient in a repeated reply. It is empty if the message names no request."""
    # A message's family is the first part of its type. Only ``history.*`` messages are about patient reports.
    request_id = getattr(context.message, "request_id", None) if context.message.family == "history" else None
    request = await requests.get(context.tx, request_id) if request_id else None
    return "" if request is None else request.record
