"""Read the filters that an operator typed, and find the messages. The console and `pmp messages` share this."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime, tzinfo
from typing import Final

from messages.message import kinds
from store.contract import Store, Transaction
from store.messaging import message_search
from store.messaging.message_search import RECEIVED, UNKNOWN_KIND, Found, Search, WrongFilter

FIELDS: Final = ("kind", "sender", "state", "since", "until", "before")
STATES: Final[Mapping[str, str]] = {
    "received": RECEIVED,
    "done": "done",
    "refused": "refused",
    "waiting": "waiting",
    "failed": "dead",
    "discarded": "discarded",
}
"""The word that operators read and type for each state."""
CUT_SHORT: Final = (
    "The search was cut short, so messages may be missing. There are too many kinds and senders to search at once. "
    "Choose a kind, and a sender if you can."
)

_NAME_LENGTH_MAX = 255  # the longest name of a user that AMQP can carry
_YEARS = range(1970, 9999)


async def find_messages(store: Store, typed: Mapping[str, str], zone: tzinfo, *, limit: int) -> Found:
    """Return one page of the messages that the filters select. A time without an offset is in ``zone``.

    Raises:
        WrongFilter: the first filter that cannot be used.
    """

    async def unit(tx: Transaction) -> Found:
        search = await read_filters(tx, typed, zone)
        return await message_search.find(tx, search, before=_number(typed.get("before", "")), limit=limit)

    return await store.read(unit)


async def read_filters(tx: Transaction, typed: Mapping[str, str], zone: tzinfo) -> Search:
    """Return the search that the filters describe. A misspelled name is an error, so it never reads as "none found"."""
    kind, sender, state, since, until = (typed.get(name, "") for name in FIELDS[:-1])
    if kind not in ("", UNKNOWN_KIND) and kind not in kinds():
        raise WrongFilter("kind", "There is no such kind. `pmp kinds` lists them.")
    if sender and not await _is_sender(tx, sender):
        raise WrongFilter("sender", "No stored message is from this sender. Check its spelling and capitals.")
    if state and state not in (*STATES, *STATES.values()):
        raise WrongFilter("state", f"Choose one of {', '.join(STATES)}.")
    # On the night that the clocks go back, an hour occurs twice. The period then includes both.
    begins_at, ends_at = _moment("since", since, zone, fold=0), _moment("until", until, zone, fold=1)
    if begins_at and ends_at and ends_at <= begins_at:
        raise WrongFilter("until", "The period must end after it begins.")
    return Search(kind, sender, STATES.get(state, state), begins_at, ends_at)


async def _is_sender(tx: Transaction, name: str) -> bool:
    if len(name) > _NAME_LENGTH_MAX or not name.isprintable():
        return False
    return await message_search.is_sender(tx, name)


def _moment(field: str, text: str, zone: tzinfo, *, fold: int) -> datetime | None:
    if not text:
        return None
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        raise WrongFilter(field, "Write a time as 2026-01-31T14:30, or a day as 2026-01-31.") from None
    if moment.year not in _YEARS:
        raise WrongFilter(field, f"The year must be from {_YEARS[0]} to {_YEARS[-1]}.")
    if moment.tzinfo is not None:
        return moment.astimezone(UTC)
    found = moment.replace(tzinfo=zone, fold=fold).astimezone(UTC)
    if found.astimezone(zone).replace(tzinfo=None) != moment:
        raise WrongFilter(field, f"This time does not exist in {zone}, because the clocks went forward.")
    return found


def _number(text: str) -> int | None:
    if not text:
        return None
    if not (text.isascii() and text.isdigit() and len(text) < 19 and int(text) > 0):
        raise WrongFilter("before", "Give the number of a message.")
    return int(text)
