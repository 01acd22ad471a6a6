"""Messages about medical marijuana cards. A registry user learns only whether a card is valid (rules 9, 101)."""

from typing import Annotated, Final

from pydantic import Field

from messages.history import AnswerKey
from messages.message import Day, Email, Items, Line, Message, Part, Reference, Timestamp, codes, from_text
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
    """Loads a list of medical marijuana cards from the state's registry system (rule 101).

    Split a long list into several messages. Data with a later ``as_of`` takes precedence.
    """

    returns = StoredCards
    rights = allow()

    as_of: Timestamp
    cards: Annotated[tuple[Card, ...], Items(CARDS_PER_MESSAGE, least=1)]


class CardListLoaded(Message):
    """Loads a list of medical marijuana cards that an administrator has uploaded (rule 101).

    Split a long list into several messages with the same ``as_of``, and set ``total`` to the number of cards in the entire
    list. ``source`` is a label, such as the file name. Cards that are not on the list are left unchanged. Set ``is_confirmed``
    to true if the message would invalidate more than 20% of the currently valid cards that it lists.
    """

    after_failover = "decision"
    about = ""
    returns = EndedCards
    rights = allow(administrator="administrator")
    refusals = codes(
        "not_an_administrator",
        ends_many_cards=(
            "The list would invalidate many medical marijuana cards that are currently valid.",
            "Check the list. If it is correct, resend it with `is_confirmed` set to true.",
        ),
    )
    sample = """{"administrator": "administrators@example.org", "as_of": "2026-11-24T14:00:00Z", "source": "cards.csv",
        "total": 1, "cards": [{"number": "MM-204118", "date_of_birth": "1980-01-31", "valid_until": "2027-06-30"}]}"""

    administrator: Email
    as_of: Timestamp
    source: Line
    total: Annotated[int, Field(ge=1, le=10**9)]
    is_confirmed: bool = False
    cards: Annotated[tuple[Card, ...], Items(CARDS_PER_MESSAGE, least=1)]


class CardUnlistedEnded(Message):
    """Invalidates the medical marijuana cards that are missing from the latest list. Administrators only (rule 101).

    ``as_of`` identifies the latest list. A card becomes valid again if a later list includes it.
    """

    about = ""
    returns = EndedCards
    rights = allow(administrator="administrator")
    refusals = codes(
        "not_an_administrator",
        not_the_whole_list=(
            "The list of medical marijuana cards is incomplete or is not the most recent one.",
            "Upload the list again.",
        ),
    )
    sample = '{"administrator": "administrators@example.org", "as_of": "2026-11-24T14:00:00Z"}'

    administrator: Email
    as_of: Timestamp


class CardChecked(Message):
    """Checks whether a medical marijuana card is valid, on behalf of a user with the registry role (rule 101).

    In the decrypted response, ``card`` is either ``valid`` or ``not valid``.
    """

    about = "request_id"
    rights = allow(requester="card_checker")
    refusals = codes("account_not_active", "no_cards", "no_reply_to", "not_valid", "too_old", "training_missing")

    request_id: Reference
    requester: Reference
    number: CardNumber
    date_of_birth: Day
    answer_key: AnswerKey
