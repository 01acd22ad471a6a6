"""Load medical marijuana cards, and tell the registry whether one is valid (rules 9, 101)."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import date

from pydantic import JsonValue

from handlers.context import HandlerContext
from handlers.history.answers import public_key
from handlers.history.permission import check_can_answer
from handlers.history.sealing import seal
from handlers.outcomes import DONE, Done
from handlers.patients.keys import keyed_hash
from handlers.registry import handles
from messages.card import CardChecked, CardRosterReceived
from messages.history_report import HistoryAnswer
from store.history import cards
from store.history.cards import Card

_NO_ROSTER = "The program has not received any list of cards, so it cannot tell whether this one is valid."


@handles(CardRosterReceived)
async def roster_received(context: HandlerContext[CardRosterReceived]) -> Done:
    """Store the cards. The store has no numbers and no names."""
    message = context.message
    listed = [(_card(one.number, one.date_of_birth), one.valid_until) for one in message.cards]
    await cards.put_all(context.tx, listed, as_of=min(message.as_of, context.now))
    return Done({"cards": len(listed)})


async def validity(context: HandlerContext[CardChecked]) -> Mapping[str, JsonValue]:
    """Return whether the card is valid, encrypted to the key of the message."""
    message = context.message
    is_valid = await cards.is_valid(context.tx, _card(message.number, message.date_of_birth), today=context.today)
    told = HistoryAnswer(
        message_id=context.envelope.own_id,
        request_id=message.request_id,
        outcome="complete",
        card="valid" if is_valid else "not valid",
        text=None if is_valid or await cards.has_any(context.tx) else _NO_ROSTER,
    )
    sealed = seal(told.model_dump_json(exclude_none=True), public_key(message.answer_key))
    return {"request_id": message.request_id, "sealed": sealed}


@handles(CardChecked, private_answer=validity)
async def checked(context: HandlerContext[CardChecked]) -> Done:
    """Check that the answer can be sent. The answer is made after the commit."""
    public_key(context.message.answer_key)
    check_can_answer(context)
    return DONE


def _card(number: str, born_on: date) -> Card:
    plain = "".join(sign for sign in number.upper() if sign.isalnum())
    return Card(keyed_hash("card", plain), keyed_hash("card", plain, born_on.isoformat()))
