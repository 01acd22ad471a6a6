"""Messages about medical marijuana cards. A registry user learns only whether a card is valid (rules 9, 101 in docs/rules.md).

Class attributes describe each message type (see ``Message``). ``rights`` is the role that the acting user must have;
``about`` is the field that identifies the audited record; ``refusals`` lists the handler's error codes; ``returns`` is
the type of the reply's result.
"""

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
    Format(
        r"^[A-Za-z0-9][A-Za-z0-9 -]{0,39}$",
        "must contain no more than 40 letters, digits, spaces or hyphens, like MM-123456",
    ),
    from_text(str.strip),
]
"""A number as it is on the card. Comparisons ignore case, spaces and dashes."""
CARDS_PER_MESSAGE: Final = 5000
"""This many cards fit within the size limit of a message."""


class Card(Part):
    """One card. ``valid_until`` is its last valid day. To revoke a card, send it again with an earlier date."""

    number: CardNumber
    date_of_birth: Day
    valid_until: Day


class CardRosterReceived(Message):
    """The state sends a list of medical marijuana cards (rule 101).

    Split a long list into several messages. Data with a later ``as_of`` takes precedence.
    """

    returns = StoredCards
    rights = allow()

    as_of: Moment
    cards: Annotated[tuple[Card, ...], Items(CARDS_PER_MESSAGE, least=1)]


class CardListLoaded(Message):
    """An administrator loads the registry's list of cards (rule 101).

    A list of ``total`` cards is split into messages with the same ``as_of``. ``source`` is a label, such as the file's
    name. Cards that are not on the list are left unchanged. A message that would end more than a fifth of its valid cards
    requires ``is_confirmed``.
    """

    about = ""
    returns = EndedCards
    rights = allow(administrator="administrator")
    refusals = codes(
        "not_an_administrator",
        ends_many_cards=(
            "This list would invalidate many cards that are currently valid.",
            "Check the list. If it is correct, resend it with is_confirmed.",
        ),
    )
    sample = """{"administrator": "administrators@example.org", "as_of": "2026-11-24T14:00:00Z", "source": "cards.csv",
        "total": 1, "cards": [{"number": "MM-204118", "date_of_birth": "1980-01-31", "valid_until": "2027-06-30"}]}"""

    administrator: Email
    as_of: Moment
    source: Line
    total: Annotated[int, Field(ge=1, le=10**9)]
    is_confirmed: bool = False
    cards: Annotated[tuple[Card, ...], Items(CARDS_PER_MESSAGE, least=1)]


class CardUnlistedEnded(Message):
    """An administrator ends the cards that are missing from the newest list (rule 101).

    ``as_of`` identifies that list. A later list that includes the cards makes them valid again.
    """

    about = ""
    returns = EndedCards
    rights = allow(administrator="administrator")
    refusals = codes(
        "not_an_administrator",
        not_the_whole_list=(
            "This is not the most recent list, or part of the list is missing.",
            "Upload the list again.",
        ),
    )
    sample = '{"administrator": "administrators@example.org", "as_of": "2026-11-24T14:00:00Z"}'

    administrator: Email
    as_of: Moment


class CardChecked(Message):
    """A registry user checks whether a card is valid (rule 101). The reply is encrypted to ``answer_key``."""

    about = "request_id"
    rights = allow(requester="card_checker")
    refusals = codes("account_not_active", "no_cards", "no_reply_to", "not_valid", "too_old")

    request_id: Reference
    requester: Reference
    number: CardNumber
    date_of_birth: Day
    answer_key: AnswerKey
