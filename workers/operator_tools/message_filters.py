"""Parse the filters that an operator typed, and find the matching messages. The console and `pmp messages` share this.

The filter ``before`` is the paging cursor: the sequence number of a message.
"""

from collections.abc import Mapping
from datetime import UTC, datetime, tzinfo
from typing import Final

from messages.message import kinds
from messages.values.date_display import read_datetime
from store.contract import Store, Transaction
from store.messaging import message_search
from store.messaging.message_search import RECEIVED, UNKNOWN_KIND, Search, SearchPage, WrongFilter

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
INCOMPLETE_SEARCH_WARNING: Final = (
    "These results may be incomplete, because there are too many message types and senders to search at the same "
    "time. Select a message type and, if possible, a sender."
)

_NAME_LENGTH_MAX = 255  # the longest name of a user that AMQP can carry
_YEARS = range(1970, 9999)

_CURSOR_DIGITS_MAX = 18  # Any such number fits into a 64-bit column.


async def find_messages(store: Store, typed: Mapping[str, str], zone: tzinfo, *, limit: int) -> SearchPage:
    """Return one page of the messages that the filters select. A time without an offset is in ``zone``.

    Raises:
        WrongFilter: the first filter that cannot be used.
    """

    async def search_messages(tx: Transaction) -> SearchPage:
        search = await parse_filters(tx, typed, zone)
        return await message_search.find(tx, search, before=_parse_cursor(typed.get("before", "")), limit=limit)

    return await store.read(search_messages)


async def parse_filters(tx: Transaction, filters: Mapping[str, str], zone: tzinfo) -> Search:
    """Return the search that the filters describe. A misspelled name is an error, so it never reads as "none found"."""
    kind = filters.get("kind", "")
    sender = filters.get("sender", "")
    state = filters.get("state", "")
    if kind not in ("", UNKNOWN_KIND) and kind not in kinds():
        raise WrongFilter("kind", "This message type does not exist. Run `pmp kinds` to list the valid types.")
    if sender and not await _is_sender(tx, sender):
        raise WrongFilter("sender", "There are no messages from this sender. Check the spelling and capitalization.")
    if state and state not in (*STATES, *STATES.values()):
        raise WrongFilter("state", f"Choose one of {', '.join(STATES)}.")
    # On the night that the clocks go back, an hour occurs twice. The period then includes both.
    begins_at = _parse_time("since", filters.get("since", ""), zone, fold=0)
    ends_at = _parse_time("until", filters.get("until", ""), zone, fold=1)
    if begins_at and ends_at and ends_at <= begins_at:
        raise WrongFilter("until", "The end of the date range must be after its start.")
    return Search(kind=kind, sender=sender, state=STATES.get(state, state), since=begins_at, until=ends_at)


async def _is_sender(tx: Transaction, name: str) -> bool:
    if len(name) > _NAME_LENGTH_MAX or not name.isprintable():
        return False
    return await message_search.is_sender(tx, name)


def _parse_time(field: str, text: str, zone: tzinfo, *, fold: int) -> datetime | None:
    if not text:
        return None
    try:
        parsed = read_datetime(text, zone)
    except ValueError:
        raise WrongFilter(
            field, "Enter a date and time such as 2026-01-31T14:30, or a date such as 2026-01-31."
        ) from None
    if parsed.year not in _YEARS:
        raise WrongFilter(field, f"The year must be between {_YEARS[0]} and {_YEARS[-1]}.")
    if parsed.tzinfo is not None:
        return parsed.astimezone(UTC)
    utc_time = parsed.replace(tzinfo=zone, fold=fold).astimezone(UTC)
    if utc_time.astimezone(zone).replace(tzinfo=None) != parsed:
        raise WrongFilter(field, f"This time does not exist in {zone} because of the change to daylight saving time.")
    return utc_time


def _parse_cursor(text: str) -> int | None:
    if not text:
        return None
    if not (text.isascii() and text.isdigit() and len(text) <= _CURSOR_DIGITS_MAX and int(text) > 0):
        raise WrongFilter("before", "Enter a message number.")
    return int(text)
