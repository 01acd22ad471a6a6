"""The page about e-mails, events and answers that were not sent."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Final

from starlette.responses import Response

from handlers.program.dates import age
from store.contract import Row, Transaction
from store.messaging import bounces, outbox
from store.messaging.outbox import Channel
from store.operations.message_history import addressee
from store.operations.overview import OutboxCount
from workers.operator_tools.operator_actions import NEVER_SEND, SEND_AGAIN, hurry_mails
from workers.web.console import safe_text
from workers.web.console.request_context import Visit
from workers.web.console.safe_text import Shown

_LISTED_MAX: Final = 100
_DUE_MAX: Final = 10
CHANNELS: Final[tuple[Channel, ...]] = ("mail", "event", "answer")
_THINGS = {"mail": "e-mail", "event": "event", "answer": "answer"}


async def outgoing_page(visit: Visit) -> Response:
    """Show whether something is not sent, what an operator must decide about, and what leaves next."""
    seen = await visit.site.snapshots.latest()
    status = seen.status

    name, state = (visit.request.query_params.get(part, "") for part in ("name", "state"))

    async def unit(tx: Transaction) -> tuple[Sequence[Row], Sequence[Row], list[Row]]:
        due = [row for channel in CHANNELS for row in await outbox.next_due(tx, channel, most=_DUE_MAX)]
        held = await outbox.undecided(tx, name=name, state=state, most=_LISTED_MAX)
        return await outbox.count_undecided(tx), held, due

    counts, held, due = await visit.site.store.read(unit)
    stopped = await visit.site.store.read(bounces.count_marked)
    number = sum(row["number"] for row in counts)
    still = [need for need in seen.needs if need.name in ("mail_stands_still", "events_stand_still")]
    sent = sum(row.number for row in status.passed if row.kind == "mail" and row.outcome == "sent")
    decisions = f"{safe_text.counted(number, 'decision')} to make" if number else "Nothing to decide"
    return await visit.page(
        "outgoing", still[0].text if still else decisions,
        still=still, sent=sent, due=[_due(count, status.seen_at) for count in status.outbox if count.state == "due"],
        reply=status.last_reply if due else "", groups=counts, chosen=(name, state), held=held, others=due,
        can_hurry=any(row["channel"] == "mail" for row in due) and bool(status.last_reply), addressee=addressee,
        stopped=stopped,
    )  # fmt: skip


def _due(one: OutboxCount, now: datetime) -> Shown:
    thing = f"{safe_text.at_most(one.count)} {_THINGS[one.channel]}{'s' if one.count > 1 else ''} due"
    is_late = one.oldest_at is not None and one.oldest_at < now
    return safe_text.words(f"{thing}, the oldest for {age(one.oldest_at, now)}" if is_late else thing)


async def decide(visit: Visit) -> Response:
    """Send the chosen messages again, or never. Or try the waiting e-mails now."""
    if visit.field("do") == "now":
        return await _try_now(visit)
    numbers, decision = visit.numbers("listed" if visit.field("all") else "no"), visit.decision()
    action = {"again": SEND_AGAIN, "never": NEVER_SEND}.get(visit.field("do"))
    if not numbers or action is None:
        return visit.refuse("/outgoing", "Nothing was done. Choose one or more lines first.")
    if decision is None:
        return visit.refuse("/outgoing")
    done = [no async for no, was_possible in action.perform(visit.site.store, numbers, decision) if was_possible]
    messages = safe_text.counted(len(done), "message")
    return visit.go("/outgoing", f"{messages} will {'be sent again' if action is SEND_AGAIN else 'never be sent'}.")


async def _try_now(visit: Visit) -> Response:
    decision = visit.decision()
    if decision is None:
        return visit.refuse("/outgoing")
    number = await hurry_mails(visit.site.store, decision)
    said = (
        f"{safe_text.counted(number, 'e-mail')} will be tried now."
        if number
        else "No e-mail waits for a later attempt."
    )
    return visit.go("/outgoing", said)
