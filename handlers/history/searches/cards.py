"""Load medical marijuana cards, and tell the registry whether a card is valid (rules 9, 101).

A roster is a list of cards that the registry sends; an administrator can also load a list. A long list arrives as several
messages, or batches, that have the same ``as_of`` time. Only hashes of the number and the birth date are stored.
"""

from collections.abc import Mapping
from dataclasses import replace
from datetime import date
from typing import Final

from pydantic import JsonValue

from handlers.context import HandlerContext
from handlers.history.disclosure.answers import validate_reply_key
from handlers.history.disclosure.permission import check_can_answer
from handlers.outcomes import DONE, Done, Refuse
from handlers.patients.keys import keyed_hash
from handlers.registry import ReplyPolicy, handles
from messages.answer_sealing import seal
from messages.card import CardChecked, CardListLoaded, CardRosterReceived, CardUnlistedEnded
from messages.history_report import HistoryAnswer
from messages.results import EndedCards
from store.history import cards
from store.history.cards import Card, CardList

_NO_ROSTER = "The card's status is unknown because the program has not yet received the list of registered cardholders."
_ENDED_SHARE_MAX: Final = 0.2
"""Few cards are revoked between two lists. An old list, or one with shifted birth dates, ends most of them."""

type _Loading = HandlerContext[CardRosterReceived] | HandlerContext[CardListLoaded]


@handles(CardRosterReceived)
async def roster_received(context: HandlerContext[CardRosterReceived]) -> Done:
    """Store the cards. The store has no numbers and no names."""
    listed_cards, batch = _read_batch(context)
    await cards.put_all(context.tx, listed_cards, as_of=batch.counts_from, seq=context.seq)
    await cards.record_list(context.tx, batch)
    return Done({"cards": len(listed_cards)})


@handles(CardListLoaded)
async def list_loaded(context: HandlerContext[CardListLoaded]) -> Done:
    """Store the cards like a roster, unless that ends many valid ones and the administrator has not confirmed it."""
    message = context.message
    tx = context.tx
    today = context.today
    listed_cards, batch = _read_batch(context)
    # ``counts_from`` orders the lists. It is the list's ``as_of``, but never later than its arrival.
    valid_before = await cards.load_valid(tx, (card for card, _ in listed_cards), today=today, as_of=batch.counts_from)
    valid_after = {card for card, valid_until in listed_cards if valid_until >= today}
    ended = len(valid_before - valid_after)
    if ended > len(valid_before) * _ENDED_SHARE_MAX and not message.is_confirmed:
        text = (
            f"This list would deactivate or change the date of birth on {ended:,} of {len(valid_before):,} valid cards."
        )
        raise Refuse("ends_many_cards", text, field="cards")
    await cards.put_all(tx, listed_cards, as_of=batch.counts_from, seq=context.seq)
    await cards.record_list(
        tx, replace(batch, total=message.total, administrator=message.administrator, source=message.source)
    )
    return Done(EndedCards(ended=ended).as_json())


@handles(CardUnlistedEnded)
async def unlisted_ended(context: HandlerContext[CardUnlistedEnded]) -> Done:
    """End the cards that the newest list lacks. That list must be known to be whole."""
    newest = await cards.newest_list(context.tx)
    # ``cards`` is the number of cards that have arrived, and ``total`` the number that the sender announced.
    if newest is None or newest.as_of != context.message.as_of or newest.total is None or newest.cards < newest.total:
        raise Refuse(
            "not_the_whole_list",
            "This card list is incomplete or is not the most recent one. Upload the complete, current list.",
            field="as_of",
        )
    ended = await cards.end_unlisted(context.tx, newest, today=context.today, seq=context.seq)
    return Done(EndedCards(ended=ended).as_json())


def _read_batch(context: _Loading) -> tuple[list[tuple[Card, date]], CardList]:
    """Return the cards of a message with their expiration dates, and the description of this batch."""
    message = context.message
    counts_from = min(message.as_of, context.received_at)
    listed_cards = [(_hash_card(card.number, card.date_of_birth), card.valid_until) for card in message.cards]
    return listed_cards, CardList(
        as_of=message.as_of, counts_from=counts_from, loaded_at=context.now, cards=len(listed_cards)
    )


async def validity(context: HandlerContext[CardChecked]) -> Mapping[str, JsonValue]:
    """Return whether the card is valid, encrypted to the key of the message."""
    message = context.message
    is_valid = await cards.is_valid(context.tx, _hash_card(message.number, message.date_of_birth), today=context.today)
    reply = HistoryAnswer(
        # This is the ID that the sender gave the message.
        message_id=context.envelope.own_id,
        request_id=message.request_id,
        outcome="complete",
        card="valid" if is_valid else "not valid",
        text=None if is_valid or await cards.has_any(context.tx) else _NO_ROSTER,
    )
    # Sealing encrypts the reply to the public key that came with the request.
    sealed = seal(reply.model_dump_json(exclude_none=True), validate_reply_key(message.answer_key))
    return {"request_id": message.request_id, "sealed": sealed}


# A private reply is built by ``validity`` after the commit, is sent directly, and is never stored.
@handles(CardChecked, reply=ReplyPolicy.private(validity))
async def checked(context: HandlerContext[CardChecked]) -> Done:
    """Check that the answer can be sent. The answer is made after the commit."""
    validate_reply_key(context.message.answer_key)
    check_can_answer(context)
    return DONE


def _hash_card(number: str, born_on: date) -> Card:
    normalized = "".join(character for character in number.upper() if character.isalnum())
    return Card(card=keyed_hash("card", normalized), holder=keyed_hash("card", normalized, born_on.isoformat()))
