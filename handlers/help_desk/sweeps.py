"""Report broker users that send without permission, and warn of tickets that are late (rules 25, 61, 71, 74)."""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import datetime
from functools import partial

from handlers.context import Context
from handlers.help_desk.states import category_name
from handlers.program.dates import moment_text
from handlers.rights.administrators import administrators_to_tell, on_call_to_tell
from handlers.rights.conduct_cases import raise_case
from handlers.sweeps import change, every
from store.help_desk.ticket_targets import TargetNotice, due_notices, take_notice
from store.messaging import dead_letters


@every(minutes=5, is_for_staff=True)
async def authorisation_failures(context: Context) -> AsyncIterator[None]:
    """Open a misconduct case if a sender keeps sending messages that it may not send (rules 25, 61)."""
    since, least = context.policy.day_begins(context.today), context.policy.authorisation_failures_max
    for sender, number in (await dead_letters.unauthorised(context.tx, since=since, least=least)).items():
        text = f"{number} messages were not authorized today. Their broker user: {sender}."
        await change(
            context, partial(raise_case, what="unauthorised_use", ground="not_authorised", about=sender, text=text)
        )
    yield


@every(minutes=1, is_for_staff=True)
async def ticket_targets(context: Context) -> AsyncIterator[None]:
    """Tell administrators, and for critical tickets the person on call, when a target is near or missed."""
    async for page in due_notices(context.tx, context.now):
        administrators, on_call = await administrators_to_tell(context), await on_call_to_tell(context)
        for target, next_notice_at in page:
            people = [*administrators, *on_call] if target.category == "critical" else administrators
            await change(context, partial(_tell, target=target, next_notice_at=next_notice_at, people=people))
        yield


async def _tell(context: Context, target: TargetNotice, next_notice_at: datetime, people: list[str]) -> None:
    if await take_notice(context.tx, target, next_notice_at, context.now):
        for person in dict.fromkeys(people):
            _notify(context, target, person)


def _notify(context: Context, target: TargetNotice, person: str) -> None:
    facts = {
        "number": target.number,
        "category": category_name(target.category),
        "target": target.what,
        "due_at_text": moment_text(target.due_at, context.policy),
    }
    occasion = f"{target.number}:{target.period}:{target.what}"
    if target.due_at <= context.now:
        context.notify("ticket.target_missed", person, facts, occasion=occasion)
    else:
        context.notify("ticket.target_warning", person, facts, occasion=occasion)
