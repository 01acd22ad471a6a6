"""Messages about medical marijuana cards. The registry checks whether a card is valid, and learns nothing else (rules 9, 101)."""

from __future__ import annotations

from typing import Annotated

from messages.history import AnswerKey
from messages.message import Day, Items, Message, Moment, Part, Reference, codes, from_text
from messages.results import StoredCards
from messages.rights import allow
from messages.values.formats import Format

CardNumber = Annotated[
    str,
    Format(r"^[A-Za-z0-9][A-Za-z0-9 -]{0,39}$", "must have up to 40 letters, digits, spaces or dashes, like MM-123456"),
    from_text(str.strip),
]
"""A number as it is on the card. Comparisons ignore case, spaces and dashes."""


class Card(Part):
    """Describe one card. ``valid_until`` is its last day. To revoke a card, send it again with an earlier day."""

    number: CardNumber
    date_of_birth: Day
    valid_until: Day


class CardRosterReceived(Message):
    """The state sends a list of medical marijuana cards (rule 101).

    A long list arrives in several messages. A later ``as_of`` wins over an earlier one.
    """

    returns = StoredCards
    rights = allow()

    as_of: Moment
    cards: Annotated[tuple[Card, ...], Items(5000, least=1)]


class CardChecked(Message):
    """A user of the registry asks whether a card is valid (rule 101). The answer is encrypted like a history."""

    about = "request_id"
    rights = allow(requester="card_checker")
    refusals = codes("account_not_active", "no_cards", "no_reply_to", "not_valid", "too_old")

    request_id: Reference
    requester: Reference
    number: CardNumber
    date_of_birth: Day
    answer_key: AnswerKey
