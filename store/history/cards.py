"""Store medical marijuana cards, without their numbers and the names of the holders (rule 101)."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import date, datetime
from typing import NamedTuple

from store.contract import Transaction, as_text


class Card(NamedTuple):
    """One card. Both texts are keyed hashes: of the number, and of the number with the holder's birth date."""

    card: str
    holder: str


async def put_all(tx: Transaction, cards: Iterable[tuple[Card, date]], *, as_of: datetime) -> None:
    """Store cards with their last day. What is known from a later list stays."""
    rows = {card.card: (*card, valid_until.isoformat(), as_text(as_of)) for card, valid_until in cards}
    await tx.insert_all("cards.put", [row for _, row in sorted(rows.items())])


async def is_valid(tx: Transaction, card: Card, *, today: date) -> bool:
    """Tell whether the card belongs to this holder and is valid today."""
    return await tx.row("cards.valid", card=card.card, holder=card.holder, today=today.isoformat()) is not None


async def has_any(tx: Transaction) -> bool:
    """Tell whether any card was ever loaded."""
    return await tx.row("cards.any") is not None
