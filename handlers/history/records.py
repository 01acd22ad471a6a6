"""Show who asked for which history, and open earlier answers again (rules 112, 114)."""

from __future__ import annotations

import sys
from typing import Final

from handlers.accounts.access import active_account
from handlers.context import HandlerContext
from handlers.history.answers import answer, answer_again, public_key, sealed_answer
from handlers.history.permission import check_case, reader_of
from handlers.history.release import note_release
from handlers.outcomes import Done, Refuse
from handlers.registry import handles
from handlers.roles import Role
from messages.history import Criteria, HistoryReportReopened, HistoryRequestsListed, Period
from messages.history_report import ListedRequest
from store.history import releases, requests
from store.history.requests import Request

_PAGE: Final = 50


@handles(HistoryRequestsListed, private_answer=sealed_answer)
async def requests_listed(context: HandlerContext[HistoryRequestsListed]) -> Done:
    """Return a page of the user's own requests, those of delegates, or all for administrators (rule 114)."""
    message = context.message
    public_key(message.answer_key)
    role = await _role_of(context, message.requester)
    if message.is_waiting:
        if not role.is_admin:
            raise Refuse("not_an_administrator", "Only administrators decide on requests.", field="is_waiting")
        found = [one async for page in requests.waiting(context.tx, page=_PAGE) for one in page]
    else:
        account_id = "" if role.is_admin else message.requester
        found = [*await requests.listed(context.tx, account_id, before=message.before or sys.maxsize, most=_PAGE)]
    return await answer(context, "", "complete", requests=tuple(_listed(one) for one in found))


@handles(HistoryReportReopened, private_answer=sealed_answer)
async def reopened(context: HandlerContext[HistoryReportReopened]) -> Done:
    """Return an answer again, exactly as it was, and store the reason (rule 112)."""
    message = context.message
    public_key(message.answer_key)
    role = await _role_of(context, message.requester)
    request = await requests.get(context.tx, message.request_id)
    if request is None or (message.requester not in (request.requester_id, request.on_behalf_of) and not role.is_admin):
        raise Refuse("request_unknown", "This user may not open a request of this id.", field="request_id")
    if not role.is_admin:  # the user must still have the right
        supervisor = request.on_behalf_of if message.requester == request.requester_id else ""
        actor, sees = await reader_of(context, message.requester, supervisor or None)
        await check_case(context, actor, sees, request.case_number)
    outcome = await answer_again(context, request, is_unchanged=True, report_id=message.report_id)  # it may refuse
    released = await releases.patients(context.tx, request.request_id)
    await note_release(context, request, released, message.requester, role.name, message.reason)
    return outcome


async def _role_of(
    context: HandlerContext[HistoryRequestsListed] | HandlerContext[HistoryReportReopened], account_id: str
) -> Role:
    account = await active_account(context, account_id, field="requester")
    return context.programme.roles.named(account.role)


def _listed(one: Request) -> ListedRequest:
    return ListedRequest(
        no=one.no,
        request_id=one.request_id,
        requester=one.requester_id,
        on_behalf_of=one.on_behalf_of,
        asked_at=one.asked_at,
        state=one.state,
        patient=Criteria.model_validate_json(one.criteria) if one.criteria else None,
        subject=one.subject,
        period=Period(from_on=one.from_on, to_on=one.to_on),
        case_number=one.case_number,
        reason=one.reason,
    )
