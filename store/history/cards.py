"""Store medical marijuana cards, without their numbers and the names of their holders (rule 101).

The state sends complete lists of the valid cards. A long list may arrive in several messages.
"""

import json
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from typing import NamedTuple

from store.contract import Transaction, format_db_timestamp
from store.fields import read_count, read_one, run_with_attribute_parameters


class Card(NamedTuple):
    """One card, as two keyed hashes."""

    card: str
    """The hash of the card's number."""
    holder: str
    """The hash of the number together with the holder's birth date."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CardList:
    """A list of cards that was loaded, or one message of such a list."""

    as_of: datetime
    """The time at which the list was current, according to its sender."""
    counts_from: datetime
    """The time by which lists are ordered: ``as_of``, but never later than the list's arrival."""
    loaded_at: datetime
    cards: int
    """The number of cards that have arrived."""
    total: int | None = None
    """The number of cards in the whole list, if the sender stated it."""
    administrator: str | None = None
    source: str | None = None


async def put_all(
    tx: Transaction, cards: Iterable[tuple[Card, date]], *, as_of: datetime, seq: int | None = None
) -> None:
    """Store cards, each with its last valid day. A card that a later list has already supplied stays as it is."""
    rows_by_card = {
        card.card: (*card, valid_until.isoformat(), format_db_timestamp(as_of), seq) for card, valid_until in cards
    }
    await tx.insert_all("cards.put", [row for _, row in sorted(rows_by_card.items())])


async def is_valid(tx: Transaction, card: Card, *, today: date) -> bool:
    """Return whether the card belongs to this holder and is valid today."""
    return await tx.row("cards.valid", card=card.card, holder=card.holder, today=today) is not None


async def has_any(tx: Transaction) -> bool:
    """Return whether any card was ever loaded."""
    return await tx.row("cards.any") is not None


async def load_valid(tx: Transaction, cards: Iterable[Card], *, today: date, as_of: datetime) -> set[Card]:
    """Return the stored, valid cards with these numbers, whoever holds them, unless a list after ``as_of`` supplied them."""
    numbers = json.dumps([card.card for card in cards])
    rows = await tx.rows("cards.valid_among", cards=numbers, today=today, as_of=as_of)
    return {Card(*row) for row in rows}


async def record_list(tx: Transaction, card_list: CardList) -> None:
    """Record that a list, or another message of it, has arrived."""
    await run_with_attribute_parameters(tx, "cards.note_list", card_list)


async def newest_list(tx: Transaction) -> CardList | None:
    """Return the newest list, or None."""
    return await read_one(tx, CardList, "cards.newest_list")


async def count_unlisted(tx: Transaction, newest: CardList, *, today: date) -> int:
    """Return how many valid cards only earlier lists have."""
    return await read_count(tx, "cards.unlisted", today=today, counts_from=newest.counts_from)


async def end_unlisted(tx: Transaction, newest: CardList, *, today: date, seq: int | None = None) -> int:
    """Expire the valid cards that only earlier lists have, and return how many there were."""
    return await run_with_attribute_parameters(
        tx, "cards.end_unlisted", newest, yesterday=today - timedelta(days=1), seq=seq
    )
