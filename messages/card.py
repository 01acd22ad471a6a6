"""Messages about medical marijuana cards. The registry checks whether a card is valid, and learns nothing else (rules 9, 101)."""

from __future__ import annotations

from typing import Annotated, Final

from pydantic import Field

from messages.history import AnswerKey
from messages.message import Day, Email, Items, Line, Message, Moment, Part, Reference, codes, from_text
from messages.results import EndedCards, StoredCards
from messages.rights import allow
from messages.values.formats import Format

__all__ = [
    "CARDS_PER_MESSAGE",
    "Card",
    "CardChecked",
    "CardListLoaded",
    "CardNumber",
    "CardRosterReceived",
    "CardUnlistedEnded",
]

CardNumber = Annotated[
    str,
    Format(r"^[A-Za-z0-9][A-Za-z0-9 -]{0,39}$", "must have up to 40 letters, digits, spaces or dashes, like MM-123456"),
    from_text(str.strip),
]
"""A number as it is on the card. Comparisons ignore case, spaces and dashes."""
CARDS_PER_MESSAGE: Final = 5000
"""So many cards stay below the size limit of a message."""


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
    cards: Annotated[tuple[Card, ...], Items(CARDS_PER_MESSAGE, least=1)]


class CardListLoaded(Message):
    """An administrator loads the registry's list of cards (rule 101).

    A list of ``total`` cards arrives in messages with one ``as_of``. ``source`` is what people call it, such as its file's name.
    Cards that it lacks stay as they are. A message that ends more than a fifth of its valid cards needs ``is_confirmed``.
    """

    about = ""
    returns = EndedCards
    rights = allow(administrator="administrator")
    refusals = codes(
        "not_an_administrator",
        ends_many_cards=(
            "The list would end many valid cards.",
            "Check it. If it is right, send it with is_confirmed.",
        ),
    )
    sample = """{"administrator": "a@example.org", "as_of": "2026-11-24T14:00:00Z", "source": "cards.csv", "total": 1,
        "cards": [{"number": "MM-204118", "date_of_birth": "1980-01-31", "valid_until": "2027-06-30"}]}"""

    administrator: Email
    as_of: Moment
    source: Line
    total: Annotated[int, Field(ge=1, le=10**9)]
    is_confirmed: bool = False
    cards: Annotated[tuple[Card, ...], Items(CARDS_PER_MESSAGE, least=1)]


class CardUnlistedEnded(Message):
    """An administrator ends the cards that the newest list lacks (rule 101). A later list with them makes them valid again."""

    about = ""
    returns = EndedCards
    rights = allow(administrator="administrator")
    refusals = codes(
        "not_an_administrator",
        not_the_whole_list=("This is not the newest list, or a part of it is missing.", "Load the list again."),
    )
    sample = '{"administrator": "a@example.org", "as_of": "2026-11-24T14:00:00Z"}'

    administrator: Email
    as_of: Moment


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
