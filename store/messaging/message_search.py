"""Find messages by kind, sender, state and time, with one index.

The index holds the messages of each group (kind, state and sender) in the order of their time. A search steps from group to
group and merges their newest messages. So its work grows with the number of groups, and not with the number of messages.

The inbox has the processed messages, each with a sequence number (``seq``). The backlog has those that are not processed yet.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Final, get_args

from messages.errors import PmpError
from messages.message import kinds
from store.contract import Row, Transaction, format_db_timestamp
from store.fields import build_from_row
from store.messaging.inbox import State
from store.operations import message_history

UNKNOWN_KIND: Final = "unknown"
"""Stands for all kinds that we do not have."""
RECEIVED: Final = "received"
"""The state of a message in the backlog, which is not in the inbox yet."""
KINDS_MAX: Final = 1_000
"""Senders choose the names of kinds, so a faulty one could make any number of them."""
GROUPS_MAX: Final = 20_000
"""Enough for some thousand senders, and searched in well under a second."""

_END_OF_TIME = "9999-12-31T23:59:59.999999Z"
_AFTER_ALL_ROWS = 1 << 62

type _Group = tuple[str, str, str]
"""A kind, a state and a sender."""


class WrongFilter(PmpError):
    """A filter cannot be used. ``text`` says why, without its value."""

    def __init__(self, field: str, text: str) -> None:
        super().__init__(f"{field}: {text}")
        self.field = field
        self.text = text


@dataclass(frozen=True, slots=True)
class Search:
    """Select messages. An empty field selects all. ``since`` is included in the period, and ``until`` is not."""

    kind: str = ""
    sender: str = ""
    state: str = ""
    since: datetime | None = None
    until: datetime | None = None


@dataclass(frozen=True, slots=True)
class ListedMessage:
    """One message of a list. In the backlog it has no ``seq`` yet."""

    seq: int | None
    kind: str
    state: str
    sender: str
    message_id: str
    received_at: datetime


@dataclass(frozen=True, slots=True)
class SearchPage:
    """One page of messages, newest first."""

    messages: Sequence[ListedMessage]
    next_before: int | None
    """What to ask for to get the next page. None on the last one."""
    is_cut_short: bool
    """Whether some groups were not searched. Then messages may be missing, also from an empty page."""
    in_backlog: int = 0
    """How many more messages match that wait in the backlog. The state ``received`` lists them."""


async def find(tx: Transaction, search: Search, *, before: int | None = None, limit: int) -> SearchPage:
    """Return the newest messages that match. ``before`` is ``next_before`` of the previous page.

    Raises:
        WrongFilter: there is no message with the number ``before``.
    """
    # Each query asks for one more row than the limit, to learn whether there is a next page.
    if search.state == RECEIVED:
        rows = await _search_backlog(tx, search, before=before, limit=limit + 1)
        messages = [build_from_row(ListedMessage, row, seq=None, state=RECEIVED) for row in rows[:limit]]
        next_before = rows[limit - 1]["no"] if len(rows) > limit else None
        return SearchPage(messages, next_before, is_cut_short=False)
    page = await _search_inbox(tx, search, before=before, limit=limit)
    if search.state in ("", "waiting"):  # Messages in the backlog are waiting too, so say how many there are.
        backlog_rows = await _search_backlog(tx, search, before=None, limit=1)
        if backlog_rows:
            return replace(page, in_backlog=backlog_rows[0]["number"])
    return page


async def _search_backlog(tx: Transaction, search: Search, *, before: int | None, limit: int) -> Sequence[Row]:
    """Return the newest matches in the backlog. The column ``number`` of each row is the count of all matches."""
    if search.kind == UNKNOWN_KIND:
        kind = ""
        excluded_kinds = list(kinds())  # The names of all message types that we define.
    else:
        kind = search.kind
        excluded_kinds = []
    return await tx.rows(
        "message_search.backlog",
        kind=kind,
        other_than=excluded_kinds,
        sender=search.sender,
        since=format_db_timestamp(search.since) if search.since else "",
        until=format_db_timestamp(search.until) if search.until else _END_OF_TIME,
        before=before or _AFTER_ALL_ROWS,
        limit=limit,
    )


async def _search_inbox(tx: Transaction, search: Search, *, before: int | None, limit: int) -> SearchPage:
    if search == Search():  # no filter
        rows = await message_history.newest(tx, before=before or _AFTER_ALL_ROWS, limit=limit + 1)
        return _build_page(rows, limit, is_cut_short=False)
    # The page has only messages that sort before this pair of a time of receipt and a sequence number.
    end = (format_db_timestamp(search.until) if search.until else _END_OF_TIME, 0)
    if before is not None:
        last_shown = await message_history.get(tx, seq=before)  # The inbox row that ended the previous page.
        if last_shown is None:
            raise WrongFilter("before", "There is no message with this number. Please start again from the first page.")
        end = min(end, (last_shown["received_at"], before))

    before_at, before_seq = end

    async def load_newest(groups: Sequence[_Group], *, per_group: int) -> Sequence[Row]:
        return await tx.rows(
            "message_search.newest",
            groups=groups,
            since=format_db_timestamp(search.since) if search.since else "",
            before_at=before_at,
            before_seq=before_seq,
            each=per_group,
            limit=limit + 1,
        )

    groups, is_cut_short = await _list_groups(tx, search)
    # A group can reach the page only if its newest message does.
    leading_groups = [(row["kind"], row["state"], row["sender"]) for row in await load_newest(groups, per_group=1)]
    return _build_page(await load_newest(leading_groups, per_group=limit + 1), limit, is_cut_short=is_cut_short)


async def is_sender(tx: Transaction, name: str) -> bool:
    """Return whether the inbox or the backlog has a message from this sender."""
    if await senders(tx, first=name, limit=1) == [name]:
        return True
    return bool(await _search_backlog(tx, Search(sender=name), before=None, limit=1))


async def senders(tx: Transaction, *, first: str = "", limit: int) -> list[str]:
    """Return the senders in the inbox in the order of their names, from ``first`` on."""
    return [row["sender"] for row in await tx.rows("message_search.senders", first=first, limit=limit)]


async def _list_groups(tx: Transaction, search: Search) -> tuple[list[_Group], bool]:
    """Return the groups to search, and whether there are more."""
    names, has_more_kinds = await _list_kinds(tx, search.kind)
    states = [search.state] if search.state else get_args(State)
    pairs = [(kind, state) for kind in names for state in states]
    if search.sender:
        return [(kind, state, search.sender) for kind, state in pairs], has_more_kinds
    rows = await tx.rows("message_search.groups", pairs=pairs, limit=GROUPS_MAX + 1)
    return [(row["kind"], row["state"], row["sender"]) for row in rows], has_more_kinds or len(rows) > GROUPS_MAX


async def _list_kinds(tx: Transaction, kind: str) -> tuple[list[str], bool]:
    """Return the kinds to search, and whether there are more. Kinds that senders made up never displace our own."""
    if kind not in ("", UNKNOWN_KIND):
        return [kind], False
    stored = {row["kind"] for row in await tx.rows("message_search.kinds", limit=KINDS_MAX + 1)}
    has_more = len(stored) > KINDS_MAX
    if kind == UNKNOWN_KIND:
        return sorted(stored - kinds().keys()), has_more
    if has_more:
        stored |= kinds().keys()
    return sorted(stored), has_more


def _build_page(rows: Sequence[Row], limit: int, *, is_cut_short: bool) -> SearchPage:
    messages = [build_from_row(ListedMessage, row) for row in rows[:limit]]
    return SearchPage(messages, messages[-1].seq if len(rows) > limit else None, is_cut_short)
