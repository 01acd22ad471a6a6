"""Requests of investigators: an administrator decides, then the investigator collects the report (rules 96, 97)."""

from __future__ import annotations

from datetime import timedelta

from handlers.context import HandlerContext
from handlers.history.answers import sealed_answer, validate_reply_key
from handlers.history.permission import Asker
from handlers.history.requests import own_request, respond
from handlers.outcomes import DONE, Done, Refuse
from handlers.program.dates import format_local_datetime
from handlers.registry import ReplyPolicy, handles
from handlers.rights.patients import load_report_reader
from messages.history import HistoryReportCollected, HistoryRequestDecided, Period
from store.accounts import accounts
from store.history import requests

_COLLECTED_FROM = frozenset({"approved", "choose", "no-data"})


@handles(HistoryRequestDecided)
async def decided(context: HandlerContext[HistoryRequestDecided]) -> Done:
    """Store the decision, and tell the investigator that there is one. The email does not say which (rule 27)."""
    message = context.message
    request = await requests.get(context.tx, message.request_id)
    investigator = await accounts.get(context.tx, request.requester_id) if request else None
    if request is None or investigator is None or request.state != "received":
        raise Refuse("nothing_to_decide", "There is no pending request with this ID.", field="request_id")
    period = message.period or Period(from_on=request.from_on, to_on=request.to_on)
    await requests.decide(
        context.tx,
        request.request_id,
        "approved" if message.decision == "approve" else "denied",
        period,
        by=message.administrator,
        reason=message.reason or request.reason,
        collect_until=context.today + timedelta(days=context.policy.history_collect_days),
        now=context.now,
    )
    facts = {
        "name": investigator.name,
        "request_id": request.request_id,
        "asked_at_text": format_local_datetime(request.asked_at, context.policy),
    }
    context.notify("history.decided", investigator.email, facts, occasion=request.request_id)
    return DONE


@handles(HistoryReportCollected, reply=ReplyPolicy.private(sealed_answer))
async def collected(context: HandlerContext[HistoryReportCollected]) -> Done:
    """Search for the person only now, and return the report of the approved period."""
    message = context.message
    validate_reply_key(message.answer_key)
    request = await own_request(context)
    actor, sees = await load_report_reader(context, message.requester, None)
    if request.state not in _COLLECTED_FROM or request.collect_until is None or context.today > request.collect_until:
        raise Refuse(
            "not_approved",
            f"The report is not available. The status of this request is {request.state} (rule 97).",
            field="request_id",
        )
    return await respond(context, Asker(actor, sees, Period(from_on=request.from_on, to_on=request.to_on)), request)
